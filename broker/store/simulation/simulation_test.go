package simulation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"geomq/broker/store/vfs/vfstest"
)

var (
	schedules = flag.Int("schedules", 12, "the number of schedules for each mix of faults")
	trace     = flag.Bool("trace", false, "print the events of each schedule")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // the heap is small, and a schedule allocates much
	m.Run()
}

const (
	faultyPeriod = 8 * time.Second
	// settleTimeout is the simulated time in which a shard must converge.
	settleTimeout = 2 * time.Minute
)

// mix is a kind of schedule.
type mix struct {
	name    string
	brokers int
	faults  []fault
	// expect has the beginnings of events that must occur in a hundred schedules, so that the mix tests what its name says.
	expect []string
	// answersAll is set if no publish may be left without a reply.
	answersAll bool
}

var allFaults = []fault{
	kill, powerCut, blackout, crash, crash, crashAll, ioError, fullDisk, slowDisk, pause, partition, partition, lossyNetwork, handOver, disconnect,
	bareQuorum, move, wipe, revert, revert, retire, badSector, corruptWAL, corruptManifest,
}

var mixes = []mix{
	{name: "leader change", brokers: 3, faults: []fault{kill, lossyNetwork}, expect: []string{"duplicate"}},
	{name: "planned handover", brokers: 3, faults: []fault{handOver}, expect: []string{"handover"}, answersAll: true},
	{name: "stale leader", brokers: 3, faults: []fault{partition, pause, lossyNetwork}, expect: []string{"confirmed read"}},
	{name: "trimming the WAL", brokers: 1, faults: []fault{crash, powerCut, ioError, slowDisk}, expect: []string{"failed"}},
	{name: "all brokers lose power", brokers: 3, faults: []fault{blackout, crashAll}, expect: []string{"failed"}},
	{name: "most disks lost or copied", brokers: 4, faults: []fault{disaster, disaster, restoreAll, partition, lossyNetwork, crash, move}, expect: []string{"unclean", "superseded"}},
	{name: "corrupt WAL of a member", brokers: 3, faults: []fault{corruptWAL, corruptManifest, kill}, expect: []string{"this broker's member", "both manifests"}},
	{name: "corrupt WAL of a single broker", brokers: 1, faults: []fault{corruptWAL, corruptManifest, crash}, expect: []string{"unclean"}},
	{name: "torn segments", brokers: 3, faults: []fault{crash, powerCut, ioError}, expect: []string{"failed"}},
	{name: "slow follower", brokers: 3, faults: []fault{slowDisk, pause, partition, crash}, expect: []string{"caught up"}},
	{name: "full disk", brokers: 3, faults: []fault{fullDisk, slowDisk}, expect: []string{"refused", "failed"}},
	{name: "ingest disconnected", brokers: 3, faults: []fault{disconnect}, expect: []string{"duplicate"}},
	{name: "bad sector", brokers: 3, faults: []fault{badSector, partition, partition, lossyNetwork, kill}, expect: []string{"repaired"}},
	{name: "membership", brokers: 5, faults: []fault{move, move, wipe, partition, lossyNetwork, kill}, expect: []string{"removed", "wipe"}},
	{name: "lost disks", brokers: 4, faults: []fault{wipe, revert, revert, retire, partition, kill}, expect: []string{"revert", "retire"}},
	{name: "bare quorum", brokers: 3, faults: []fault{bareQuorum, bareQuorum, revert}, expect: []string{"wipe", "failed"}},
	{name: "all on one broker", brokers: 1, faults: allFaults},
	{name: "all", brokers: 4, faults: allFaults},
}

// run runs one schedule. It returns the world even if a check has failed.
func (m *mix) run(t *testing.T, seed uint64, newDisk func(uint64) *vfstest.Disk) (w *world, err error) {
	cryptotest.SetGlobalRandom(t, seed) // for Raft's timeouts, and the IDs of members and segments
	w = newWorld(seed, m.brokers, newDisk)
	if *trace {
		w.trace = t.Logf
	}
	defer func() {
		switch failure := recover().(type) {
		case nil:
		case violation:
			err = fmt.Errorf("GEOMQ_SEED=%d: %w", seed, failure)
		default:
			t.Logf("GEOMQ_SEED=%d", seed)
			panic(failure)
		}
	}()

	faultInterval := 200*time.Millisecond + w.duration(time.Second)
	for end := w.now.Add(faultyPeriod); w.now.Before(end); w.step() {
		if w.chance(float64(stepDuration) / float64(faultInterval)) {
			pick(w, m.faults)(w)
		}
	}
	w.heal()
	w.settle()
	if m.answersAll && w.unanswered != 0 {
		w.failf("%d publishes have had no reply", w.unanswered)
	}
	w.checkFinal()
	if w.chance(0.5) { // all of that must be on the disks
		blackout(w)
		w.settle()
		w.checkFinal()
	}
	return w, nil
}

// settle waits until the shard acknowledges publishes, and then until it has been at rest for long enough to compact.
func (w *world) settle() {
	deadline := w.now.Add(settleTimeout)
	await := func(condition func() string) {
		for reason := condition(); reason != ""; reason = condition() {
			if w.now.After(deadline) {
				w.failf("the shard has not settled: %s", reason)
			}
			for range 5 {
				w.step()
			}
		}
	}
	w.idle = false
	acknowledged := w.events["acknowledged"]
	await(func() string {
		if w.events["acknowledged"] == acknowledged {
			return "no publish is acknowledged"
		}
		return ""
	})
	w.idle = true
	var leader *broker
	var since time.Time
	await(func() string {
		if leaders := w.leaders(); len(leaders) != 1 || leaders[0] != leader {
			leader, since = nil, w.now
			if len(leaders) == 1 {
				leader = leaders[0]
			}
		}
		if leader == nil || w.now.Sub(since) < 1500*time.Millisecond {
			return "no stable leader"
		}
		return w.unsettled(true)
	})
}

func firstSeed(t *testing.T) uint64 {
	seed := rand.Uint64() >> 16
	if text := os.Getenv("GEOMQ_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("GEOMQ_SEED: %v", err)
		}
	}
	return seed
}

func TestFaults(t *testing.T) {
	first := firstSeed(t)
	for _, m := range mixes {
		t.Run(m.name, func(t *testing.T) {
			for i := range uint64(*schedules) {
				if _, err := m.run(t, first+i, vfstest.New); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestEachMixReachesItsCase(t *testing.T) {
	for _, m := range mixes {
		missing := m.expect
		for seed := uint64(0); len(missing) > 0; seed++ {
			w, err := m.run(t, seed, vfstest.New)
			if err != nil || seed == 100 {
				t.Fatalf("%s: the events %q are missing: %v", m.name, missing, err)
			}
			missing = w.missing(missing)
		}
	}
}

func (w *world) missing(expected []string) (missing []string) {
	for _, prefix := range expected {
		found := false
		for event := range w.events {
			found = found || strings.HasPrefix(event, prefix)
		}
		if !found {
			missing = append(missing, prefix)
		}
	}
	return missing
}

func TestSeedDeterminesSchedule(t *testing.T) {
	seed := firstSeed(t)
	m := &mixes[len(mixes)-1]
	first, err := m.run(t, seed, vfstest.New)
	if err != nil {
		t.Fatal(err)
	}
	if second, _ := m.run(t, seed, vfstest.New); first.digest != second.digest {
		t.Errorf("GEOMQ_SEED=%d: two runs have sent different messages:\n%v\n%v", seed, first.events, second.events)
	}
}

func TestEverySyncOfConsensusIsNeeded(t *testing.T) {
	m := mix{brokers: 3, faults: []fault{blackout}}
	vfstest.RequireEverySync(t, "../consensus/*.go", func(newDisk func(uint64) *vfstest.Disk) error {
		for seed := range uint64(5) {
			if _, err := m.run(t, seed, newDisk); err != nil {
				return err
			}
		}
		return nil
	})
}
