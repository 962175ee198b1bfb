package gossip

import (
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// detectTimeout bounds how long duplicate nodes may both accept messages after a partition heals, on a busy machine.
const detectTimeout = 10 * time.Second

// A machine was partitioned and replaced. It has not declared the others dead, so it does not rejoin, and they have
// forgotten it. After the partition heals, the two processes must find each other within seconds, even with WAN
// timings.
func TestDuplicatesAreDetectedAfterPartitionHeals(t *testing.T) {
	t.Parallel()
	unaware, suspicious := WAN(), tolerantTiming()
	unaware.Gossip = fastTiming().Gossip // flush its broadcasts before the partition heals
	suspicious.Sync, suspicious.Rejoin = WAN().Sync, WAN().Rejoin
	for name, timing := range map[string]Timing{"it has noticed nothing": unaware, "it suspects them": suspicious} {
		for range 4 { // they sometimes meet by chance
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				f := &fault{side: make(map[string]int)}
				old, replacement := replaced(t, f, timing)
				f.set(false)
				healed := time.Now()
				for _, m := range []*Members{old, replacement} {
					awaitDuplicate(t, m)
				}
				t.Logf("the nodes discovered each other after %s", time.Since(healed).Round(10*time.Millisecond))
			})
		}
	}
}

// replaced partitions a node, and starts a duplicate on the other side.
func replaced(t *testing.T, f *fault, timing Timing) (old, replacement *Members) {
	t.Helper()
	open := func(side int, cfg Config, timing Timing) *Members {
		cfg.Timing, cfg.cut = timing, f.cutFrom(side)
		m := start(t, cfg)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.side[m.Addr()] = side
		return m
	}
	fast := fastTiming() // declares nodes dead and forgets them quickly
	fast.Sync, fast.Rejoin, fast.Remember = WAN().Sync, WAN().Rejoin, time.Millisecond
	other := open(1, config("eu-west"), fast)
	old = open(0, seeded("us-east", other.Addr()), timing) // not a seed of any other node
	awaitIncarnations(t, []*Members{old, other}, old, other)
	f.set(true)
	awaitIncarnations(t, []*Members{other}, other)
	replacement = open(1, seeded("us-east", other.Addr()), fast)
	awaitIncarnations(t, []*Members{other}, other, replacement)
	return old, replacement
}

// awaitDuplicate waits until a node has detected its duplicate.
func awaitDuplicate(t *testing.T, m *Members) {
	t.Helper()
	late := time.After(must.Bound(detectTimeout))
	for {
		duplicates, _, changed := m.Duplicates()
		if len(duplicates) == 1 {
			return
		}
		select {
		case <-changed:
		case <-late:
			t.Fatalf("%s after the partition healed, %s has not detected its duplicate", detectTimeout, m.cfg.Self.member())
		}
	}
}
