package group

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

// workOn randomly delivers a message to a region's member or completes its oldest one, and records completions.
// Completions after Compare cannot be counted, and are not simulated.
func (w *world) workOn(t *rapid.T, p *region, finished map[geo.Region]map[geo.Offset]bool) {
	if rapid.Bool().Draw(t, "next") {
		w.deliver(p)
	}
	compared := p.paused && p.known.Interim != nil && p.known.Interim.Over
	if len(p.open) > 0 && !compared && rapid.Bool().Draw(t, "finished") {
		oldest := slices.Min(slices.Collect(maps.Keys(p.open)))
		w.ack(p, oldest)
		if finished[p.name] == nil {
			finished[p.name] = map[geo.Offset]bool{}
		}
		finished[p.name][oldest] = true
	}
}

// TestDuplicateProcessingIsCounted partitions a while its members continue. b and perhaps c take over. When a is
// assigned again, it must count the messages completed on both sides.
func TestDuplicateProcessingIsCounted(t *testing.T) {
	counted := 0
	rapid.Check(t, func(t *rapid.T) {
		w, finished := newWorld(), map[geo.Region]map[geo.Offset]bool{}
		a, b, c := w.regions[0], w.regions[1], w.regions[2]
		for _, p := range w.regions {
			p.end = 40
		}
		run := func(steps int, apart bool) {
			for range steps {
				p := rapid.SampledFrom(w.regions).Draw(t, "region")
				if q := rapid.SampledFrom(w.regions).Draw(t, "other"); !apart || p != a && q != a {
					q.known = q.known.Merge(p.known)
				}
				w.look(p, false)
				w.workOn(t, p, finished)
			}
		}
		run(rapid.IntRange(0, 60).Draw(t, "before"), false)
		a.alive, b.worker, c.worker = false, "b", "b"
		run(rapid.IntRange(0, 60).Draw(t, "apart"), true)
		if rapid.Bool().Draw(t, "moved on") {
			c.known = c.known.Merge(b.known) // the election allows one failover region at a time
			b.worker, c.worker = "c", "c"
			run(rapid.IntRange(0, 60).Draw(t, "apart with c"), true)
		}
		a.alive, b.worker, c.worker = true, "a", "a"
		away := func(p *region) bool { return p.known.Turn.Region != "a" || p.known.Interim.active() }
		for a.paused || slices.ContainsFunc(w.regions, away) {
			run(20, false)
		}
		both := uint64(0)
		for o := range finished["a"] {
			if finished["b"][o] || finished["c"][o] {
				both++
			}
		}
		if a.known.Twice != both {
			t.Fatalf("%d entries were finished on both sides, and %d counted", both, a.known.Twice)
		}
		counted += int(both)
	})
	if counted == 0 {
		t.Error("no message was ever processed twice")
	}
}
