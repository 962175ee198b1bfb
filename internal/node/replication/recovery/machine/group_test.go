package machine

import (
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/group"
)

// consumerGroup reads the origin's log. Its position is replicated, so it survives whatever happens to the origin's disk.
type consumerGroup struct {
	position  geo.Offset
	processed map[int]bool
	// lost has the entries that had expired or were lost when the group passed their offsets. An old disk may bring them back.
	lost         map[int]bool
	fingerprints group.Fingerprints
	// own is the fingerprint of the origin's current run.
	own group.Fingerprint
}

// anchorAt returns the last entry at or before an offset. Entries are a minute apart.
func (c *stored) anchorAt(through geo.Offset) (found geo.Anchor) {
	for o, id := range c.entries {
		if o <= through && o > found.Offset {
			found = geo.Anchor{Offset: o, Time: int64(id) * int64(time.Minute)}
		}
	}
	return found
}

// restart begins the fingerprint of a new run.
func (g *consumerGroup) restart(log *stored) {
	g.own = group.Fingerprint{ID: g.own.ID + 1, Base: log.anchorAt(log.last)}
}

// consume lets the group process the whole log, and checks that it has skipped nothing.
func (w *world) consume(t *rapid.T) {
	g := &w.group
	if !w.open || len(w.log.missing()) > 0 { // a cursor waits at damage
		return
	}
	for _, f := range g.fingerprints {
		for _, anchor := range f.Anchors() {
			if anchor.Offset > w.log.last || anchor.ConflictsWith(w.log.anchorAt(anchor.Offset)) {
				g.position, g.fingerprints = 0, nil
			}
		}
	}
	for o, id := range w.given {
		if _, present := w.log.entries[o]; !present && o <= w.log.last {
			g.lost[id] = true
		}
	}
	first := w.log.last
	for o, id := range w.log.entries {
		if o > g.position {
			g.processed[id] = true
		}
		if o > g.own.Base.Offset {
			first = min(first, o)
		}
		if !g.processed[id] && !g.lost[id] {
			t.Fatalf("the group at %d skips entry %d at %d: %s", g.position, id, o, w)
		}
	}
	g.own.First, g.own.Last = w.log.anchorAt(first), w.log.anchorAt(w.log.last)
	g.position = max(g.position, g.own.Last.Offset)
	g.fingerprints = g.fingerprints.Merge(group.Fingerprints{g.own})
}
