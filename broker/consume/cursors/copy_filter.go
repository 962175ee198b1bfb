package cursors

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"geomq/dedupe"
	"geomq/dedupe/copies"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
)

const (
	// compareTimeout limits the comparison of a message with its candidates.
	compareTimeout = time.Second
	// maxAbandoned is the number of checks for one delivery that may outlast their requests.
	maxAbandoned = 3
)

// verdict is the decision of a copyFilter about a message.
type verdict int

const (
	deliverMessage verdict = iota
	skipMessage
	undecided // the consumer is scheduled once there is a result
)

// copyFilter finds the messages of one cursor that its group has processed in another origin's part, and those that
// an operator has republished for other groups.
//
// The log's index rules out a copy for nearly all messages. For the others, a check runs in the background, because it reads other
// parts and asks their cursors. The cursor delivers nothing meanwhile, which keeps its order.
type copyFilter struct {
	index   *copies.Index // nil until the group is known to skip copies
	check   *copyCheck    // the latest
	running bool          // check has not been seen to be done
	usable  bool          // its result applies

	// These are valid for one turn.
	upToDate bool // the index has the entries that were stored before the turn, or before the check that it has waited for
	excluded bool // the group does not skip copies
}

// nextDelivery identifies one delivery of a cursor.
type nextDelivery struct {
	life, sequence uint64
	offset         geo.Offset
}

type copyCheck struct {
	nextDelivery
	request   *pull // that was to receive the message
	abandoned int   // counts the checks for this delivery that have outlasted their requests
	skip      bool  // valid once done is set
	done      atomic.Bool
}

// beginTurn reports whether a check has just found a copy.
//
// A member may acknowledge the other copy, and then send a request. The decision to deliver therefore applies only to the request that
// preceded the check. But if requests keep expiring during slow checks, the message would never be delivered, so it then applies to all.
func (f *copyFilter) beginTurn(pulls *pullQueue) bool {
	f.upToDate = false
	f.excluded = false
	check := f.check
	if check == nil || !check.done.Load() {
		return false
	}
	finished := f.running
	f.running = false
	awaited := finished && check.request == pulls.firstTaker()
	if finished && !awaited {
		check.abandoned++
	}
	f.usable = check.skip || awaited || check.abandoned >= maxAbandoned
	return finished && check.skip
}

// mayHaveID reports whether a stored message has an ID in its header, or its header in its body.
func mayHaveID(header []byte) bool {
	return bytes.Contains(header, []byte(entry.MessageID)) || bytes.Contains(header, []byte("Form: "))
}

// isDeadLetters reports whether a part has dead letters. They keep the headers of their originals, which select the groups of another log.
func isDeadLetters(id geo.CommitLog) bool {
	_, is := id.Log.CutDeadLetter()
	return is
}

// examine decides on the next message of c.
func (f *copyFilter) examine(c *consumer, m *entry.Entry, now time.Time) verdict {
	s := c.part.service
	if c.ofGroup() && !group.Receives(c.name, m.Header) && !isDeadLetters(c.part.id) {
		return skipMessage
	}
	if f.excluded || s.cfg.Groups == nil || !c.ofGroup() || !mayHaveID(m.Header) {
		return deliverMessage
	}
	if f.index == nil {
		if g := s.cfg.Groups.Group(c.name); g == nil || g.Scope != group.Once {
			f.excluded = true
			return deliverMessage
		}
		f.index = s.indexOf(c.part.id.Log)
	}
	offset := m.Offset
	next := nextDelivery{life: c.cursor.Settings().Life, sequence: c.cursor.Sequence(), offset: offset}
	e := unescaped(m)
	query, hasID := copies.NewQuery(c.part.id.Origin, &e)
	if !hasID {
		return deliverMessage
	}
	c.cursor.Track()
	checked := f.usable && f.check.nextDelivery == next
	f.upToDate = f.upToDate || checked
	switch {
	case checked && f.check.skip:
		return skipMessage
	case checked:
		return deliverMessage
	case f.running:
		return undecided
	}
	query.Redelivery = offset <= c.cursor.Last() && c.cursor.Leases()[offset].Deliveries > 0
	if f.index.Excludes(query, !f.upToDate, now) {
		f.upToDate = true
		return deliverMessage
	}
	f.startCheck(c, next, query)
	return undecided
}

func (f *copyFilter) startCheck(c *consumer, next nextDelivery, query copies.Query) {
	check := &copyCheck{nextDelivery: next, request: c.pulls.firstTaker()}
	if f.check != nil && f.check.nextDelivery == next {
		check.abandoned = f.check.abandoned
	}
	f.check = check
	f.running = true
	f.usable = false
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
		message := dedupe.Location{Part: p.id, Offset: check.offset}
		check.skip = p.service.cfg.Groups.SkipCopy(ctx, c.name, check.life, message, candidates)
	})
}

// unescaped returns an entry in either form as it was published. If a producer imitates a replica's headers, the result is wrong, so
// it must only be used to find candidates.
func unescaped(e *entry.Entry) entry.Entry {
	if entry.MayBeStored(e.Header, e.Offset) {
		if canonical, err := entry.FromStored(e.Offset, e.Subject, e.Header, e.Body); err == nil {
			return canonical
		}
	}
	return *e
}
