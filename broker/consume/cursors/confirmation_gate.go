package cursors

import (
	"math"
	"time"

	"geomq/geo"
)

// confirmationGate holds the cursors of a part back from the messages that other regions have not confirmed yet.
type confirmationGate struct {
	limit   geo.Offset
	changed <-chan struct{} // closed when limit may have risen
	// waiting has the consumers whose next message is beyond the limit. The first of them has waited since blockedAt.
	waiting   map[*consumer]bool
	blockedAt time.Time
}

// refresh reads the limit, and schedules the waiting consumers if it has risen.
func (g *confirmationGate) refresh(groups Groups, id geo.CommitLog) {
	if groups == nil {
		g.limit = math.MaxInt64
		return
	}
	before := g.limit
	g.limit, g.changed = groups.Deliverable(id)
	if g.limit > before {
		for c := range g.waiting {
			c.schedule()
		}
		g.waiting = nil
	}
}

// admits reports whether an offset may be delivered. If not, the consumer is scheduled when the limit rises.
func (g *confirmationGate) admits(c *consumer, offset geo.Offset) bool {
	if offset <= g.limit {
		return true
	}
	if len(g.waiting) == 0 {
		g.waiting = map[*consumer]bool{}
		g.blockedAt = time.Now()
	}
	g.waiting[c] = true
	return false
}

// after returns the number of confirmed offsets after one.
func (g *confirmationGate) after(offset geo.Offset) uint64 {
	return geo.Range{First: offset + 1, Last: g.limit}.Len()
}

// opened returns the channel for which the part must wait, or nil.
func (g *confirmationGate) opened() <-chan struct{} {
	if len(g.waiting) == 0 {
		return nil
	}
	return g.changed
}

// blocks reports whether a consumer has waited for longer than a confirmation usually takes.
func (g *confirmationGate) blocks(c *consumer, now time.Time) bool {
	return g.waiting[c] && c.cursor.Last() >= g.limit && now.Sub(g.blockedAt) > time.Second
}
