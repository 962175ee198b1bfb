//go:build slow

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"geomq/geotest"
)

// releases are the commits of main that count as released, each with the options that came
// after it: its program doesn't know them.
var releases = []struct {
	commit string
	later  []string
}{
	{"3ae2784", []string{"status", "own"}},
	{"c7b992d", []string{"own"}},
	{"e5fa6fb", nil},
}

// TestSlowNodesAreUpgradedOneByOne: nobody stops a deployment to upgrade it. Old and new nodes
// carry each other's logs meanwhile, and old and new commands ask both.
func TestSlowNodesAreUpgradedOneByOne(t *testing.T) { upgrades(t, 1) }

// TestSlowBrokersAreUpgradedOneByOne does so with three brokers in a region.
func TestSlowBrokersAreUpgradedOneByOne(t *testing.T) { upgrades(t, 3) }

func upgrades(t *testing.T, brokers int) {
	for _, release := range releases {
		t.Run(release.commit, func(t *testing.T) { upgrade(t, released(t, release.commit), release.later, brokers) })
	}
}

func upgrade(t *testing.T, old string, later []string, brokers int) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, run: runs(old, later)})
	load := StartWorkload(t, r, 300, seedOf(t))
	work := atWork(t, r)
	var away []spell
	for _, s := range r.sites {
		away = append(away, r.change(t, load, s, geotest.Start))
		for _, program := range []string{old, geotest.Binary(t)} {
			for _, asked := range r.sites {
				commandsAnswer(t, program, asked.Admin)
			}
		}
	}
	if account := settled(t, r, load); account.Nowhere.Len() > 0 || account.Ledger > 0 {
		t.Errorf("of what was acknowledged %d are nowhere and %d in a ledger", account.Nowhere.Len(), account.Ledger)
	}
	work.judge(t, away...)
	if out, code := geotest.Run(t, "events", "--kind", "link.halted", "--admin", r.admin("us-east")); code != 0 || strings.Contains(out, "halted") {
		t.Errorf("a link has halted (exit code %d):\n%s", code, out)
	}
}

// change has a node go on with another program, and tells for how long groups may have missed it.
func (r *Regions) change(t *testing.T, load *Workload, s *site, run program) spell {
	t.Helper()
	progress(t, load)
	stopped := time.Now().Add(-lately)
	s.up = false
	s.process.Interrupt()
	s.run = run
	r.Restart(t, s.Name)
	progress(t, load)
	return spell{from: stopped, to: time.Now().Add(known)}
}

// runs starts nodes with an older program, which doesn't know some options.
func runs(old string, later []string) program {
	return func(t testing.TB, args ...string) *geotest.Process {
		t.Helper()
		args[len(args)-1] = without(t, later, args[len(args)-1])
		return geotest.StartCommand(t, exec.Command(old, args...))
	}
}

// notSafe is how status ends while a region has entries that others don't, as under load.
const notSafe = 3

// commandsAnswer has a program ask a node as people on call do.
func commandsAnswer(t *testing.T, program, node string) {
	t.Helper()
	for _, command := range []string{"status", "log ls", "group ls", "events --tail 5", "verify"} {
		geotest.Await(t, healPatience, func(ctx context.Context) error {
			asking := exec.CommandContext(ctx, program, append(strings.Fields(command), "--admin", node)...)
			out, err := asking.CombinedOutput()
			if err != nil && (command != "status" || asking.ProcessState.ExitCode() != notSafe) {
				return fmt.Errorf("%s %s at %s: %w\n%s", program, command, node, err, out)
			}
			return nil
		})
	}
}

// released builds the program of a commit.
func released(t testing.TB, commit string) string {
	t.Helper()
	folder := t.TempDir()
	source, err := exec.Command("git", "-C", "..", "archive", commit).Output()
	if err != nil {
		t.Skipf("this checkout doesn't have commit %s: %v", commit, err)
	}
	unpacking := exec.Command("tar", "-x", "-C", folder)
	unpacking.Stdin = bytes.NewReader(source)
	if out, err := unpacking.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	program := filepath.Join(folder, "geomq-"+commit)
	// As a release is built. So the folder doesn't count, and Go's cache has it for the next test.
	building := exec.Command("go", "build", "-trimpath", "-o", program, "./cmd/geomq")
	building.Dir, building.Env = folder, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := building.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	return program
}

// without writes a configuration once more, for a program that lacks some options.
func without(t testing.TB, options []string, config string) string {
	t.Helper()
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	var all map[string]any
	if err := yaml.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	for _, option := range options {
		section, name, nested := strings.Cut(option, ".")
		if within, ok := all[section].(map[string]any); nested && ok {
			delete(within, name)
		} else {
			delete(all, section)
		}
	}
	if text, err = yaml.Marshal(all); err == nil {
		err = os.WriteFile(config+".released", text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return config + ".released"
}
