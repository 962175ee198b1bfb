package publish

import (
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/store/shard"
	"geomq/geo"
)

const (
	// overhead is the memory of a request or a reply in addition to its bytes.
	overhead = 128
	// maxPooledReplies is the size of the largest group whose memory is reused.
	maxPooledReplies = 4 << 20
)

// Sender transmits an Ingester's replies.
type Sender interface {
	// Notify reports that Ingester.Flush has replies to send. It is called on the shard's loop, and must not block.
	Notify()
	// Send transmits a reply, and must not keep its slices. Flush and HeldAcks call it, possibly at the same time.
	Send(Reply)
}

// Reply is a message to a producer.
type Reply struct {
	Subject, Header, Body []byte
	// Latency is not nil if the request is a sample. The Sender then calls it with the time since Arrived.
	Latency func(time.Duration)
	Arrived time.Time
}

func (r *Reply) size() int { return overhead + len(r.Subject) + len(r.Body) }

// replyQueue keeps replies in order, from the decision until they are sent.
type replyQueue struct {
	w      *shard.Writer
	sender Sender
	bytes  atomic.Int64 // of the replies that have not been flushed or discarded
	held   atomic.Int64 // the number of HeldAcks

	// open has the replies that wait for the Writer's batch openBatch. The Writer's lock guards both. Once that batch is closed,
	// the group belongs to its callback.
	open      *replyGroup
	openBatch uint64

	mu        sync.Mutex // guards committed
	committed []*replyGroup
}

// replyGroup has the replies that wait for one batch.
type replyGroup struct {
	replies []queuedReply
	text    []byte // the subject and the body of each reply
	bytes   int
}

type queuedReply struct {
	subjectEnd, bodyEnd int    // in the group's text
	header              []byte // never modified
	part                *Part
	messages            int
	acknowledged        geo.Offset // 0 unless the reply needs a confirmation
	arrived             time.Time  // zero unless the request is a sample
}

var groupPool = sync.Pool{New: func() any { return new(replyGroup) }}

// add queues a reply behind the open batch. It requires the Writer's lock, and must follow the Append that the reply reports.
func (q *replyQueue) add(r queuedReply, subject, body []byte) {
	if number := q.w.Batch(); q.open == nil || number != q.openBatch {
		g := groupPool.Get().(*replyGroup)
		q.open = g
		q.openBatch = number
		q.w.After(func(err error) { q.resolve(g, err) })
	}
	g := q.open
	g.text = append(g.text, subject...)
	r.subjectEnd = len(g.text)
	g.text = append(g.text, body...)
	r.bodyEnd = len(g.text)
	g.replies = append(g.replies, r)

	size := overhead + len(subject) + len(body)
	g.bytes += size
	q.bytes.Add(int64(size))
}

// resolve runs on the shard's loop. After an error, the outcome is unknown, and only the absence of a reply says so.
func (q *replyQueue) resolve(g *replyGroup, err error) {
	if err != nil {
		q.release(g)
		return
	}
	q.mu.Lock()
	q.committed = append(q.committed, g)
	q.mu.Unlock()
	q.sender.Notify()
}

func (q *replyQueue) flush() {
	q.mu.Lock()
	groups := q.committed
	q.committed = nil
	q.mu.Unlock()
	for _, g := range groups {
		q.send(g)
		q.release(g)
	}
}

func (q *replyQueue) send(g *replyGroup) {
	text := g.text
	start := 0
	for i := range g.replies {
		queued := &g.replies[i]
		r := Reply{Subject: text[start:queued.subjectEnd], Header: queued.header, Body: text[queued.subjectEnd:queued.bodyEnd]}
		start = queued.bodyEnd
		if queued.acknowledged != 0 && queued.part.Deposed != nil && queued.part.Deposed() {
			continue
		}
		if !queued.arrived.IsZero() {
			r.Latency = queued.part.Latency
			r.Arrived = queued.arrived
		}
		if q.hold(queued, r) {
			g.text = nil // a HeldAck refers to it, so it must not be reused
			continue
		}
		q.sender.Send(r)
	}
}

// hold reports whether the part's Confirmer has taken over a reply.
func (q *replyQueue) hold(queued *queuedReply, r Reply) bool {
	c := queued.part.Confirmer
	if queued.acknowledged == 0 || c == nil || !c.Enabled() {
		return false
	}
	q.held.Add(1)
	if !c.Hold(HeldAck{Offset: queued.acknowledged, Messages: queued.messages, reply: r, queue: q}) {
		q.held.Add(-1)
		return false
	}
	return true
}

func (q *replyQueue) release(g *replyGroup) {
	q.bytes.Add(-int64(g.bytes))
	if g.bytes <= maxPooledReplies {
		clear(g.replies)
		*g = replyGroup{replies: g.replies[:0], text: g.text[:0]}
		groupPool.Put(g)
	}
}
