package cursors

import (
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/demand"
	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
)

// maxLoads is the number of entries that a consumer may load before the others have their turn.
const maxLoads = 1024

// budget limits the work of one consumer in one cycle of its leader. The zero value is unused.
type budget struct {
	loads int
	// horizon is the end of the source's window from the first new offset on, or 0 before that.
	horizon geo.Offset
}

// spend reports whether the consumer may load or search an offset. due is set for a redelivery, which may be anywhere.
func (b *budget) spend(offset geo.Offset, due bool, window geo.Offset) bool {
	if b.horizon == 0 && !due {
		b.horizon = offset + window
	}
	b.loads++
	return b.loads <= maxLoads && (due || offset <= b.horizon)
}

// supply is the reason why a consumer has stopped delivering.
type supply int

const (
	available      supply = iota // it may have more messages, now or shortly
	drained                      // it has none
	withheld                     // it is paused, or has reached MaxAckPending or its limit
	unconfirmed                  // other regions have yet to confirm its next message
	unreadable                   // its next entry is missing or corrupt
	belowThreshold               // its requests wait for a larger backlog
)

// deliver sends messages to the waiting requests.
func (c *consumer) deliver(now time.Time) supply {
	c.dropRemoved()
	foundCopy := c.copies.beginTurn(&c.pulls)
	if c.paused(now) {
		c.blockedAt = 0
		return withheld
	}
	var budget budget
	for len(c.pulls.requests) > 0 || c.blockedAt != 0 || foundCopy {
		if c.refused && !c.part.out.admits(c, now) { // before a message is loaded in vain
			break
		}
		c.refused = false
		form := c.pulls.nextForm()
		e, supply := c.peek(form, &budget, now)
		if e == nil {
			return supply
		}
		if time.Since(now) > time.Millisecond { // the disk is slow, and requests may have ended meanwhile
			now = time.Now()
		}
		if c.cursor.Settings().ReplayOriginal && !c.replay.allows(e, now) {
			break
		}
		r, supply := c.pulls.recipient(len(e.Body), now)
		if r == nil {
			return supply
		}
		reserved := len(e.Body)
		if r.form() != form {
			e, _ = c.part.source.load(e.Offset, r.form())
		}
		c.refused = !c.part.out.admits(c, now)
		if e != nil && !c.refused {
			c.offer(r, e, now)
		}
		r.To.Release(reserved)
	}
	return available
}

// paused reports whether the consumer may deliver nothing now.
func (c *consumer) paused(now time.Time) bool {
	p := c.part
	switch {
	case c.cursor.Settings().Paused:
		return true
	case c.ofGroup():
		return p.cfg.Clients.Held(p.id, c.name)
	}
	return c.pauseRemaining(now) > 0 || p.cfg.Clients.Revoked(p.id, c.name)
}

// peek returns the next message, or the reason why there is none. It passes the offsets before it.
func (c *consumer) peek(form part.Form, budget *budget, now time.Time) (*entry.Entry, supply) {
	c.blockedAt = 0
	for {
		offset, due := c.cursor.NextDue()
		if !due {
			var supply supply
			if offset, supply = c.nextNew(); supply != available {
				return nil, supply
			}
		}
		if !budget.spend(offset, due, c.part.source.window) {
			c.schedule()
			return nil, available
		}
		if !due && c.reader.mustSearch(offset) {
			c.reader.search(offset)
			continue
		}
		e, removedThrough := c.part.source.load(offset, form)
		delivered := due && c.cursor.Leases()[offset].Deliveries > 0 // perhaps under an earlier filter
		switch {
		case e == nil && removedThrough == 0:
			c.blockedAt = offset
			return nil, unreadable
		case e != nil && (c.reader.selects(e.Subject) || delivered):
			switch c.copies.examine(c, e, now) {
			case deliverMessage:
				return e, available
			case undecided:
				return nil, available
			}
			c.skipCopy(offset)
		case due:
			c.cursor.Drop(offset)
		case e == nil:
			c.cursor.Skip(removedThrough)
			c.reader.passRemoved(removedThrough)
		default:
			c.cursor.Pass(offset)
		}
	}
}

// nextNew returns the next offset that may have a message which has not been delivered yet.
func (c *consumer) nextNew() (geo.Offset, supply) {
	last := c.cursor.Last()
	if !c.cursor.Admits(last + 1) {
		return 0, withheld
	}
	if c.blockedAt = c.reader.findLatest(last); c.blockedAt != 0 {
		c.part.source.load(c.blockedAt, part.Escaped) // reports the damage
		return 0, unreadable
	}
	if c.pulls.firstTaker() == nil && c.reader.pending(last) == 0 { // see hasMore
		return 0, drained
	}
	offset, found := c.reader.next(last)
	if !found {
		c.passUnread(c.reader.unknown.First - 1) // the end of its last search
		return 0, drained
	}
	c.passUnread(offset - 1)
	switch {
	case !c.cursor.Admits(offset):
		return 0, withheld
	case c.ofGroup() && !c.part.gate.admits(c, offset):
		return 0, unconfirmed
	}
	return offset, available
}

// skipCopy completes the next message without a delivery.
func (c *consumer) skipCopy(offset geo.Offset) {
	if offset <= c.cursor.Last() {
		c.cursor.Drop(offset)
		return
	}
	backlog := c.reader.pending(c.cursor.Last())
	c.cursor.Skip(offset)
	c.reader.backlog = max(backlog, 1) - 1
}

// passUnread passes offsets at which the reader has found no message.
func (c *consumer) passUnread(through geo.Offset) {
	if through > c.cursor.Last() {
		c.cursor.Skip(min(through, max(c.reader.unseen, c.part.source.unseen)))
		c.cursor.Pass(through)
	}
}

// deliverable returns how much of a backlog after an offset may be delivered without further confirmations.
func (c *consumer) deliverable(backlog uint64, after geo.Offset) uint64 {
	if !c.ofGroup() {
		return backlog
	}
	return min(backlog, c.part.gate.after(after))
}

// offer delivers a message to a request, or ends the request if it cannot take the message.
func (c *consumer) offer(r *pull, e *entry.Entry, now time.Time) {
	if r.Messages == 0 { // a relay that only wants to know
		c.answerFetch(r, available, now)
		return
	}
	deliveries := uint64(1)
	backlog := c.reader.pending(c.cursor.Last())
	if e.Offset > c.cursor.Last() {
		backlog = max(backlog, 1) - 1
	} else {
		deliveries += c.cursor.Leases()[e.Offset].Deliveries
	}
	reply := append(c.part.scratch[:0], c.ackPrefix...)
	for _, n := range [...]uint64{deliveries, uint64(e.Offset), c.cursor.Sequence() + 1, uint64(e.Kept), c.deliverable(backlog, e.Offset)} {
		reply = strconv.AppendUint(append(reply, '.'), n, 10)
	}
	c.part.scratch = reply
	m := group.Packed{Subject: e.Subject, Reply: reply, Header: e.Header, Body: e.Body}
	if c.config().HeadersOnly || (r.fetch != nil && r.fetch.HeadersOnly) {
		m.Header = demand.HeadersOnly(e.Header, e.Body)
		m.Body = nil
	}
	size := len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Body)
	if !r.Fits(size) {
		c.pulls.refuse(r, size, now)
		return
	}

	if c.takesAcks() {
		c.cursor.Deliver(e.Offset, now.UnixNano())
	} else {
		c.cursor.Send(e.Offset)
	}
	c.reader.backlog = backlog
	c.deliveredAt = now
	c.replay.note(e, now)
	if r.fetch != nil {
		r.fetch.add(&m, now)
	} else {
		c.transmit(r, &m, e.Offset, deliveries, now)
	}
	c.pulls.charge(r, size, now)
}

// transmit sends a message to a client.
func (c *consumer) transmit(r *pull, m *group.Packed, offset geo.Offset, deliveries uint64, now time.Time) {
	if c.priority.Pin(c.config(), &r.Request, now) {
		c.advisePriority(c.priority.Pinned())
	}
	r.To.Sending(len(m.Body))
	c.sendLeased(now, output{
		inbox: r.Inbox, subject: string(m.Subject), reply: string(m.Reply), header: c.priority.Mark(m.Header), body: m.Body,
		offset: offset, deliveries: deliveries,
	})
}

// groupConfig has the settings of a group that its cursor does not store.
var groupConfig = server.ConsumerConfig{AckPolicy: server.AckExplicit}

// config returns the settings that govern the consumer's requests.
func (c *consumer) config() *server.ConsumerConfig {
	if c.ofGroup() {
		return &groupConfig
	}
	return c.client
}

// replayClock delivers a backlog at the pace at which it was stored.
type replayClock struct {
	through geo.Offset // the end of the backlog
	// last is the previous message, which was stored at storedAt and delivered at deliveredAt.
	last        geo.Offset
	storedAt    int64
	deliveredAt time.Time
	due         time.Time // of the next message
}

// allows reports whether it is time for an entry. As in JetStream, it ignores intervals of up to a millisecond.
func (r *replayClock) allows(e *entry.Entry, now time.Time) bool {
	interval := time.Duration(e.Kept - r.storedAt)
	if r.last == 0 || e.Offset <= r.last || e.Offset > r.through || interval <= time.Millisecond {
		return true
	}
	r.due = r.deliveredAt.Add(interval)
	return !now.Before(r.due)
}

func (r *replayClock) note(e *entry.Entry, now time.Time) {
	if e.Offset > r.last {
		r.last = e.Offset
		r.storedAt = e.Kept
		r.deliveredAt = now
	}
}
