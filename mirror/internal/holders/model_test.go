package holders

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
)

// Upper bounds on a link's reaction times, regardless of history.
const (
	// toFlow is how long replication may stall while some holder could serve: a timeout, the avoidance of a holder that
	// was wrongly left, and the queries in between.
	toFlow = 4*time.Second + AvoidPeriod + RelayQueryInterval
	// toLeave is how long the link may stay with a relay that lags far behind a healthy one.
	toLeave = MaxLagDuration + RelayQueryInterval + 2*QueryInterval
	// toReturn is how long an origin must be healthy until the link has failed back.
	toReturn = MaxHoldDown + AvoidPeriod + HaltInterval + 3*QueryInterval
)

// TestRulesHoldUnderRandomFaults injects random faults into random topologies. It checks the rules against the
// simulation's state, not against the Chooser's view.
func TestRulesHoldUnderRandomFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, []geo.Region{"us", "eu", "ap", "sa"}[:rapid.IntRange(2, 4).Draw(t, "regions")]...)
		for _, p := range w.regions {
			p.rate = 1
			p.trip = time.Duration(rapid.IntRange(1, 25).Draw(t, "trip")) * step
		}
		oracle := &oracle{w: w, behind: map[geo.Region]time.Duration{}}
		w.check = oracle.check
		w.start()
		for range rapid.IntRange(1, 25).Draw(t, "misfortunes") {
			injectFault(t, w)
			w.run(time.Duration(rapid.IntRange(1, 1500).Draw(t, "pause")) * step)
		}
		for _, p := range w.regions {
			p.up, p.ready, p.stalled, p.refuses = true, true, false, Left
		}
		w.note("all regions are healthy")
		w.run(toReturn).stays(2*StablePeriod, "us")
	})
}

func injectFault(t *rapid.T, w *world) {
	p := rapid.SampledFrom(w.regions).Draw(t, "place")
	switch rapid.IntRange(0, 8).Draw(t, "what") {
	case 0:
		w.cut(p.name)
	case 1:
		w.kill(p.name)
	case 2, 3:
		w.heal(p.name)
	case 4:
		p.stalled = !p.stalled
		w.note("%s is stalled: %t", p.name, p.stalled)
	case 5:
		p.ready = !p.ready
		w.note("%s is ready: %t", p.name, p.ready)
	case 6:
		p.refuses = rapid.SampledFrom([]Class{Left, Failed, Missing, Contradicts}).Draw(t, "class")
		w.note("%s refuses by class %d", p.name, p.refuses)
	case 7:
		if w.session != nil && !w.session.leaving {
			w.over(Failed, "lost")
		}
	case 8:
		if o := w.regions[0]; p == o {
			p.last += geo.Offset(rapid.IntRange(0, 3*MaxLagEntries).Draw(t, "more"))
		} else { // a relay has at most what its origin wrote
			p.last = geo.Offset(rapid.Uint64Range(uint64(p.last), uint64(o.last)).Draw(t, "end"))
		}
		w.note("%s ends at %d", p.name, p.last)
	}
}

// oracle detects rules that are violated for too long.
type oracle struct {
	w         *world
	applied   geo.Offset
	stalledAt time.Duration // when replication stalled although it could proceed
	behind    map[geo.Region]time.Duration
	with      geo.Region
}

func (orc *oracle) check() {
	w := orc.w
	if problem := orc.flow(); problem != "" {
		w.fail("%s", problem)
	}
	if problem := orc.lead(); problem != "" {
		w.fail("%s", problem)
	}
}

// able reports whether p could serve the replica now.
func (orc *oracle) able(p *simRegion) bool {
	w := orc.w
	return p.up && p.ready && !p.stalled && p.refuses == Left && p.last > w.applied && p.epochs.Extends(w.epochs) && p.first <= w.applied+1
}

// flow checks that entries are replicated while some holder can serve, unless the origin halts the link.
func (orc *oracle) flow() string {
	w := orc.w
	able := false
	for _, p := range w.regions {
		able = able || orc.able(p)
	}
	// An origin that refuses sessions or has less than the replica is authoritative, and each change of its state
	// restarts the clock.
	if o := w.regions[0]; o.refuses != Left || o.last < w.applied {
		able = false
	}
	if !able || w.applied > orc.applied || w.c.Halted() {
		orc.applied, orc.stalledAt = w.applied, w.now
	}
	if w.now-orc.stalledAt > toFlow {
		return fmt.Sprintf("replication has stalled for %s although a holder could serve", w.now-orc.stalledAt)
	}
	return ""
}

// lead checks that the link does not stay with a relay while another is known to be far ahead.
func (orc *oracle) lead() string {
	w := orc.w
	moved := w.from() != orc.with
	orc.with = w.from()
	for _, p := range w.regions[1:] {
		if moved || orc.with == "" || orc.with == "us" || !orc.able(p) || w.c.find(p.name).isAvoided(w.now) || p.last < w.at(orc.with).last+MaxLagEntries {
			orc.behind[p.name] = w.now
		}
		if since := w.now - orc.behind[p.name]; since > toLeave {
			return fmt.Sprintf("for %s the link is with %s although %s is far ahead", since, orc.with, p.name)
		}
	}
	return ""
}
