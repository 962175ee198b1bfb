package states

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
)

var all = []geo.Region{"us-east", "eu-west", "ap-south", "sa-east", "us-west"}

// TestAllRegionsFailBackAfterRandomFaults crashes, pauses, flaps and partitions regions and witnesses, and heals them.
// It then checks one more failover and failback.
func TestAllRegionsFailBackAfterRandomFaults(t *testing.T) {
	decisions := 0
	rapid.Check(t, func(t *rapid.T) {
		regions := rapid.IntRange(2, len(all)).Draw(t, "regions")
		cfg := Config{Regions: all[:regions]}
		if regions%2 == 0 {
			cfg.Witnesses = []geo.Region{"office"}
		}
		w := newWorld(rapid.Uint64().Draw(t, "seed"), cfg)
		for _, p := range w.peers {
			p.start()
			w.run(w.span(0, 4*time.Second))
		}
		w.run(20 * time.Second)
		if w.term != 0 {
			w.fail("a staggered start caused a failover")
		}
		for range rapid.IntRange(0, 20).Draw(t, "events") {
			w.randomFault()
			w.run(w.span(0, 8*time.Second))
		}
		w.heal()
		w.settle()
		w.expectAllUp("after all had healed")
		lost := w.peers[rapid.IntRange(0, regions-1).Draw(t, "lost")]
		lost.crash()
		w.run(6 * time.Second)
		w.expectFailover(lost.name)
		lost.start()
		w.settle()
		w.expectAllUp("after the lost region had returned")
		decisions += int(w.term)
		if w.failed != "" {
			t.Fatalf("%s\n%s", w.failed, strings.Join(w.trace[max(0, len(w.trace)-60):], "\n"))
		}
	})
	t.Logf("%d decisions", decisions)
}

func (w *world) randomFault() {
	p := w.peers[w.rand.IntN(len(w.peers))]
	other := w.peers[w.rand.IntN(len(w.peers))]
	switch w.rand.IntN(10) {
	case 0, 1:
		w.logf("%s crashes", p.name)
		p.crash()
	case 2, 3:
		if p.machine == nil {
			w.logf("%s starts", p.name)
			p.start()
		}
	case 4:
		w.logf("%s sleeps", p.name)
		p.asleep = true
		w.after(w.span(time.Second, 30*time.Second), func() { p.asleep = false })
	case 5:
		w.logf("%s no longer reaches %s", p.name, other.name)
		w.cut[pair(p.name, other.name)] = true
	case 6:
		w.logf("%s is cut off", p.name)
		for _, o := range w.peers {
			w.cut[pair(p.name, o.name)] = true
		}
	case 7:
		w.flaps[p.name] = w.span(time.Second, 5*time.Second)
	case 8:
		w.logf("%s loses its quorum", p.name)
		p.fault = noQuorum
	default:
		clear(w.cut)
		clear(w.flaps)
	}
}

func (w *world) heal() {
	w.logf("all heals")
	clear(w.cut)
	clear(w.flaps)
	for _, p := range w.peers {
		p.asleep, p.fault = false, ""
		if p.machine == nil {
			p.start()
		}
	}
}

// settle waits until all regions have failed back, which takes up to 16 times HomeAfter.
func (w *world) settle() {
	w.run(35 * time.Second)
	for range 50 {
		if !slices.ContainsFunc(w.peers, func(p *peer) bool {
			return slices.ContainsFunc(w.cfg.Regions, func(r geo.Region) bool { return p.decisionFor(r).StandIn != r })
		}) {
			break
		}
		w.run(10 * time.Second)
	}
	w.run(time.Second)
}

// expectAllUp checks that every voter sees every region as up.
func (w *world) expectAllUp(when string) {
	for _, p := range w.peers {
		if p.machine == nil {
			continue
		}
		for _, region := range w.cfg.Regions {
			if s := p.decisionFor(region); s.State != Up || s.StandIn != region {
				w.fail("%s, %s says: %s", when, p.name, s)
			}
		}
	}
}

// expectFailover checks that every voter sees a lost region as failed over to the next one.
func (w *world) expectFailover(lost geo.Region) {
	for _, p := range w.peers {
		if p.machine == nil {
			continue
		}
		s := p.decisionFor(lost)
		if s.State != Down || s.StandIn == lost || w.peer(s.StandIn).machine == nil {
			w.fail("%s was lost, and %s says: %s", lost, p.name, s)
		}
		if first := slices.Index(Placement{}.FailoverOrder(lost, w.cfg.Regions), Candidate{Region: s.StandIn}); first != 0 {
			w.fail("%s took over for %s, but is not next in order", s.StandIn, lost)
		}
	}
}

// three returns three voters that have been healthy for a while.
func three(opts Options, witnesses ...geo.Region) *world {
	w := newWorld(7, Config{Regions: all[:3-len(witnesses)], Witnesses: witnesses, Terms: opts})
	for _, p := range w.peers {
		p.start()
	}
	w.run(20 * time.Second)
	return w
}

func (w *world) check(t *testing.T) {
	t.Helper()
	if w.failed != "" {
		t.Errorf("%s\n%s", w.failed, strings.Join(w.trace, "\n"))
	}
}

func TestFlappingRegionFailsOverOnce(t *testing.T) {
	for period := time.Second; period < 8*time.Second; period += 200 * time.Millisecond {
		w := three(Options{})
		w.flaps["us-east"] = period
		w.run(5 * time.Minute)
		if w.decisions["us-east"] > 2 { // joining counts as one
			w.fail("reachable every %v, it had %d decisions", period, w.decisions["us-east"])
		}
		clear(w.flaps)
		w.run(time.Minute)
		w.expectAllUp("when it had settled")
		w.check(t)
	}
}

// cutOff repeatedly partitions a region from the other two, and heals it in between.
func (w *world) cutOff(region geo.Region, times int, lost, healthy time.Duration) {
	for range times {
		for _, other := range all[:3] {
			if other != region {
				w.cut[pair(region, other)] = true
			}
		}
		w.run(lost)
		clear(w.cut)
		w.run(healthy)
	}
}

func TestFailbackDelayGrowsWithRelapses(t *testing.T) {
	w := three(Options{})
	w.cutOff("us-east", 60, 20*time.Second, 40*time.Second) // an hour
	if n := w.decisions["us-east"]; n > 10 {
		w.fail("it failed over or back %d times in an hour", n-1)
	}
	w.run(10 * time.Minute)
	w.expectAllUp("when it had settled")
	w.check(t)
}

// TestLateDetectionCountsAsRelapse uses a failback delay that is shorter than the failure detection time.
func TestLateDetectionCountsAsRelapse(t *testing.T) {
	w := three(Options{HomeAfter: time.Second})
	w.cutOff("us-east", 40, 5*time.Second, 7*time.Second) // eight minutes
	if n := w.decisions["us-east"]; n > 10 {
		w.fail("it failed over or back %d times in eight minutes", n-1)
	}
	w.check(t)
}
