//go:build slow

package chaos

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker/consume/sequence"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestSlowRollingUpgradeOfSingleBrokers(t *testing.T) { upgradeRegions(t, 1) }

func TestSlowRollingUpgradeOfMasterAndSlave(t *testing.T) { upgradeRegions(t, 2) }

// The regions return to the previous release, and are then upgraded again.
func TestSlowDowngrade(t *testing.T) {
	for _, brokers := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			previous, current := testkit.Released(t, testkit.PreviousRelease), testkit.Binary(t)
			replaceBinaries(t, brokers, current, previous, current)
		})
	}
}

func upgradeRegions(t *testing.T, brokers int) {
	replaceBinaries(t, brokers, testkit.Released(t, testkit.PreviousRelease), testkit.Binary(t))
}

// replaceBinaries starts two regions with one binary, and changes to each of the next binaries while producers and a group run.
// us-east has that many brokers. Those of a cluster change together, and other nodes one at a time. Meanwhile old and new nodes
// replicate each other's logs, and the commands of both binaries query both.
func replaceBinaries(t *testing.T, brokers int, first string, next ...string) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, run: programOf(first)})
	load := StartWorkload(t, r, 300, testkit.Seed(t))
	work := runningGroup(t, r)
	before := work.awaitCommitted(t, geo.BlockSize) // so that the first binary has stored seals and positions

	var clients *partConsumers
	if first != testkit.Binary(t) { // the previous release cannot read the cursors of clients' consumers
		clients = startPartConsumers(t, r)
	}

	var away []outage
	for _, binary := range next {
		for _, s := range r.sites {
			switch {
			case brokers < 3 || s.region != "us-east":
				away = append(away, r.switchBinary(t, load, s, programOf(binary)))
			case s.Name == r.Nodes(s.region)[0]:
				away = append(away, r.switchCluster(t, load, s.region, binary))
			default:
				continue
			}
			for _, asked := range r.sites {
				checkCommands(t, first, asked.Admin)
				checkCommands(t, next[0], asked.Admin)
			}
			// The previous release gives up these features if a node does not announce them.
			r.awaitSequenceNumbers(t)
			r.awaitCursors(t, work.group)
		}
	}

	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
	if must.Timed() {
		work.check(t, away...)
	} else { // a slow machine lets ack waits expire at any time, and not only during a restart
		_, _, err := work.account(t.Context(), failbackTimeout)
		must.NoError(t, err)
	}
	work.checkNotRedelivered(t, before)
	if clients != nil {
		clients.check(t, r)
		r.awaitCursors(t, "*")
	}
	if brokers > 2 {
		r.awaitSharedSeals(t, "us-east")
	}
	if out, code := testkit.Run(t, "events", "--kind", "link.halted", "--admin", r.admin("us-east")); code != 0 || strings.Contains(out, "halted") {
		t.Errorf("a link has halted (exit code %d):\n%s", code, out)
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

// awaitCursors waits until no broker stores a JetStream consumer on a part whose name matches a pattern.
func (r *Regions) awaitCursors(t *testing.T, pattern string) {
	t.Helper()
	for _, s := range r.sites {
		streams := filepath.Join(s.data, "jetstream", "*", "streams")
		testkit.Await(t, convergeTimeout, func(context.Context) error {
			state, _ := filepath.Glob(filepath.Join(streams, "GEOMQ-CURSORS")) // fails only for a malformed pattern
			consumers, _ := filepath.Glob(filepath.Join(streams, "*@*", "obs", pattern))
			isSlave := s.direct != nil && r.Master(t, s.region) != s.Name // it may never have served a group
			if (len(state) == 0 && !isSlave) || len(consumers) > 0 {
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

// switchCluster drains a region, stops all its brokers, starts them with another binary, and fails back. It returns the outage.
func (r *Regions) switchCluster(t *testing.T, load *Workload, region, binary string) outage {
	t.Helper()
	progress(t, load)
	stopped := time.Now().Add(-ackLossWindow)
	r.retryOperation(t, region, "region", "drain", region, "--yes")
	var brokers []*site
	for _, name := range r.Nodes(region) {
		brokers = append(brokers, r.site(t, name))
	}
	for i, s := range brokers {
		s.up = false
		s.process.Interrupt()
		s.run = programOf(binary)
		if i == 0 && binary == testkit.Binary(t) {
			r.checkRefusesMixedCluster(t, s)
		}
	}
	for _, s := range brokers {
		r.Launch(t, s.Name)
	}
	for _, s := range brokers {
		s.awaitReady(t)
	}
	r.retryOperation(t, region, "failback", region, "--yes")
	progress(t, load)
	return outage{from: stopped, to: time.Now().Add(ackSyncDelay)}
}

// checkRefusesMixedCluster starts a broker of this version beside those of the previous release, as a rolling upgrade would.
func (r *Regions) checkRefusesMixedCluster(t *testing.T, s *site) {
	t.Helper()
	r.Launch(t, s.Name)
	s.up = false
	s.process.Wait(t, time.Minute)
	if out := r.Output(t, s.Name); s.process.ExitCode() == 0 || !strings.Contains(out, "cannot share a cluster with 0.5.0") {
		t.Fatalf("beside the previous release, %s exits with %d:\n%s", s.Name, s.process.ExitCode(), out)
	}
}

// programOf starts nodes with a binary.
func programOf(binary string) program {
	return func(t testing.TB, args ...string) *testkit.Process {
		t.Helper()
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
