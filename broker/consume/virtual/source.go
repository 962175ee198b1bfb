package virtual

import (
	"bytes"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
)

const (
	// The time after which a watch is renewed doubles from minWatch to maxWatch while a part is idle. It bounds the delay if a
	// failed broker has lost the watch, and keeps the cursor active.
	minWatch, maxWatch = time.Second, 16 * time.Second
	retryInterval      = 100 * time.Millisecond
	// maxBatch and maxBatchBytes bound one call.
	maxBatch, maxBatchBytes = 1000, 512 << 10
)

// feed is a cursors.Feed.
type feed interface {
	Fetch(cursors.Fetch) error
	Cancel()
	Close()
}

// source is the cursor on one part, as a session sees it. It is guarded by the mutex of that session.
type source struct {
	part     geo.CommitLog
	consumer string
	feed     feed
	stopAcks func() // nil unless the session observes the acknowledgements
	closed   bool

	// ready is set if the cursor probably has a message. nextSize is its size if it has exceeded a call's limit.
	ready    bool
	nextSize int
	// pending and open are the cursor's undelivered and unacknowledged messages at its last reply.
	pending uint64
	open    int
	// received is the last delivery. With latest, it is what a lost cursor is restored from.
	received cursors.Position
	latest   geo.Offset
	queue    queue
	// counted is its backlog at countedAt, and 0 after its first delivery.
	counted   uint64
	countedAt time.Time
	// returning is the number of batches that are being returned. Newer messages would overtake them.
	returning int
	// obsolete is set if the source is closed as soon as it has no messages in flight.
	obsolete bool
	reserved reservation

	// call is the last request. If its reply has said that there are no messages, the cursor watches for one until renewAt.
	call     call
	renewAt  time.Time
	watchFor time.Duration
	// checkedAt is when the last request was sent that has been answered, or has failed.
	checkedAt, retryAt time.Time
}

// call is a request to a source.
type call struct {
	id   uint64
	sent time.Time
	// active is set until the reply arrives. messages is the limit of an active call.
	active   bool
	messages int
	// noticed is set if the cursor's notice has overtaken its reply.
	noticed bool
}

// busy reports whether the source cannot be sent a request now.
func (src *source) busy(now time.Time) bool {
	return src.call.active || src.returning > 0 || src.obsolete || now.Before(src.retryAt)
}

func (src *source) endCall() {
	src.call.active = false
	src.call.messages = 0
}

// forgetCall is for a request that the cursor no longer has. A reply to it can still bring messages, but begins no watch.
func (src *source) forgetCall() {
	src.call = call{id: src.call.id + 1}
	src.renewAt = time.Time{}
}

// emptySince reports whether the source had nothing to deliver at some moment after t.
func (src *source) emptySince(t time.Time) bool {
	return !src.ready && src.queue.len() == 0 && src.returning == 0 && !src.checkedAt.Before(t)
}

// send starts a call. Without messages, it only asks whether there are any.
func (s *session) send(src *source, messages, bytes int, now time.Time) {
	src.call = call{id: src.call.id + 1, sent: now, active: true, messages: min(messages, maxBatch)}
	src.renewAt = time.Time{}
	request := cursors.Fetch{ID: src.call.id, Messages: src.call.messages, Bytes: bytes, HeadersOnly: s.cfg.HeadersOnly}
	if s.merges() {
		request.From = new(src.received)
	}
	if src.feed.Fetch(request) != nil {
		s.fail(src, now)
	}
}

// receive handles a batch from a source. It does not block.
func (s *session) receive(src *source, b *cursors.Batch) {
	defer b.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	// After a change of leader, both may answer one call.
	current := b.ID == src.call.id && (src.call.active || len(b.Data) == 0)
	if current && !src.closed {
		s.noteReply(src, b, now)
	}
	if current || !s.merges() { // otherwise the cursor has been asked to send these messages again
		s.buffer(src, b, now)
	}
	if !src.closed {
		s.flush()
	}
	src.queue.detach()
	if src.closed {
		s.returnSurplus(src, now)
		return
	}
	if current && b.NextSize > 0 && !s.merges() {
		s.refuseOversize(src, b)
	}
	s.advance()
}

// noteReply updates a source from the reply to its last call, or from the notice that follows that.
func (s *session) noteReply(src *source, b *cursors.Batch, now time.Time) {
	if b.Missing {
		s.fail(src, now)
		return
	}
	if !src.call.noticed {
		src.pending = b.Backlog
		src.open = b.Open
	}
	if b.Notice {
		src.call.noticed = true
		src.ready = true
		return
	}
	src.endCall()
	src.checkedAt = src.call.sent
	src.ready = b.More || src.call.noticed
	src.nextSize = b.NextSize
	src.watchFor = min(max(2*src.watchFor, minWatch), maxWatch)
	if len(b.Data) > 0 {
		src.watchFor = minWatch
	}
	if !src.ready {
		src.renewAt = now.Add(src.watchFor)
	}
}

// buffer adds the messages of a batch to the source's queue. They point into the batch.
func (s *session) buffer(src *source, b *cursors.Batch, now time.Time) {
	for m := range b.Messages() {
		src.received = cursors.Position{Offset: geo.Offset(m.Stream), Sequence: m.Consumer}
		src.counted = 0
		s.restoreSubject(src, &m)
		src.queue.push(message{Message: m, received: now, borrowed: true})
	}
}

// refuseOversize handles a message that has not fitted into a batch.
func (s *session) refuseOversize(src *source, b *cursors.Batch) {
	if len(b.Data) == 0 { // the source has delivered nothing, so it keeps its turn
		s.turn = slices.Index(s.sources, src)
	}
	if len(s.waiting) > 0 && !s.waiting[0].Fits(b.NextSize) {
		s.finish(s.waiting[0], demand.TooLarge)
	}
}

// fail schedules a retry, and a check whether the consumer still exists.
func (s *session) fail(src *source, now time.Time) {
	src.endCall()
	src.ready = false
	src.renewAt = time.Time{}
	src.watchFor = 0
	src.checkedAt = now
	src.retryAt = now.Add(retryInterval)
	s.suspect = true
}

// leaderChanged repeats the requests that the previous leader of a part has lost.
func (s *session) leaderChanged(part geo.CommitLog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if src := s.sourceOf(part); src != nil {
		src.forgetCall()
		src.retryAt = time.Time{}
		s.advance()
	}
}

// observeAcks subscribes to the acknowledgements of a source.
func (s *session) observeAcks(src *source) (unsubscribe func(), err error) {
	return s.relay.subscribe(s.conn, "$JS.ACK."+src.part.Stream()+"."+src.consumer+".>", func(m *wire.Msg) {
		d, ok := jsapi.ParseDelivery(m.Subject)
		if !ok || bytes.HasPrefix(m.Body, server.AckNak) || bytes.Equal(m.Body, server.AckProgress) {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, reply := range s.unacked.acknowledge(messageKey{src.part, d.Stream}) {
			s.acknowledge(reply)
		}
	})
}

// acknowledge completes a delivery on behalf of a client. If that is lost, the message is redelivered.
func (s *session) acknowledge(reply string) { s.sender.Send(reply, "", "", nil, nil) }

// With a memory budget, a session reserves the bytes of each call at the connection of one request. The messages of a
// client that has no room therefore stay in the log, and their ack wait does not start.

// reservation is the memory for the call of a source. The zero value means that there is none.
type reservation struct {
	request *request
	release func()
}

// Resume implements membudget.Waiter.
func (s *session) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
}

// fetchFrom requests messages. clientBytes is what the clients accept in total, or 0. It returns false if there is no memory.
func (s *session) fetchFrom(src *source, messages, clientBytes int, now time.Time) bool {
	messages, bytes := s.reserve(src, messages, now)
	if clientBytes > 0 {
		bytes = min(bytes, clientBytes)
	}
	if messages > 0 {
		s.send(src, messages, bytes, now)
	}
	return messages > 0
}

// reserve returns how many of the wanted messages may be fetched, and how many bytes. Without memory, it returns no messages, and the
// session is resumed later.
func (s *session) reserve(src *source, wanted int, now time.Time) (messages, bytes int) {
	memory := s.relay.memory
	limit := maxBatchBytes
	if memory == nil {
		return wanted, max(limit, src.nextSize)
	}
	if s.merges() { // it keeps a batch of each source until the client asks for it
		limit = memory.ReadAhead(s.relay.sessions.countEphemerals()*len(s.sources), limit)
	}
	for _, r := range s.waiting {
		if s.wanted(r, now) == 0 {
			continue
		}
		if r.To.Receiver == nil || r.Push != nil { // the subscribers of a push consumer change
			r.To = memory.Destination(r.Inbox)
		}
		to := r.To
		bytes := max(min(limit, to.Window()), src.nextSize)
		if !to.Reserve(bytes, s) {
			continue
		}
		src.reserved = reservation{r, func() { to.Release(bytes) }}
		if slices.ContainsFunc(s.waiting, func(other *request) bool { return other.To.Constrained() }) {
			return min(wanted, s.wanted(r, now)), bytes
		}
		return wanted, bytes
	}
	return 0, 0
}

func (src *source) releaseMemory() {
	if src.reserved.release != nil {
		src.reserved.release()
	}
	src.reserved = reservation{}
}
