package cursors

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/base/copyrule"
	"geomq/internal/broker/consumers/cursors/copies"
	"geomq/internal/broker/private"
)

// compareTimeout limits the comparison of a message with its candidates.
const compareTimeout = time.Second

// verdict is the decision of a copyFilter about a message.
type verdict int

const (
	deliverMessage verdict = iota
	skipMessage
	undecided // the consumer is scheduled once there is a result
)

// copyFilter finds the messages of one cursor that its group has processed in another origin's part.
//
// The log's index rules out a copy for nearly all messages. For the others, a check runs in the background, because it reads other
// parts and asks their cursors. The cursor delivers nothing meanwhile, which keeps its order.
type copyFilter struct {
	index *copies.Index // nil until the group is known to skip copies
	check *copyCheck    // in progress, or nil

	// These are valid for one turn. The other copy may be acknowledged at any time, so no result is kept for longer.
	result   *copyCheck
	upToDate bool // the index has the entries that were stored before the turn, or before the check that it has waited for
	excluded bool // the group does not skip copies
}

type copyCheck struct {
	offset geo.Offset
	life   uint64
	skip   bool // valid once done is set
	done   atomic.Bool
}

// beginTurn reports whether a check has just found a copy.
func (f *copyFilter) beginTurn() bool {
	f.result = nil
	if f.check != nil && f.check.done.Load() {
		f.result = f.check
		f.check = nil
	}
	f.upToDate = f.result != nil
	f.excluded = false
	return f.result != nil && f.result.skip
}

// mayHaveID reports whether a stored message has an ID in its header, or its header in its body.
func mayHaveID(header []byte) bool {
	return bytes.Contains(header, []byte(entry.MessageID)) || bytes.Contains(header, []byte("Form: "))
}

// examine decides on the next message of c.
func (f *copyFilter) examine(c *consumer, m *private.Message, now time.Time) verdict {
	s := c.part.service
	if f.excluded || s.cfg.Groups == nil || !mayHaveID(m.Header) {
		return deliverMessage
	}
	if f.index == nil {
		if g := s.cfg.Groups.Group(c.name); g == nil || g.Scope != group.Once {
			f.excluded = true
			return deliverMessage
		}
		f.index = s.indexOf(c.part.id.Log)
	}
	c.cursor.Track()
	offset := geo.Offset(m.Sequence)
	checked := f.result != nil && f.result.offset == offset && f.result.life == c.cursor.Settings().Life
	switch {
	case checked && f.result.skip:
		return skipMessage
	case checked:
		return deliverMessage
	case f.check != nil:
		return undecided
	}
	e := entryOf(m)
	query, hasID := copies.NewQuery(c.part.id.Origin, &e)
	if !hasID {
		return deliverMessage
	}
	query.Redelivery = offset <= c.cursor.Last() && c.cursor.Leases()[offset].Deliveries > 0
	if f.index.Excludes(query, !f.upToDate, now) {
		f.upToDate = true
		return deliverMessage
	}
	f.startCheck(c, offset, query)
	return undecided
}

func (f *copyFilter) startCheck(c *consumer, offset geo.Offset, query copies.Query) {
	check := &copyCheck{offset: offset, life: c.cursor.Settings().Life}
	f.check = check
	p := c.part
	p.service.start(func(context.Context) {
		defer p.intake.addTimer(c)
		defer check.done.Store(true)
		candidates := f.index.Find(p.ctx, query)
		if len(candidates) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(p.ctx, compareTimeout)
		defer cancel()
		message := copyrule.Location{Part: p.id, Offset: offset}
		check.skip = p.service.cfg.Groups.SkipCopy(ctx, c.name, check.life, message, candidates)
	})
}
