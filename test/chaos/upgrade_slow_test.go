//go:build slow

package chaos

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"geomq/geo"
	"geomq/internal/testkit"
)

// A release is a commit of main that counts as released.
type release struct {
	commit       string
	newerOptions []string // options that were added after it, and that its binary rejects
}

// releases are ordered from oldest to newest. CI upgrades from the first and the last.
var releases = []release{
	{"3ae2784", []string{"status", "own"}},
	{"c7b992d", []string{"own"}},
	{"e5fa6fb", nil},
	{"673c428", nil},
	{"4e5b894c", nil}, // 0.3.0
	{"350e47f1", nil}, // 0.4.0
}

func TestSlowUpgradeFromInterimReleases(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) { upgrades(t, brokers, releases[1:len(releases)-1]...) })
	}
}

func upgrades(t *testing.T, brokers int, from ...release) {
	for _, release := range from {
		t.Run(release.commit, func(t *testing.T) { upgrade(t, testkit.Released(t, release.commit), release.newerOptions, brokers) })
	}
}

// upgrade replaces the binary of one node at a time under load. Meanwhile old and new nodes replicate
// each other's logs, and old and new commands query both.
func upgrade(t *testing.T, old string, newerOptions []string, brokers int) {
	current := testkit.Binary(t) // built now, and not while the first node is stopped
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, run: oldProgram(old, newerOptions)})
	load := StartWorkload(t, r, 300, testkit.Seed(t))
	work := runningGroup(t, r)
	var away []outage
	for _, s := range r.sites {
		away = append(away, r.switchBinary(t, load, s, testkit.Start))
		for _, program := range []string{old, current} {
			for _, asked := range r.sites {
				checkCommands(t, program, asked.Admin)
			}
		}
	}
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
	work.check(t, away...)
	r.awaitCursors(t, work.group)
	if brokers > 1 {
		r.awaitSharedSeals(t, "us-east")
	}
	if out, code := testkit.Run(t, "events", "--kind", "link.halted", "--admin", r.admin("us-east")); code != 0 || strings.Contains(out, "halted") {
		t.Errorf("a link has halted (exit code %d):\n%s", code, out)
	}
}

// awaitCursors waits until no broker stores a JetStream consumer of a group.
func (r *Regions) awaitCursors(t *testing.T, group string) {
	t.Helper()
	for _, s := range r.sites {
		streams := filepath.Join(s.data, "jetstream", "*", "streams")
		testkit.Await(t, convergeTimeout, func(context.Context) error {
			state, _ := filepath.Glob(filepath.Join(streams, "GEOMQ-CURSORS")) // fails only for a malformed pattern
			consumers, _ := filepath.Glob(filepath.Join(streams, "*", "obs", group))
			if len(state) == 0 || len(consumers) > 0 {
				return fmt.Errorf("%s has the state stream %v, and the JetStream consumers %v", s.Name, state, consumers)
			}
			return nil
		})
	}
}

// awaitSharedSeals waits until a cluster has one stream of seals, which has those of all complete blocks of ORDERS.
func (r *Regions) awaitSharedSeals(t *testing.T, region string) {
	t.Helper()
	s := r.site(t, r.Nodes(region)[0])
	js := connect(t, s.Region)
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		dedicated, _ := filepath.Glob(filepath.Join(s.data, "jetstream", "*", "streams", "GEOMQ-SEALS-*")) // fails only for a malformed pattern
		if len(dedicated) > 0 {
			return fmt.Errorf("%s still has %v", s.Name, dedicated)
		}
		seals, err := js.Stream(ctx, "GEOMQ-SEALS")
		if err != nil {
			return err
		}
		for _, name := range []string{"ORDERS@us-east", "ORDERS@eu-west"} {
			log, err := js.Stream(ctx, name)
			if err != nil {
				return err
			}
			for block := range log.CachedInfo().State.Msgs / geo.BlockSize {
				if _, err := seals.GetLastMsgForSubject(ctx, fmt.Sprintf("geomq.seal.%s.%d", name, block)); err != nil {
					return fmt.Errorf("the seal of block %d of %s: %w", block, name, err)
				}
			}
		}
		return nil
	})
	verified(t, r)
}

// switchBinary restarts a node with another binary, and returns the outage.
func (r *Regions) switchBinary(t *testing.T, load *Workload, s *site, run program) outage {
	t.Helper()
	progress(t, load)
	stopped := time.Now().Add(-ackLossWindow)
	s.up = false
	s.process.Interrupt()
	s.run = run
	r.Restart(t, s.Name)
	progress(t, load)
	return outage{from: stopped, to: time.Now().Add(ackSyncDelay)}
}

// oldProgram starts nodes with an older binary, without the options that it does not know.
func oldProgram(old string, newerOptions []string) program {
	return func(t testing.TB, args ...string) *testkit.Process {
		t.Helper()
		args[len(args)-1] = without(t, newerOptions, args[len(args)-1])
		return testkit.StartCommand(t, exec.Command(old, args...))
	}
}

// notSafe is the exit code of status while a region has unreplicated messages, as it does under load.
const notSafe = 3

// checkCommands runs the usual diagnostic commands of a binary against a node.
func checkCommands(t *testing.T, program, node string) {
	t.Helper()
	for _, command := range []string{"status", "log ls", "group ls", "events --tail 5", "verify"} {
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			query := exec.CommandContext(ctx, program, append(strings.Fields(command), "--admin", node)...)
			out, err := query.CombinedOutput()
			if err != nil && (command != "status" || query.ProcessState.ExitCode() != notSafe) {
				return fmt.Errorf("%s %s at %s: %w\n%s", program, command, node, err, out)
			}
			return nil
		})
	}
}

// without writes a copy of a configuration without the given options, and returns its path.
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
