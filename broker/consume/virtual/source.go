package virtual

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
)

// A pull request cannot be cancelled, so a session cannot leave one waiting at every part: it would receive more messages
// than its clients want. It sends probes instead, which allow one byte. A consumer answers a probe with "message too large"
// as soon as it has a message, and delivers nothing.

const (
	// The expiry of a waiting probe doubles from minWatch to maxWatch while a part is idle. It bounds the delay if a
	// failed broker loses the probe, and keeps the backing consumer active.
	minWatch, maxWatch = time.Second, 16 * time.Second
	// pullExpiry ends a pull whose messages another broker has taken, or that has reached MaxAckPending.
	pullExpiry = 20 * time.Millisecond
	// inspectDelay is how long an immediate probe may stay unanswered before the consumer's state is queried.
	inspectDelay = 250 * time.Millisecond
	// replyTimeout is how late a reply may be before the request counts as lost.
	replyTimeout  = time.Second
	retryInterval = 100 * time.Millisecond
	// maxBatch and maxBatchBytes bound one pull.
	maxBatch, maxBatchBytes = 1000, 512 << 10
	snapshotBatch           = 16
)

// source is the backing consumer on one part. It is guarded by the mutex of its session.
type source struct {
	part             geo.CommitLog
	stream, consumer string
	inbox            string   // prefix of the reply subjects
	backlogInbox     string   // see inboxFor; empty until it is needed
	subscriptions    []func() // each ends one subscription

	ready    bool   // the consumer probably has a message
	oversize bool   // its next message probably exceeds batchBytes
	pending  uint64 // its backlog at the last delivery
	received uint64 // consumer sequence of the last delivery
	queue    []*message
	// counted is its backlog at countedAt, and 0 after its first delivery.
	counted   uint64
	countedAt time.Time
	// returning is the number of batches that are being returned. Newer messages would overtake them.
	returning int
	// obsolete is set if the source is closed as soon as it has no messages in flight.
	obsolete bool
	// snapshot is the number of initial deliveries of last_per_subject. JetStream drops such a message if it exceeds
	// a request's byte limit, so there must be no probe and no limit until all have arrived.
	snapshot uint64

	// batchBytes is the limit of the last pull.
	batchBytes int
	reserved   reservation

	// watch is a probe that waits, check a probe that returns at once, and pull a request for messages.
	watch, check, pull call
	watchFor           time.Duration
	// emptyAt is when the last request was sent that found no message, and usedAt when any was.
	emptyAt, usedAt, retryAt time.Time
}

func (src *source) inSnapshot() bool { return src.received < src.snapshot }

// busy reports whether the source cannot be sent a pull or a probe now.
func (src *source) busy(now time.Time) bool {
	return src.pull.active() || src.returning > 0 || src.obsolete || now.Before(src.retryAt)
}

// call is a request to a source. The zero value means that none is in flight.
type call struct {
	id             uint64
	sent, deadline time.Time
	// messages and bytes are what the consumer may still deliver; bytes is 0 without a limit.
	messages, bytes int
	// received is set by the first message. clientLimit is set if bytes is the clients' limit.
	received, clientLimit bool
	// inspectAt is when to find out why a check is unanswered, and zero while that query runs. blocked is its result.
	inspectAt time.Time
	blocked   bool
}

func (c *call) active() bool { return c.id != 0 }

func (c *call) needsInspection(now time.Time) bool {
	return !c.inspectAt.IsZero() && !now.Before(c.inspectAt)
}

// send starts a call. If the connection has failed, the session is about to be closed.
func (s *session) send(src *source, c *call, request server.JSApiConsumerGetNextRequest, timeout time.Duration, now time.Time) {
	s.lastID++
	*c = call{id: s.lastID, sent: now, deadline: now.Add(timeout), messages: request.Batch, bytes: request.MaxBytes}
	src.usedAt = now
	body, _ := json.Marshal(request) // numbers only
	subject := jsapi.Prefix + jsapi.NextEndpoint + src.stream + "." + src.consumer
	inbox := s.inboxFor(src, &request)
	reply := inbox + strconv.FormatUint(c.id, 10)
	inProcess := s.relay.api.Standalone || inbox == src.backlogInbox
	if inProcess && !s.relay.broker.Holds(src.stream, src.consumer) {
		s.sender.Send(subject, "", reply, nil, body) // in process, and past the mapping to gate.HeldPulls
	} else {
		_ = s.conn.Publish(subject, reply, nil, body)
	}
}

// minBacklog is the backlog from which a group's pulls in a cluster are sent and answered in process.
const minBacklog = 32

// inboxFor returns the prefix of a request's reply subject. A backlog bypasses the connection, at the price that its pull times
// out if the part has no leader.
func (s *session) inboxFor(src *source, request *server.JSApiConsumerGetNextRequest) string {
	if s.relay.api.Standalone || s.group == nil || request.MaxBytes == 1 || src.pending < minBacklog {
		return src.inbox
	}
	if src.backlogInbox == "" {
		inbox := jsapi.NewInbox() + "."
		unsubscribe, err := s.relay.subscribeInProcess(inbox+"*", func(m *wire.Msg) { s.receive(src, m) })
		if err != nil {
			return src.inbox
		}
		src.backlogInbox = inbox
		src.subscriptions = append(src.subscriptions, unsubscribe)
	}
	return src.backlogInbox
}

func (s *session) sendWatch(src *source, now time.Time) {
	src.watchFor = min(max(2*src.watchFor, minWatch), maxWatch)
	s.send(src, &src.watch, server.JSApiConsumerGetNextRequest{Batch: 1, MaxBytes: 1, Expires: src.watchFor}, src.watchFor+replyTimeout, now)
}

func (s *session) sendCheck(src *source, now time.Time) {
	s.send(src, &src.check, server.JSApiConsumerGetNextRequest{Batch: 1, MaxBytes: 1, NoWait: true}, maxWatch, now)
	src.check.inspectAt = now.Add(inspectDelay)
}

// inspect finds out why a source has not answered its check. A blocked consumer answers only when it can deliver again,
// so requests do not wait for it. One that is merely slow may have messages.
func (s *session) inspect(src *source) {
	id := src.check.id
	src.check.inspectAt = time.Time{}
	go func() {
		blocked := s.relay.reader.isBlocked(src.stream, src.consumer)
		s.mu.Lock()
		defer s.mu.Unlock()
		if src.check.id != id {
			return
		}
		src.check.blocked = blocked
		if !blocked {
			src.check.inspectAt = time.Now().Add(inspectDelay)
		}
		s.advance()
	}()
}

// sendPull requests messages. clientBytes is what the clients accept in total, or 0.
func (s *session) sendPull(src *source, messages, clientBytes int, now time.Time) {
	request := server.JSApiConsumerGetNextRequest{Batch: min(messages, maxBatch), MaxBytes: src.batchBytes, NoWait: true, Expires: pullExpiry}
	clientLimit := clientBytes > 0 && (clientBytes <= src.batchBytes || src.oversize)
	if src.oversize {
		request.Batch, request.MaxBytes = 1, 0
	}
	if clientLimit {
		request.MaxBytes = clientBytes
	}
	if src.inSnapshot() {
		request.Batch, request.MaxBytes = min(request.Batch, snapshotBatch), 0
	}
	if s.merges() {
		request.Expires = 0 // nothing blocks a consumer without acknowledgements
	}
	s.send(src, &src.pull, request, pullExpiry+replyTimeout, now)
	src.pull.clientLimit = clientLimit
}

// receive handles a message or a status from a source. It must not block.
func (s *session) receive(src *source, m *wire.Msg) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	d, ok := jsapi.ParseDelivery(m.Reply)
	if !ok {
		s.receiveStatus(src, m)
		s.advance()
		return
	}
	if s.merges() && d.Consumer != src.received+1 { // a message was lost between two brokers, and will not be redelivered
		s.abort()
		return
	}
	src.received = d.Consumer
	src.pending = d.Pending
	src.watchFor = 0
	src.counted = 0
	pulled := src.countDelivery(len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Body))
	msg := s.convert(src, m, d)
	waiting := len(s.waiting)
	if s.merges() || s.buffered > 0 || !s.deliver(src, &msg) {
		src.queue = append(src.queue, msg.clone())
		s.buffered++
	}
	if pulled || len(s.waiting) != waiting {
		s.advance()
	}
}

// countDelivery charges a message to the pull in flight, and reports whether none is in flight any more.
func (src *source) countDelivery(size int) (done bool) {
	c := &src.pull
	c.messages--
	if c.active() && c.messages > 0 && c.bytes != size {
		c.bytes = max(c.bytes-size, 0)
		c.received = true
		return false
	}
	*c = call{}
	src.ready = src.pending > 0
	src.oversize = size > src.batchBytes
	return true
}

func (s *session) receiveStatus(src *source, m *wire.Msg) {
	code, description := m.Status()
	// In a cluster, this status overtakes the last messages of its pull, which wait for their quorum. They end the pull.
	if code == 409 && description == "Batch Completed" {
		return
	}
	id, _ := jsapi.Decimal(m.Subject[bytes.LastIndexByte(m.Subject, '.')+1:])
	var ended call
	isPull, isWatch := id == src.pull.id, id == src.watch.id
	for _, c := range []*call{&src.watch, &src.check, &src.pull} {
		if c.active() && c.id == id {
			ended, *c = *c, call{}
		}
	}
	switch {
	case !ended.active(): // the call was complete, or had timed out
	case code == 409 && strings.HasSuffix(description, "Exceeds MaxBytes"):
		src.ready = true
		if isPull {
			src.oversize = !ended.received && !ended.clientLimit
		}
		if isPull && src.oversize { // it has delivered nothing, so it keeps its turn
			s.turn = max(slices.Index(s.sources, src), 0)
		}
		if ended.clientLimit && len(s.waiting) > 0 && s.waiting[0].arrived.Before(ended.sent) {
			s.finish(s.waiting[0], statusTooLarge)
		}
	case code == 408 && isWatch:
	case code == 408 && isPull:
		src.ready = false
	case code == 404 || code == 408:
		src.ready = false
		src.pending = 0
		src.snapshot = 0
		src.emptyAt = ended.sent
	default: // no consumer, a new leader, or too many waiting requests
		s.fail(src, time.Now())
	}
}

// fail schedules a retry, and a check whether the consumer still exists.
func (s *session) fail(src *source, now time.Time) {
	src.ready = src.inSnapshot()
	src.watchFor = 0
	src.emptyAt = now
	src.retryAt = now.Add(retryInterval)
	s.suspect = true
}

// probeAgain repeats the probes that the previous leader of a group's part has lost.
func (s *session) probeAgain(stream string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range s.sources {
		if src.stream == stream && s.group != nil {
			src.watch = call{}
			src.check = call{}
			src.retryAt = time.Time{}
			s.advance()
		}
	}
}

// expireCalls abandons the calls that have not been answered.
func (s *session) expireCalls(src *source, now time.Time) {
	for _, c := range []*call{&src.watch, &src.pull} {
		if c.active() && now.After(c.deadline) {
			*c = call{}
			s.fail(src, now)
		}
	}
	if now.After(src.check.deadline) {
		src.check = call{}
	}
}

// emptySince reports whether the source had nothing to deliver at some moment after t.
func (src *source) emptySince(t time.Time) bool {
	if src.ready || src.pull.active() || len(src.queue) > 0 || src.returning > 0 {
		return false
	}
	return !src.emptyAt.Before(t) || src.check.blocked
}

// observeAcks subscribes to the acknowledgements of a backing consumer.
func (s *session) observeAcks(src *source) (unsubscribe func(), err error) {
	return s.relay.subscribe(s.conn, "$JS.ACK."+src.stream+"."+src.consumer+".>", func(m *wire.Msg) {
		d, ok := jsapi.ParseDelivery(m.Subject)
		if !ok || bytes.HasPrefix(m.Body, server.AckNak) || bytes.Equal(m.Body, server.AckProgress) {
			return
		}
		s.mu.Lock()
		covered := s.unacked.acknowledge(messageKey{src.part, d.Stream})
		s.mu.Unlock()
		if len(covered) == 0 {
			return
		}
		go func() { // the connection may block, and these acknowledgements also reach this handler
			for _, reply := range covered {
				_ = s.conn.Publish(reply, "", nil, nil) // otherwise the message is redelivered
			}
		}()
	})
}

// With a memory budget, a session reserves the bytes of each pull at the connection of one request. The messages of a
// client that has no room therefore stay in the log, and their ack wait does not start.

// reservation is the memory for the pull of a source. The zero value means that there is none.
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

// tryPull is like sendPull, but returns false if there is no memory.
func (s *session) tryPull(src *source, messages, clientBytes int, now time.Time) bool {
	messages = s.reserve(src, messages, now)
	if messages > 0 {
		s.sendPull(src, messages, clientBytes, now)
	}
	return messages > 0
}

// reserve sets src.batchBytes, and returns how many of the wanted messages may be pulled. If that is 0, the session is
// resumed later.
func (s *session) reserve(src *source, messages int, now time.Time) int {
	memory := s.relay.memory
	src.batchBytes = maxBatchBytes
	if memory == nil {
		return messages
	}
	src.releaseMemory() // the previous pull may have just timed out
	if s.merges() {     // it keeps a batch of each source until the client asks for it
		src.batchBytes = memory.ReadAhead(s.relay.sessions.countEphemerals()*len(s.sources), maxBatchBytes)
	}
	for _, r := range s.waiting {
		if r.demand(now) == 0 {
			continue
		}
		if r.to.Receiver == nil || r.push != nil { // the subscribers of a push consumer change
			r.to = memory.Destination(r.inbox)
		}
		to := r.to
		batchBytes := min(src.batchBytes, to.Window())
		bytes := batchBytes
		if src.oversize || s.ephemeral != nil { // a JetStream consumer loads a message before it compares the size
			bytes = int(s.relay.maxPayload)
		}
		if !to.Reserve(bytes, s) {
			continue
		}
		src.batchBytes = batchBytes
		src.reserved = reservation{r, func() { to.Release(bytes) }}
		if slices.ContainsFunc(s.waiting, func(other *request) bool { return other.to.Constrained() }) {
			return min(messages, r.demand(now))
		}
		return messages
	}
	return 0
}

func (src *source) releaseMemory() {
	if src.reserved.release != nil {
		src.reserved.release()
	}
	src.reserved = reservation{}
}
