package cursors

import (
	"slices"
	"time"

	"geomq/broker/consume/demand"
	"geomq/geo"
	"geomq/geo/group"
)

// A consumer may need time for its next message, as when it compares copies, or reads the messages of other subjects. A fetch waits
// for that for fetchWait, or for batchWait after its first message.
const (
	fetchWait = 500 * time.Millisecond
	batchWait = 20 * time.Millisecond
)

// fetch is the request of a Feed at its cursor.
type fetch struct {
	Fetch
	Feed     uint64 `json:"feed"`
	Consumer string `json:"consumer"`
	Cancel   bool   `json:"cancel,omitempty"`

	inbox string // of the relay's broker
	local *Feed  // nil if that is another broker

	data     []byte    // the messages for the reply
	leasedAt time.Time // of the first
	nextSize int
	watching bool // the first reply has been sent
}

// fetchReply is a Batch on its way to a relay.
type fetchReply struct {
	Batch
	to *fetch
}

func (f *fetch) add(m *group.Packed, now time.Time) {
	if len(f.data) == 0 {
		f.data = newBuffer()
		f.leasedAt = now
	}
	f.data = m.Append(f.data)
}

// receiveFetch replaces the request of a feed. c is nil if its cursor does not exist.
func (p *leader) receiveFetch(c *consumer, f *fetch, now time.Time) {
	if c == nil || c.placeholder {
		if !f.Cancel {
			p.reply(&fetchReply{to: f, ID: f.ID, Missing: true})
		}
		return
	}
	c.schedule()
	c.activeAt = now
	c.relayed = true
	sameFeed := func(r *pull) bool { return r.fetch != nil && r.fetch.Feed == f.Feed && r.fetch.inbox == f.inbox }
	if at := slices.IndexFunc(c.pulls.requests, sameFeed); at >= 0 {
		c.pulls.finish(c.pulls.requests[at], "")
	}
	if f.Cancel {
		return
	}
	if f.From != nil && !c.takesAcks() && f.From.Sequence != c.cursor.Sequence() {
		c.cursor.Restore(group.Snapshot{Last: f.From.Offset, Sequence: f.From.Sequence})
		c.resetReader()
	}
	r := &pull{fetch: f, Inbox: f.inbox, Arrived: now, Expires: now.Add(fetchWait), Messages: f.Messages, Bytes: f.Bytes}
	r.Options.MaxBytes = f.Bytes
	c.pulls.add(r, now)
}

// serveFetch answers a fetch that must not wait any longer. It returns the next deadline, or zero.
func (c *consumer) serveFetch(r *pull, supply supply, now time.Time) time.Time {
	f := r.fetch
	if len(f.data) > 0 {
		r.Expires = demand.Earlier(r.Expires, f.leasedAt.Add(batchWait))
	}
	switch {
	case f.watching && r.Expired(now):
		c.pulls.remove(r)
		return time.Time{}
	case f.watching:
	case supply != available:
		c.answerFetch(r, supply, now)
	case r.Expired(now), r.Served && r.Messages == 0:
		c.answerFetch(r, available, now)
		return time.Time{}
	}
	return r.Expires
}

// answerFetch sends the reply to a fetch. Unless the consumer has more messages, the request then watches for one.
func (c *consumer) answerFetch(r *pull, supply supply, now time.Time) {
	f := r.fetch
	reply := &fetchReply{to: f, ID: f.ID, Notice: f.watching, More: supply == available, NextSize: f.nextSize, Open: c.cursor.Open(), Data: f.data}
	if !c.ofGroup() || !c.paused(now) { // otherwise another region may have processed its backlog
		reply.Backlog = c.deliverable(c.backlog(), c.cursor.Last())
	}
	f.data = nil
	if reply.More {
		c.pulls.remove(r)
	} else {
		f.watching = true
		r.Messages = 0
		r.Expires = now.Add(WatchTimeout)
	}
	if len(reply.Data) == 0 {
		c.part.reply(reply)
		return
	}
	c.sendLeased(f.leasedAt, output{fetched: reply})
}

// endWatches makes the relays that wait for a notice fetch again. They may have begun to wait after the next leader's announcement.
func (c *consumer) endWatches(now time.Time) {
	for _, r := range slices.Backward(c.pulls.requests) {
		if r.fetch != nil && r.fetch.watching {
			c.answerFetch(r, available, now)
		}
	}
}

// takeBack returns the messages of a fetch that has ended without its reply. Without acknowledgements, the next Fetch.From does that.
func (c *consumer) takeBack(f *fetch) {
	unsent := Batch{Data: f.data}
	f.data = nil
	for m := range unsent.Messages() {
		c.cursor.Return(geo.Offset(m.Stream), m.Count)
	}
	unsent.Release()
}
