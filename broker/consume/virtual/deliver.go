package virtual

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
)

// message is a message from a source, in the form in which it was published.
type message struct {
	jsapi.Delivery
	subject, reply, header, body []byte
	received                     time.Time // set by clone
}

func (m *message) clone() *message {
	return &message{m.Delivery, bytes.Clone(m.subject), bytes.Clone(m.reply), bytes.Clone(m.header), bytes.Clone(m.body), time.Now()}
}

// convert undoes what replication and retries have changed in a message. The result points into m.
func (s *session) convert(src *source, m *wire.Msg, d jsapi.Delivery) message {
	msg := message{Delivery: d, subject: m.Subject, reply: m.Reply}
	msg.header, msg.body = published(geo.Offset(d.Stream), m.Header, m.Body)
	if src.part.Log != s.stream.Log && !s.servesFetches() { // a retried dead letter
		if subject := entry.Value(msg.header, group.SubjectHeader); server.IsValidPublishSubject(string(subject)) {
			msg.subject = subject
		}
	}
	if s.cfg.HeadersOnly {
		msg.header, msg.body = fmt.Appendf(openHeader(msg.header), "%s: %d\r\n\r\n", server.JSMsgSize, len(msg.body)), nil
	}
	return msg
}

// flush delivers buffered messages while clients are waiting.
func (s *session) flush() {
	for s.buffered > 0 && len(s.waiting) > 0 {
		src := s.oldest()
		if s.merges() {
			src = s.ephemeral.cursor.next(s)
		}
		if src == nil {
			return
		}
		s.buffered--
		if !s.deliver(src, src.queue[0]) {
			s.buffered++
			return
		}
		src.queue[0], src.queue = nil, src.queue[1:]
	}
}

// oldest returns the source with the oldest buffered message, or nil.
func (s *session) oldest() (oldest *source) {
	for _, src := range s.sources {
		if len(src.queue) > 0 && (oldest == nil || src.queue[0].Time < oldest.queue[0].Time) {
			oldest = src
		}
	}
	return oldest
}

// deliver sends a message to the next waiting client, or acknowledges it if that client's filter rejects it. It returns
// false if no client is left.
func (s *session) deliver(src *source, m *message) bool {
	for len(s.waiting) > 0 && !s.paused() {
		r := s.nextRequest(src)
		if !s.sender.HasInterest(r.inbox) {
			s.finish(r, "")
			continue
		}
		if r.fetch != nil && !r.fetch.accepts(m) {
			_ = s.conn.Publish(dedupe.UnprocessedAck(string(m.reply)), "", nil, nil) // otherwise it is redelivered, and filtered again
			return true
		}
		reply, stream, consumer := s.replySubject(src, m)
		size := len(m.subject) + len(reply) + len(m.header) + len(m.body)
		if r.limitsBytes() && size > r.bytes {
			s.finish(r, statusTooLarge)
			continue
		}
		r.to.Sending(len(m.body))
		s.transmit(r, src, m, reply, size)
		s.delivered++
		if s.merges() {
			s.ephemeral.cursor.delivered(src.part, geo.Offset(m.Stream))
		} else if s.group != nil && s.cfg.AckPolicy == server.AckNone {
			_ = s.conn.Publish(string(m.reply), "", nil, nil) // a group always needs acknowledgements; without this one it redelivers
		}
		if s.cfg.AckPolicy == server.AckAll {
			s.unacked.add(messageKey{src.part, m.Stream}, string(m.reply), s.maxUnacked())
		}
		s.last = sequences{consumer, stream}
		s.charge(r, size)
		return true
	}
	return false
}

// transmit sends a message of the given size to a client, or adds it to the client's pack.
func (s *session) transmit(r *request, src *source, m *message, reply []byte, size int) {
	limit := min(maxPackBytes, int(s.relay.maxPayload)/2) // the lengths in a pack take less than the other half
	packs := r.acceptsPacks && size <= limit && s.mayPack()
	if r.pack != nil && (!packs || len(r.pack.data)+size > limit) {
		s.sendPack(r)
	}
	if !packs {
		s.sender.Send(r.inbox, string(m.subject), string(reply), m.header, m.body)
		return
	}
	if r.pack == nil {
		r.pack = newPack()
		s.startPackTimer()
	}
	r.pack.add(src, m, reply)
}

// mayPack reports whether the session may hold deliveries back for a pack. If the client leaves meanwhile, they go to another
// one, possibly after later messages. That requires a group that is not ordered, and whose messages are not yet acknowledged.
func (s *session) mayPack() bool {
	return s.group != nil && !s.group.Ordered && s.cfg.AckPolicy == server.AckExplicit
}

func (s *session) startPackTimer() {
	if s.packTimer != nil {
		s.packTimer.Reset(packDelay)
		return
	}
	s.packTimer = time.AfterFunc(packDelay, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sendPacks()
	})
}

func (s *session) sendPacks() {
	for _, r := range s.waiting {
		s.sendPack(r)
	}
	if s.packTimer != nil {
		s.packTimer.Stop()
	}
}

// sendPack sends a request's pack, if it has one. If the client has left, the session buffers the messages instead.
func (s *session) sendPack(r *request) {
	if r.pack == nil {
		return
	}
	if s.sender.HasInterest(r.inbox) {
		s.sender.Send(r.inbox, "", group.PackReply(s.relay.peers.id), nil, r.pack.data)
	} else {
		s.buffered += r.pack.requeue()
	}
	r.pack.release()
	r.pack = nil
}

// replySubject returns the reply subject of a delivery, which is valid until the next call, and the stream and consumer sequences in it.
//
// If the consumer acknowledges messages, it is the backing consumer's with the backlog of all parts. Otherwise it names
// the virtual stream, and has sequences by which clients can detect a gap and resume.
func (s *session) replySubject(src *source, m *message) (reply []byte, stream, consumer uint64) {
	pending := uint64(s.buffered)
	for _, other := range s.sources {
		pending += other.backlog()
		if other.ready && other.backlog() == 0 && other != src {
			pending++
		}
	}
	b := s.scratch[:0]
	if s.merges() {
		stream, consumer = s.ephemeral.cursor.chosen, s.delivered+1
		b = append(append(append(append(b, "$JS.ACK."...), s.stream.Name...), '.'), s.name...)
		for _, n := range [...]uint64{1, stream, consumer, uint64(m.Time)} {
			b = strconv.AppendUint(append(b, '.'), n, 10)
		}
	} else {
		stream, consumer = m.Stream, m.Consumer
		b = append(b, m.reply[:bytes.LastIndexByte(m.reply, '.')]...)
	}
	s.scratch = strconv.AppendUint(append(b, '.'), pending, 10)
	return s.scratch, stream, consumer
}

// charge accounts for a delivery to r, the first waiting request, and moves on to the next request.
func (s *session) charge(r *request, size int) {
	if r.push != nil && r.push.RateLimit > 0 {
		r.throttle(size, time.Now())
	}
	switch {
	case r.push != nil && r.push.FlowControl:
		r.unconfirmed += max(size, flowMinSize)
		s.requestConfirmation(r)
	case r.push == nil:
		r.messages--
		r.bytes = max(r.bytes-size, 0)
	}
	switch {
	case r.messages == 0 && r.bytes > 0:
		s.finish(r, statusBatchCompleted)
	case r.messages == 0 || (r.limitsBytes() && r.bytes == 0):
		s.finish(r, "")
	case len(s.waiting) > 1:
		s.waiting = append(s.waiting[1:], r)
	}
}

// requestConfirmation sends a flow control request if one is due.
func (s *session) requestConfirmation(r *request) {
	if r.unconfirmed < flowWindow || r.flowSubject != "" {
		return
	}
	prefix := "$JS.FC." + s.stream.Name + "." + s.name + "."
	if s.flow == nil {
		s.flow, _ = s.conn.Subscribe(prefix+"*", s.confirm) // fails only if the session is about to be closed
	}
	r.flowSubject, r.flowBytes = prefix+rand.Text()[:8], r.unconfirmed
	s.sender.Send(r.inbox, "", r.flowSubject, statusHeader("100 FlowControl Request"), nil)
}

// confirm handles a client's reply to a flow control request.
func (s *session) confirm(m *wire.Msg) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.waiting, func(r *request) bool { return r.flowSubject == string(m.Subject) }); i >= 0 {
		r := s.waiting[i]
		r.unconfirmed, r.flowSubject = r.unconfirmed-r.flowBytes, ""
		s.requestConfirmation(r)
		s.advance()
	}
}

// returnSurplus returns the messages buffered before a deadline. An ephemeral consumer has no other session that could
// deliver them, so it keeps them.
func (s *session) returnSurplus(src *source, deadline time.Time) {
	if s.ephemeral != nil || len(src.queue) == 0 || src.queue[0].received.After(deadline) {
		return
	}
	b := returnBatch{stream: src.stream, consumer: src.consumer}
	for _, m := range src.queue {
		b.add(string(m.reply), m.Delivery)
	}
	s.buffered -= len(src.queue)
	src.queue = nil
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

// nextRequest moves the request that gets a source's next message to the front, and returns it. Requests take turns, but
// one that is short of memory is passed over for the request that has the reservation.
func (s *session) nextRequest(src *source) *request {
	first := s.waiting[0]
	if first.to.Receiver == nil {
		first.to = s.relay.memory.Destination(first.inbox)
	}
	owner := src.reserved.request
	if first == owner || !first.to.Constrained() {
		return first
	}
	if i := slices.Index(s.waiting, owner); i > 0 {
		copy(s.waiting[1:], s.waiting[:i])
		s.waiting[0] = owner
	}
	return s.waiting[0]
}
