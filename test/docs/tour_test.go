//go:build unix

package docs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

var (
	starts   = regexp.MustCompile(`geomq dev .*--data (\S+).*&`)
	killed   = regexp.MustCompile(`(?m)^.*line \d+: +\d+ Killed .*\n`)
	readOnly = regexp.MustCompile(`^\./geomq (status|verify|events|trace|(region|link|log) (ls|show))`)
)

// TestTutorialSessionsRun runs the sessions of the README and of docs/producing.md, each with the pages that continue it.
func TestTutorialSessionsRun(t *testing.T) {
	t.Parallel()
	least := map[string]int{"README.md": 2, "docs/tutorial.md": 2, "docs/producing.md": 2, "docs/consuming.md": 4, "docs/features.md": 2}
	for _, pages := range [][]string{{"README.md", "docs/tutorial.md"}, {"docs/producing.md", "docs/consuming.md", "docs/features.md"}} {
		t.Run(filepath.Base(pages[0]), func(t *testing.T) {
			t.Parallel()
			shell := openSession(t)
			for _, page := range pages {
				t.Log("running", page)
				shell.tour(t, read(t, page), least[page])
			}
		})
	}
}

// tour runs a document's console blocks, of which there must be at least least, and compares their output.
func (s *session) tour(t *testing.T, document string, least int) {
	t.Helper()
	blocks := blocksIn(document, "console")
	if len(blocks) < least {
		t.Fatalf("there are only %d console blocks", len(blocks))
	}
	for _, b := range blocks {
		for _, step := range steps(b) {
			if strings.HasPrefix(step.command, "go build") {
				continue
			}
			if program, ok := strings.CutPrefix(step.command, "go run "); ok {
				step.command = s.inModule(t, document, program)
			}
			s.checkStep(t, step)
			if start := starts.FindStringSubmatch(step.command); start != nil {
				s.regions = s.follow(t, start[1])
			}
		}
	}
}

// checkStep runs a step and compares its output. Read-only commands are retried, because status lags by a heartbeat.
func (s *session) checkStep(t *testing.T, step step) {
	t.Helper()
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		output, code := s.run(t, step.command)
		output = killed.ReplaceAllString(output, "")
		if code == 0 && matches(step.output, output) {
			return nil
		}
		err := fmt.Errorf("line %d: %s\nexit code %d; it prints\n%s\nand should print\n%s",
			step.line, step.command, code, output, strings.Join(step.output, "\n"))
		if !readOnly.MatchString(step.command) {
			t.Fatal(err)
		}
		return err
	})
}

// inModule writes the document's Go program for file, or else its first one, with the regions' ports substituted. It
// returns the command that runs it.
func (s *session) inModule(t *testing.T, document, file string) string {
	t.Helper()
	programs := blocksIn(document, "go")
	named := slices.IndexFunc(programs, func(b block) bool { return b.lines[0] == "// "+file })
	program := programs[max(named, 0)].text()
	for i, port := range []string{"4222", "4223", "4224"} {
		program = strings.ReplaceAll(program, "nats://127.0.0.1:"+port, s.regions[i].NATS)
	}
	path := filepath.Join(s.dir, file)
	if err := os.WriteFile(path, []byte(program), 0o644); err != nil {
		t.Fatal(err)
	}
	return "(cd '" + module() + "' && go run '" + path + "')"
}
