//go:build slow

package chaos

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker/consume/sequence"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

func TestSlowUpgradeOfSingleBrokers(t *testing.T) { upgradeRegions(t, 1) }

func TestSlowUpgradeOfMasterAndSlave(t *testing.T) { upgradeRegions(t, 2) }

// A converted region returns to the previous release from empty disks and the other region, or from a backup.
func TestSlowDowngrade(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			r := startTwoRegions(t, brokers, testkit.Binary(t))
			load := StartWorkload(t, r, 300, testkit.Seed(t))
			work := runningGroup(t, r)
			before := work.awaitCommitted(t, geo.BlockSize)
			checkConverged(t, r, load)

			previous := testkit.Released(t, testkit.PreviousRelease)
			r.downgrade(t, "us-east", func([]*site) {})
			checkNothingLost(t, r, load)

			backup := filepath.Join(t.TempDir(), "backup")
			r.retryOperation(t, "eu-west", "backup", backup)
			r.downgrade(t, "eu-west", func(nodes []*site) {
				if out, err := exec.Command(previous, "restore", backup, "--rejoin", "-c", nodes[0].config).CombinedOutput(); err != nil {
					t.Fatalf("the previous release cannot restore the backup: %v\n%s", err, out)
				}
			})
			checkNothingLost(t, r, load)
			_, _, err := work.account(t.Context(), failbackTimeout)
			must.NoError(t, err)
			work.checkNotRedelivered(t, before)
		})
	}
}

// downgrade stops a region, checks that the previous release refuses its data, and starts that release on the directories that
// fill has prepared.
func (r *Regions) downgrade(t *testing.T, region string, fill func([]*site)) {
	t.Helper()
	nodes := r.stopRegion(region, testkit.Released(t, testkit.PreviousRelease))
	for _, s := range nodes {
		refused := s.run(t, "server", "-c", s.config)
		refused.Wait(t, time.Minute)
		if !strings.Contains(refused.Output(), "was left untouched") {
			t.Fatalf("the previous release has not refused the directory of %s:\n%s", s.Name, refused.Output())
		}
		r.Wipe(t, s.Name)
	}
	fill(nodes)
	r.startRegion(t, nodes)
}

// startTwoRegions starts us-east with that many brokers, and eu-west with one.
func startTwoRegions(t *testing.T, brokers int, binary string) *Regions {
	return StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, run: programOf(binary)})
}

// upgradeRegions starts two regions with the previous release, and upgrades one after the other while producers and a group run.
// The brokers of a cluster change together, and a master and its slave one at a time. Meanwhile old and new nodes replicate each
// other's logs, and the commands of both binaries query both.
func upgradeRegions(t *testing.T, brokers int) {
	previous, current := testkit.Released(t, testkit.PreviousRelease), testkit.Binary(t)
	r := startTwoRegions(t, brokers, previous)
	load := StartWorkload(t, r, 300, testkit.Seed(t))
	work := runningGroup(t, r)
	before := work.awaitCommitted(t, geo.BlockSize) // so that the previous release has stored seals and positions
	clients := startPartConsumers(t, r)

	var away []outage
	for _, s := range r.sites {
		switch {
		case brokers < 3 || s.region != "us-east":
			away = append(away, r.upgradeNode(t, load, s))
		case s.Name == r.Nodes(s.region)[0]:
			away = append(away, r.upgradeCluster(t, load, s.region))
		default:
			continue
		}
		for _, asked := range []string{"us-east", "eu-west"} {
			checkCommands(t, previous, r.admin(asked))
			checkCommands(t, current, r.admin(asked))
		}
		r.awaitSequenceNumbers(t) // the previous release gives them up if a node does not announce them
	}

	checkNothingLost(t, r, load)
	if must.Timed() {
		work.check(t, away...)
	} else { // a slow machine lets ack waits expire at any time, and not only during a restart
		_, _, err := work.account(t.Context(), failbackTimeout)
		must.NoError(t, err)
	}
	work.checkNotRedelivered(t, before)
	clients.check(t, r)
	r.awaitOldStreamsRemoved(t)
	if out, code := testkit.Run(t, "events", "--kind", "link.halted", "--admin", r.admin("us-east")); code != 0 || strings.Contains(out, "halted") {
		t.Errorf("a link has halted (exit code %d):\n%s", code, out)
	}
}

func checkNothingLost(t *testing.T, r *Regions, load *Workload) {
	t.Helper()
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
}

// committed has the committed offset of a group on each log at one time.
type committed struct {
	offsets map[string]geo.Offset
	at      time.Time
}

// awaitCommitted waits until the group has committed at least an offset on every region's log.
func (l *groupWorkload) awaitCommitted(t *testing.T, least geo.Offset) committed {
	t.Helper()
	offsets := map[string]geo.Offset{}
	for _, region := range l.regions {
		log := stream(region.Name)
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			p, err := l.part(ctx, log)
			if err == nil && p.Floor < least {
				err = fmt.Errorf("the committed offset of %s is %d", log, p.Floor)
			}
			offsets[log] = p.Floor
			return err
		})
	}
	return committed{offsets, time.Now()}
}

// checkNotRedelivered fails the test if a member has fetched a message after it was committed.
func (l *groupWorkload) checkNotRedelivered(t *testing.T, c committed) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, deliveries := range l.done {
		fetchedLater := slices.ContainsFunc(deliveries, func(d delivery) bool { return d.fetched.After(c.at) })
		if fetchedLater && geo.Offset(at.offset) <= c.offsets[at.stream] {
			t.Errorf("I6: %v was redelivered after the offset %d had been committed: %+v", at, c.offsets[at.stream], deliveries)
			return
		}
	}
}

// awaitSequenceNumbers waits until every region reports the numbers of package sequence for ORDERS, instead of sums of offsets.
func (r *Regions) awaitSequenceNumbers(t *testing.T) {
	t.Helper()
	for _, region := range r.All() {
		js := connect(t, region)
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			log, err := js.Stream(ctx, Log)
			if err == nil && log.CachedInfo().State.LastSeq < sequence.Base {
				err = fmt.Errorf("%s ends at the sequence %d in %s", Log, log.CachedInfo().State.LastSeq, region.Name)
			}
			return err
		})
		js.Conn().Close()
	}
}

// awaitOldStreamsRemoved waits until no broker has a JetStream stream of a log, or of its seals.
func (r *Regions) awaitOldStreamsRemoved(t *testing.T) {
	t.Helper()
	for _, s := range r.sites {
		testkit.Await(t, convergeTimeout, func(context.Context) error {
			if old, _ := filepath.Glob(filepath.Join(s.data, "jetstream", "*", "streams", "*@*")); len(old) > 0 { // fails only for a malformed pattern
				return fmt.Errorf("%s still has %v", s.Name, old)
			}
			return nil
		})
	}
}

// stopFor stops a node, which will start with another binary.
func (s *site) stopFor(binary string) {
	s.up = false
	s.process.Interrupt()
	s.run = programOf(binary)
}

// stopRegion calls stopFor for the nodes of a region, and returns them.
func (r *Regions) stopRegion(region, binary string) (nodes []*site) {
	for _, s := range r.sites {
		if s.region == region {
			s.stopFor(binary)
			nodes = append(nodes, s)
		}
	}
	return nodes
}

// startRegion starts stopped nodes together.
func (r *Regions) startRegion(t *testing.T, nodes []*site) {
	t.Helper()
	for _, s := range nodes {
		r.Launch(t, s.Name)
	}
	for _, s := range nodes {
		s.awaitStarted(t)
	}
}

// awaitStarted is like awaitReady. A master or slave is already live while it converts its data.
func (s *site) awaitStarted(t *testing.T) {
	t.Helper()
	s.awaitOutput(t, "node is up")
	s.awaitReady(t)
}

func (s *site) awaitOutput(t *testing.T, text string) {
	t.Helper()
	must.WaitFor(t, convergeTimeout, s.Name+" logs "+text, func() bool { return s.process.Ended() || strings.Contains(s.process.Output(), text) })
	if s.process.Ended() {
		t.Fatalf("%s exited with %d:\n%s", s.Name, s.process.ExitCode(), s.process.Output())
	}
}

// upgradeNode restarts a node with this version, and returns the outage.
func (r *Regions) upgradeNode(t *testing.T, load *Workload, s *site) outage {
	t.Helper()
	progress(t, load)
	stopped := time.Now().Add(-ackLossWindow)
	s.stopFor(testkit.Binary(t))
	r.startRegion(t, []*site{s})
	progress(t, load)
	return outage{from: stopped, to: time.Now().Add(ackSyncDelay)}
}

// upgradeCluster drains a region, stops all its brokers, starts them with this version, and fails back. It returns the outage.
func (r *Regions) upgradeCluster(t *testing.T, load *Workload, region string) outage {
	t.Helper()
	progress(t, load)
	stopped := time.Now().Add(-ackLossWindow)
	r.startTooEarly(t, load, r.site(t, r.Nodes(region)[0]))
	r.retryOperation(t, region, "region", "drain", region, "--yes")
	r.startRegion(t, r.stopRegion(region, testkit.Binary(t)))
	r.retryOperation(t, region, "failback", region, "--yes")
	progress(t, load)
	return outage{from: stopped, to: time.Now().Add(ackSyncDelay)}
}

// startTooEarly starts a broker with this version beside those of the previous release, as a rolling upgrade would. It must wait,
// alive and not ready, and then be able to run the previous release again.
func (r *Regions) startTooEarly(t *testing.T, load *Workload, s *site) {
	t.Helper()
	s.stopFor(testkit.Binary(t))
	r.Launch(t, s.Name)
	s.awaitOutput(t, "which still runs on another broker")
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		if _, err := lab.Get(ctx, insecureClient, s.Admin+"/healthz"); err != nil {
			return err
		}
		if _, err := lab.Get(ctx, insecureClient, s.Admin+"/readyz?gateway=true"); !strings.Contains(fmt.Sprint(err), "stop all its brokers") {
			return fmt.Errorf("/readyz does not say what to do: %v", err)
		}
		return nil
	})
	progress(t, load)
	s.stopFor(testkit.Released(t, testkit.PreviousRelease))
	r.startRegion(t, []*site{s})
}

// programOf starts nodes with a binary. It removes the defaults from their files, so that each release applies its own.
func programOf(binary string) program {
	return func(t testing.TB, args ...string) *testkit.Process {
		t.Helper()
		file := args[len(args)-1]
		brief := must.Get(must.Get(configs.Load(file))(t).MarshalBrief(nil))(t)
		must.NoError(t, os.WriteFile(file, brief, 0o600))
		return testkit.StartCommand(t, exec.Command(binary, args...))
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
