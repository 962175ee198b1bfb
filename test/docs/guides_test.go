//go:build unix

package docs

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// prerequisites maps pages to the page whose deployments they continue to use.
var prerequisites = map[string]string{"docs/backup.md": "docs/drills.md"}

// TestGuideCommandsRun runs the sh blocks of README.md and of every document below docs/.
func TestGuideCommandsRun(t *testing.T) {
	parallel.SkipUnlessSampled(t)
	t.Parallel()
	for _, document := range documents(t) {
		if prerequisites[document] != "" {
			continue
		}
		all := scripts(t, document)
		for prerequisite, first := range prerequisites {
			if first == document {
				all = append(all, scripts(t, prerequisite)...)
			}
		}
		for _, s := range scenarios(all) {
			t.Run(strings.TrimSpace(filepath.Base(document)+" "+s.deployment), func(t *testing.T) {
				t.Parallel()
				s.run(t)
			})
		}
	}
}

// script is an sh block, with the document that has it.
type script struct {
	block
	document string
}

func scripts(t *testing.T, document string) (all []script) {
	t.Helper()
	for _, b := range blocksIn(read(t, document), "sh") {
		all = append(all, script{b, document})
	}
	return all
}

// scenario is a document's blocks for one deployment.
type scenario struct {
	deployment string // its data directory
	functions  string // shell functions that the document defines first
	blocks     []script
}

// deployed finds the deployment that a block is about.
var deployed = regexp.MustCompile(`(?m)(?:^start|^geomq init --dir|--dev|-C) (\w+)`)

// scenarios groups blocks by deployment, so that they can run in parallel. A block that names no deployment belongs to
// that of the previous block.
func scenarios(all []script) []*scenario {
	var found []*scenario
	byName := map[string]*scenario{}
	name := ""
	for i, b := range all {
		if at := deployed.FindStringSubmatch(b.text()); at != nil {
			name = at[1]
		}
		s := byName[name]
		if s == nil {
			s = &scenario{deployment: name}
			if functions, _, ok := strings.Cut(all[0].text(), "\n\n"); ok && i > 0 {
				s.functions = functions + "\n"
			}
			byName[name] = s
			found = append(found, s)
		}
		s.blocks = append(s.blocks, b)
	}
	return found
}

// machines matches loopback addresses that represent separate machines. Each run maps them to its own network to avoid
// collisions.
var (
	machines = regexp.MustCompile(`127\.0\.0\.(1\d)\b`)
	network  = fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
)

func (s *scenario) run(t *testing.T) {
	if slices.ContainsFunc(s.blocks, func(b script) bool { return machines.MatchString(b.text()) }) {
		testkit.NeedLoopbackRange(t)
	}
	shell := openSession(t)
	if err := os.CopyFS(filepath.Join(shell.dir, "configs"), os.DirFS(filepath.Join(module(), "configs"))); err != nil {
		t.Fatal(err)
	}
	shell.run(t, s.functions)
	for _, b := range s.blocks {
		// These options make a failure in the middle of a block fail the test.
		output, code := shell.run(t, "set -e -o pipefail\n"+machines.ReplaceAllString(b.text(), network+"$1")+"set +e")
		if code != 0 {
			t.Fatalf("%s, block at line %d ends with %d:\n%s", b.document, b.line, code, output)
		}
	}
}
