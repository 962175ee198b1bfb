package virtual

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/wire"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
)

// restoreSubject gives a retried dead letter the subject with which it was published.
func (s *session) restoreSubject(src *source, m *cursors.Message) {
	if src.part.Log == s.stream.Log || s.servesFetches() {
		return
	}
	if subject := entry.Value(m.Header, group.SubjectHeader); server.IsValidPublishSubject(string(subject)) {
		m.Subject = subject
	}
}

// flush delivers buffered messages while clients are waiting.
func (s *session) flush() {
	now := time.Now()
	for len(s.waiting) > 0 && !s.paused() {
		src := s.oldest()
		if src != nil && s.merges() {
			src = s.ephemeral.cursor.next(s)
		}
		if src == nil {
			return
		}
		r := s.nextRequest(src, now)
		if r == nil {
			return
		}
		s.offer(r, src, now)
	}
}

// oldest returns the source with the oldest buffered message, or nil.
func (s *session) oldest() (oldest *source) {
	for _, src := range s.sources {
		if src.queue.len() > 0 && (oldest == nil || src.queue.first().Time < oldest.queue.first().Time) {
			oldest = src
		}
	}
	return oldest
}

// offer sends the first message of a source to a client, or acknowledges it if that client's filter rejects it. If the client cannot
// take it, its request ends.
func (s *session) offer(r *request, src *source, now time.Time) {
	m := src.queue.first()
	if r.subscribedAt != now && !s.sender.HasInterest(r.Inbox) {
		s.finish(r, "")
		return
	}
	r.subscribedAt = now
	if r.fetch != nil && !r.fetch.accepts(m) {
		s.acknowledge(dedupe.UnprocessedAck(string(src.queue.pop().Reply)))
		return
	}
	reply, sequences := s.replySubject(src, m)
	size := len(m.Subject) + len(reply) + len(m.Header) + len(m.Body)
	if !r.Fits(size) {
		s.finish(r, demand.TooLarge)
		return
	}
	if s.priority.Pin(&s.cfg, &r.Request, now) {
		s.advise(s.priority.Pinned())
	}

	m = new(src.queue.pop())
	r.To.Sending(len(m.Body))
	s.transmit(r, src, m, reply, size)
	s.delivered++
	s.last = sequences
	switch {
	case s.merges():
		s.ephemeral.cursor.delivered(src.part, geo.Offset(m.Stream))
	case s.group != nil && s.cfg.AckPolicy == server.AckNone: // a group always needs acknowledgements
		s.acknowledge(string(m.Reply))
	case s.cfg.AckPolicy == server.AckAll:
		s.unacked.add(messageKey{src.part, m.Stream}, string(m.Reply), s.maxUnacked())
	}
	s.charge(r, size, now)
}

// transmit sends a message of the given size to a client, or adds it to the client's pack.
func (s *session) transmit(r *request, src *source, m *message, reply []byte, size int) {
	limit := min(maxPackBytes, int(s.relay.maxPayload)/2) // the lengths in a pack take less than the other half
	packs := r.AcceptsPacks && size <= limit && s.mayPack()
	if r.pack != nil && (!packs || len(r.pack.data)+size > limit) {
		s.sendPack(r)
	}
	if !packs {
		s.sender.Send(r.Inbox, string(m.Subject), string(reply), s.priority.Mark(m.Header), m.Body)
		return
	}
	if r.pack == nil {
		r.pack = newPack()
	}
	r.pack.add(src, m, reply)
}

// mayPack reports whether the session may hold deliveries back for a pack. If the client leaves meanwhile, they go to another
// one, possibly after later messages. That requires a group that is not ordered, and whose messages are not yet acknowledged.
func (s *session) mayPack() bool {
	return s.group != nil && !s.group.Ordered && s.cfg.AckPolicy == server.AckExplicit && !s.hasPriority()
}

func (s *session) sendPacks() {
	for _, r := range s.waiting {
		s.sendPack(r)
	}
}

// sendPack sends a request's pack, if it has one. If the client has left, the session buffers the messages instead.
func (s *session) sendPack(r *request) {
	if r.pack == nil {
		return
	}
	if s.sender.HasInterest(r.Inbox) {
		s.sender.Send(r.Inbox, "", group.PackReply(s.relay.peers.id), nil, r.pack.data)
	} else {
		r.pack.requeue()
		r.subscribedAt = time.Time{}
	}
	r.pack.release()
	r.pack = nil
}

// replySubject returns the reply subject of a source's first message, which is valid until the next call, and the sequences in it.
//
// If the consumer acknowledges messages, it is the cursor's with the backlog of all parts. Otherwise it names
// the virtual stream, and has sequences by which clients can detect a gap and resume.
func (s *session) replySubject(src *source, m *message) ([]byte, sequences) {
	pending := s.backlog()
	if m.Count == 1 {
		pending--
	}
	for _, other := range s.sources {
		if other != src && other.ready && other.backlog() == 0 {
			pending++
		}
	}
	b := s.scratch[:0]
	numbers := sequences{m.Consumer, m.Stream}
	if s.merges() {
		numbers = sequences{s.delivered + 1, s.ephemeral.cursor.chosen}
		b = append(append(append(append(b, "$JS.ACK."...), s.stream.Name...), '.'), s.name...)
		for _, n := range [...]uint64{1, numbers.stream, numbers.consumer, uint64(m.Time)} {
			b = strconv.AppendUint(append(b, '.'), n, 10)
		}
	} else {
		b = append(b, m.Reply[:bytes.LastIndexByte(m.Reply, '.')]...)
	}
	s.scratch = strconv.AppendUint(append(b, '.'), pending, 10)
	return s.scratch, numbers
}

// charge accounts for a delivery to a request, and moves on to the next request.
func (s *session) charge(r *request, size int, now time.Time) {
	status, complete := r.Charge(size, now)
	s.requestConfirmation(r)
	if complete {
		s.finish(r, status)
	} else if len(s.waiting) > 1 {
		s.requeue(r)
	}
}

// requestConfirmation sends a flow control request if one is due.
func (s *session) requestConfirmation(r *request) {
	if !r.ConfirmationDue() {
		return
	}
	if s.flow == nil {
		s.flow, _ = s.conn.Subscribe(demand.FlowPrefix(s.stream.Name, s.name)+"*", s.confirm) // fails only if the session is about to be closed
	}
	s.sender.Send(r.Inbox, "", r.AwaitConfirmation(s.stream.Name, s.name), demand.Header(demand.FlowControl), nil)
}

// confirm handles a client's reply to a flow control request.
func (s *session) confirm(m *wire.Msg) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.waiting {
		if r.Confirm(string(m.Subject)) {
			s.requestConfirmation(r)
		}
	}
	s.advance()
}

// returnSurplus returns the messages buffered before a deadline. An ephemeral consumer has no other session that could
// deliver them, so it keeps them.
func (s *session) returnSurplus(src *source, deadline time.Time) {
	if s.ephemeral != nil || src.queue.len() == 0 || src.queue.first().received.After(deadline) {
		return
	}
	b := returnBatch{part: src.part, consumer: src.consumer}
	for src.queue.len() > 0 {
		m := src.queue.pop()
		b.add(string(m.Reply), m.Delivery)
	}
	src.returning++
	go func() {
		s.relay.returner.returnDeliveries(b)
		s.mu.Lock()
		defer s.mu.Unlock()
		src.returning--
		src.ready = true
		s.advance()
	}()
}

// nextRequest returns the request that gets a source's next message, or nil. Requests take turns, but one that is short of memory
// is passed over for the request that has the reservation.
func (s *session) nextRequest(src *source, now time.Time) *request {
	allowed := func(r *request) bool { return !s.hasPriority() || s.wanted(r, now) > 0 }
	at := slices.IndexFunc(s.waiting, allowed)
	if at < 0 {
		return nil
	}
	first := s.waiting[at]
	if first.To.Receiver == nil {
		first.To = s.relay.memory.Destination(first.Inbox)
	}
	owner := src.reserved.request
	if first != owner && first.To.Constrained() && slices.Contains(s.waiting, owner) && allowed(owner) {
		return owner
	}
	return first
}
