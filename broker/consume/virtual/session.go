package virtual

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/wire"
	"geomq/geo/group"
)

// session relays the messages of one consumer to the clients at this broker. The session of a durable consumer exists
// while clients are waiting; that of an ephemeral consumer is the consumer.
//
// Methods that do not lock mu require it.
type session struct {
	relay     *relay
	conn      *wire.Conn
	stream    Stream
	name      string
	ephemeral *ephemeral // nil for other consumers

	mu     sync.Mutex
	sender Sender
	closed bool
	// resolved is set once the consumer is known. Then either forward is set, or cfg and the sources are valid.
	resolved bool
	forward  func(*request)
	cfg      server.ConsumerConfig
	group    *group.Definition // nil for other consumers
	// pausedUntil is the end of the consumer's last pause, or zero.
	pausedUntil time.Time
	// fetchInbox is set if the requests are filtered fetches. It is the last one's inbox, which identifies the team.
	fetchInbox string
	// suspect is set if a source has failed. refreshAt is when the next refresh may start; one runs at a time.
	suspect, refreshing     bool
	refreshAt, failingSince time.Time

	sources []*source
	waiting []*request
	// cancelled is set from a cancellation until the next request.
	cancelled bool
	// uncounted is the number of sources whose backlog is being counted for the first time. Nothing is pulled meanwhile.
	uncounted int
	flow      *wire.Sub
	unacked   unackedLog // used with the ack policy all
	priority  demand.Priority

	delivered             uint64
	last                  sequences // sequences of the last delivery
	turn                  int       // index of the source that is asked first
	lastActive, announced time.Time
	tickedAt              time.Time
	renewed               time.Time // when renewMembers last ran
	timer                 *time.Timer
	scratch               []byte
}

// merges reports whether the session orders messages by time. That requires reading ahead, which is only
// possible without acknowledgements.
func (s *session) merges() bool { return s.ephemeral != nil && s.ephemeral.cursor != nil }

// pull adds a pull request. It returns false if the session is closed.
func (s *session) pull(inbox string, body []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	r := parsePull(inbox, body, time.Now())
	if r.cancels() {
		s.cancel(r)
	} else {
		s.add(r)
	}
	return true
}

// cancel ends the requests that r cancels, as if they had expired, so that the client pulls again. Those with r's inbox
// receive one status together, after all other messages. A gateway waits for that status before it moves the client.
func (s *session) cancel(r *request) {
	var messages, bytes int
	for _, earlier := range slices.Clone(s.waiting) {
		switch {
		case earlier.Inbox == r.Inbox:
			messages += earlier.Messages
			bytes += earlier.Bytes
			s.finish(earlier, "")
		case r.cancelsInboxOf(earlier):
			s.finish(earlier, demand.Timeout)
		}
	}
	status := demand.WithRemainder(demand.Timeout, messages, bytes)
	g := s.group
	if !s.resolved && s.ephemeral == nil { // the client has not pulled recently
		g = groupOf(s.relay.catalog, &s.stream, s.name)
	}
	if g != nil && s.forward == nil { // no other consumer continues at another broker
		policy := configOf(&s.stream, g).AckPolicy
		status += fmt.Sprintf("\r\n%s: true\r\n%s: %s", group.CancelledHeader, group.AckPolicyHeader, policy)
	}
	s.sender.Send(r.Inbox, "", "", demand.Header(status), nil)
	s.cancelled = true
	s.advance()
}

// push starts delivery to a subscriber of a push consumer, unless it is running.
func (s *session) push(cfg *server.ConsumerConfig, client *group.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pushLocked(cfg, client)
}

func (s *session) pushLocked(cfg *server.ConsumerConfig, client *group.Client) {
	for _, r := range s.waiting {
		if r.Push != nil && r.Inbox == cfg.DeliverSubject {
			return
		}
	}
	if !s.closed {
		s.add(newPush(cfg, client, time.Now()))
	}
}

func (s *session) add(r *request) {
	atConsumerLimit := s.cfg.MaxWaiting > 0 && len(s.waiting) >= s.cfg.MaxWaiting
	if atConsumerLimit || s.relay.waiting.Load() >= maxWaiting {
		s.dropAbandoned()
	}
	s.waiting = append(s.waiting, r)
	s.lastActive = r.Arrived
	s.cancelled = false
	total := s.relay.waiting.Add(1)
	overConsumerLimit := s.cfg.MaxWaiting > 0 && len(s.waiting) > s.cfg.MaxWaiting
	if r.Push == nil && overConsumerLimit {
		s.finish(r, r.Excess(s.backlog()))
		return
	}
	if r.Push == nil && total > maxWaiting {
		s.finish(r, demand.MaxWaiting)
		return
	}
	if s.forward != nil && s.hasGroup() { // the group may have replaced the consumer since the last lookup
		s.resolved, s.forward = false, nil
	}
	if s.resolved {
		s.admit(r)
	} else {
		s.refresh(r.Arrived)
	}
	s.advance()
}

// admit forwards or refuses a waiting request, if the consumer requires it.
func (s *session) admit(r *request) {
	switch {
	case r.fetch != nil: // startFetch has checked it
		s.noteMember(r)
	case r.Push != nil && s.group == nil && s.ephemeral == nil: // a native consumer of the same name takes precedence
		s.finish(r, "")
	case s.forward != nil:
		s.finish(r, "")
		s.forward(r)
	case s.group != nil && !s.relay.mayPull(r.Inbox, s.group, s.stream.Log):
		s.finish(r, demand.NoResponders)
	case r.Push != nil:
		s.noteMember(r)
	case s.refusesPulls():
		s.finish(r, demand.PushBased)
	case s.prioritizesElsewhere():
		s.noteMember(r)
		s.finish(r, "")
		s.forwardTo(pullSubject(brokerID(s.relay.catalog.Leader()), s.stream.Name, s.name))(r)
	default:
		s.admitPull(r)
	}
}

// admitPull refuses a pull request, or moves it to its place among the waiting ones.
func (s *session) admitPull(r *request) {
	status := r.Refusal(&s.cfg)
	if status == "" {
		status = s.priority.Admit(&s.cfg, &r.Request)
	}
	if status != "" {
		s.finish(r, status)
		return
	}
	s.noteMember(r)
	if s.hasPriority() {
		s.requeue(r)
	}
}

// requeue moves a waiting request behind the others of its priority.
func (s *session) requeue(r *request) {
	at := slices.Index(s.waiting, r)
	s.waiting = demand.Enqueue(slices.Delete(s.waiting, at, at+1), r)
}

// noteMember records the sender of a request as a member of the session's group, if it has one.
func (s *session) noteMember(r *request) {
	if s.group != nil {
		s.relay.members.note(s.group.Name, s.sender.Connections(r.Inbox), time.Now())
	}
}

// noteWaiting records the senders of the waiting requests, which may have arrived long ago.
func (s *session) noteWaiting(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.group == nil || s.group.Name != name {
		return
	}
	for _, r := range s.waiting {
		s.noteMember(r)
	}
}

// refusesPulls reports whether the consumer is a push consumer. A group that an operator manages may have members of
// both kinds.
func (s *session) refusesPulls() bool {
	managed := s.group != nil && s.group.Managed()
	return s.cfg.DeliverSubject != "" && !managed
}

// finish removes a waiting request, and sends it the status unless that is empty.
func (s *session) finish(r *request, status string) {
	s.sendPack(r)
	if i := slices.Index(s.waiting, r); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
		s.relay.waiting.Add(-1)
	}
	if s.ephemeral != nil { // the inactive threshold begins now, not at the last tick
		s.lastActive = time.Now()
	}
	if r.fetch != nil {
		s.sender.Send(r.Inbox, r.Inbox, "", nil, r.fetch.finalReply(s.name, status))
		return
	}
	groupDeleted := status == demand.ConsumerDeleted && s.group != nil
	if header := r.FinalStatus(status); header != nil && (r.Push == nil || groupDeleted) {
		s.sender.Send(r.Inbox, "", "", header, nil)
	}
}

// advance delivers what it can, ends the requests that are due, sends requests to sources, and sets the timer.
func (s *session) advance() {
	if s.closed {
		return
	}
	now := time.Now()
	for _, src := range s.sources {
		if src.call.active && now.Sub(src.call.sent) >= cursors.FetchTimeout {
			s.fail(src, now)
		}
	}
	s.expirePin(now)
	s.flush()
	s.sendPacks()
	for _, src := range s.sources {
		if !src.call.active {
			src.releaseMemory()
		}
	}
	s.serveDeadlines(now)
	if len(s.waiting) > 0 {
		s.lastActive = now
		s.pullFromSources(now)
		s.watchSources(now)
		s.serveDeadlines(now) // a source may have failed at once
	} else if s.servesFetches() || s.cancelled { // the member's next request may go to another broker
		for _, src := range s.sources {
			if !src.call.active {
				s.returnSurplus(src, now)
			}
		}
	}
	next := s.nextDeadline(now)
	switch {
	case next.IsZero():
	case s.timer == nil:
		s.timer = time.AfterFunc(next.Sub(now), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.advance()
		})
	default:
		s.timer.Reset(next.Sub(now))
	}
}

// serveDeadlines ends expired and drained requests, and sends heartbeats.
func (s *session) serveDeadlines(now time.Time) {
	for i := len(s.waiting) - 1; i >= 0; i-- {
		switch r := s.waiting[i]; {
		case r.endsWhenDrained(now) && s.drainedFor(r, now):
			s.finish(r, demand.NoMessages)
		case r.Expired(now):
			s.finish(r, demand.Timeout)
		case r.fetch != nil && s.fetchExpired(r.fetch, now):
			s.finish(r, demand.Timeout)
		case r.HeartbeatDue(now):
			s.sender.Send(r.Inbox, "", "", r.Heartbeat(s.last.consumer, s.last.stream, now), nil)
		}
	}
}

// drainedFor reports whether the consumer had no message for a request at some moment after its arrival.
func (s *session) drainedFor(r *request, now time.Time) bool {
	excluded := s.paused() || (s.hasPriority() && s.wanted(r, now) == 0)
	return s.resolved && !slices.ContainsFunc(s.sources, func(src *source) bool {
		if excluded {
			return src.checkedAt.Before(r.Arrived)
		}
		return !src.emptySince(r.Arrived)
	})
}

// buffered returns the number of messages in the queues of the sources.
func (s *session) buffered() (n int) {
	for _, src := range s.sources {
		n += src.queue.len()
	}
	return n
}

// totalDemand returns the number of messages that clients accept, and the number of bytes if all of them limit it.
func (s *session) totalDemand(now time.Time) (messages, bytes int) {
	if s.paused() || s.uncounted > 0 {
		return 0, 0
	}
	limited := true
	for _, r := range s.waiting {
		if wanted := s.wanted(r, now); wanted > 0 {
			messages = min(messages+wanted, maxBatch*len(s.sources))
			bytes, limited = bytes+min(r.Bytes, 1<<30), limited && r.LimitsBytes()
		}
	}
	if !limited {
		bytes = 0
	}
	return messages, bytes
}

// pullFromSources divides the demand between the sources that have messages.
func (s *session) pullFromSources(now time.Time) {
	messages, bytes := s.totalDemand(now)
	free, ready := messages-s.buffered(), 0
	for _, src := range s.sources {
		free -= src.call.messages
		if src.ready {
			ready++
		}
		if src.call.messages > 0 && bytes > 0 {
			free = 0 // the bytes cannot be divided in advance
		}
	}
	first := s.turn
	for i := range s.sources {
		index := (first + i) % len(s.sources)
		switch src := s.sources[index]; {
		case !src.ready || src.busy(now):
		case s.merges():
			if messages > 0 && src.queue.len() == 0 {
				s.fetchFrom(src, messages, 0, now)
			}
		case free > 0 && bytes > 0: // one call is in flight at a time, so shares of the remaining demand would shrink to 1
			if s.fetchFrom(src, free, bytes, now) {
				s.turn = index + 1
			}
			return
		case free > 0:
			if !s.fetchFrom(src, min(free, (messages+ready-1)/ready), bytes, now) {
				return
			}
			free -= src.call.messages
			s.turn = index + 1
		}
	}
}

// watchSources makes sure that the session learns of the next message of every source that has none now.
func (s *session) watchSources(now time.Time) {
	var needed time.Time // the session must know the state of its sources as of this time
	comparesLoad := s.awaitsLoad()
	if comparesLoad {
		needed = now.Add(-loadInterval)
	}
	for _, r := range s.waiting {
		if (comparesLoad || r.endsWhenDrained(now)) && r.Arrived.After(needed) {
			needed = r.Arrived
		}
	}
	for _, src := range s.sources {
		unwatched := !src.ready && !now.Before(src.renewAt)
		if !src.busy(now) && (unwatched || src.checkedAt.Before(needed)) {
			s.send(src, 0, 0, now)
		}
	}
}

// nextDeadline returns when advance has to run again, or zero.
func (s *session) nextDeadline(now time.Time) (next time.Time) {
	consider := func(t time.Time) {
		if t.After(now) {
			next = demand.Earlier(next, t)
		}
	}
	consider(s.priority.Deadline())
	if s.awaitsLoad() {
		consider(now.Add(loadInterval))
	}
	for _, r := range s.waiting {
		consider(r.NextDeadline(now))
		consider(s.pausedUntil)
		if r.fetch != nil {
			consider(r.fetch.waitUntil)
		}
	}
	for _, src := range s.sources {
		consider(src.retryAt)
		consider(src.renewAt)
		if src.call.active {
			consider(src.call.sent.Add(cursors.FetchTimeout))
		}
	}
	return next
}

// dropAbandoned removes the requests whose clients have unsubscribed.
func (s *session) dropAbandoned() {
	for i := len(s.waiting) - 1; i >= 0; i-- {
		r := s.waiting[i]
		subscribed := s.sender.HasInterest(r.Inbox)
		if subscribed && r.Push != nil {
			subscribed = s.sender.Bound(r.Inbox, r.Push.DeliverGroup)
		}
		if !subscribed {
			s.finish(r, "")
		}
	}
}

func (s *session) numWaiting() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropAbandoned()
	for _, r := range s.waiting {
		if r.Push == nil {
			n++
		}
	}
	return n
}

// close ends the session and its requests with a status, and returns its sources.
func (s *session) close(status string) []*source {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked(status)
	return s.sources
}

func (s *session) closeLocked(status string) {
	if s.closed {
		return
	}
	s.closed = true
	for len(s.waiting) > 0 {
		s.finish(s.waiting[0], status)
	}
	for _, src := range s.sources {
		s.closeSource(src)
	}
	if s.flow != nil {
		_ = s.flow.Unsubscribe() // fails only with the connection
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.relay.sessions.remove(s)
}

// pause stops the deliveries of an ephemeral consumer until a time.
func (s *session) pause(until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pausedUntil = until
	s.advance()
}

func (s *session) paused() bool { return !s.pausedUntil.IsZero() && time.Now().Before(s.pausedUntil) }
