package virtual

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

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

	sources  []*source
	buffered int // messages in the queues of sources
	waiting  []*request
	// cancelled is set from a cancellation until the next request.
	cancelled bool
	// uncounted is the number of sources whose backlog is being counted for the first time. Nothing is pulled meanwhile.
	uncounted int
	flow      *wire.Sub
	unacked   unackedLog // used with the ack policy all

	delivered, lastID     uint64
	last                  sequences // sequences of the last delivery
	turn                  int       // index of the source that is asked first
	lastActive, announced time.Time
	tickedAt              time.Time
	renewed               time.Time // when renewMembers last ran
	timer                 *time.Timer
	packTimer             *time.Timer // runs while a request has a pack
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
		case earlier.inbox == r.inbox:
			messages += earlier.messages
			bytes += earlier.bytes
			s.finish(earlier, "")
		case r.cancelsInboxOf(earlier):
			s.finish(earlier, statusTimeout)
		}
	}
	status := withRemainder(statusTimeout, messages, bytes)
	g := s.group
	if !s.resolved && s.ephemeral == nil { // the client has not pulled recently
		g = groupOf(s.relay.catalog, &s.stream, s.name)
	}
	if g != nil && s.forward == nil { // no other consumer continues at another broker
		policy := configOf(&s.stream, g).AckPolicy
		status += fmt.Sprintf("\r\n%s: true\r\n%s: %s", group.CancelledHeader, group.AckPolicyHeader, policy)
	}
	s.sender.Send(r.inbox, "", "", statusHeader(status), nil)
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
		if r.push != nil && r.inbox == cfg.DeliverSubject {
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
	s.lastActive = r.arrived
	s.cancelled = false
	total := s.relay.waiting.Add(1)
	overConsumerLimit := s.cfg.MaxWaiting > 0 && len(s.waiting) > s.cfg.MaxWaiting
	if r.push == nil && (overConsumerLimit || total > maxWaiting) {
		s.finish(r, statusMaxWaiting)
		return
	}
	if s.forward != nil && s.hasGroup() { // the group may have replaced the consumer since the last lookup
		s.resolved, s.forward = false, nil
	}
	if s.resolved {
		s.admit(r)
	} else {
		s.refresh(r.arrived)
	}
	s.advance()
}

// admit forwards or refuses a waiting request, if the consumer requires it.
func (s *session) admit(r *request) {
	switch {
	case r.fetch != nil: // startFetch has checked it
		s.noteMember(r)
	case r.push != nil && s.group == nil && s.ephemeral == nil: // a native consumer of the same name takes precedence
		s.finish(r, "")
	case s.forward != nil:
		s.finish(r, "")
		s.forward(r)
	case r.invalid != "":
		s.finish(r, "400 Bad Request - "+r.invalid)
	case s.group != nil && !s.relay.mayPull(r.inbox, s.group, s.stream.Log):
		s.finish(r, statusNoResponders)
	case r.push == nil && s.refusesPulls():
		s.finish(r, "409 Consumer is push based")
	case r.exceeds(&s.cfg) != "":
		s.finish(r, r.exceeds(&s.cfg))
	default:
		s.noteMember(r)
	}
}

// noteMember records the sender of a request as a member of the session's group, if it has one.
func (s *session) noteMember(r *request) {
	if s.group != nil {
		s.relay.members.note(s.group.Name, s.sender.Connections(r.inbox), time.Now())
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
	if r.fetch != nil {
		s.sender.Send(r.inbox, r.inbox, "", nil, r.fetch.finalReply(s.name, status))
		return
	}
	groupDeleted := status == statusConsumerDeleted && s.group != nil
	if status != "" && (r.push == nil || groupDeleted) {
		s.sender.Send(r.inbox, "", "", r.finalStatus(status), nil)
	}
}

// advance delivers what it can, ends the requests that are due, sends requests to sources, and sets the timer.
func (s *session) advance() {
	if s.closed {
		return
	}
	now := time.Now()
	for _, src := range s.sources {
		s.expireCalls(src, now)
	}
	s.flush()
	s.sendPacks()
	for _, src := range s.sources {
		if !src.pull.active() {
			src.releaseMemory()
		}
	}
	s.serveDeadlines(now)
	if len(s.waiting) > 0 {
		s.lastActive = now
		s.pullFromSources(now)
		s.probeSources(now)
	} else if s.servesFetches() || s.cancelled { // the member's next request may go to another broker
		for _, src := range s.sources {
			if !src.pull.active() {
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
		case r.endsWhenDrained(now) && s.drainedSince(r.arrived):
			s.finish(r, statusNoMessages)
		case !r.expires.IsZero() && !now.Before(r.expires):
			s.finish(r, statusTimeout)
		case r.fetch != nil && s.fetchExpired(r.fetch, now):
			s.finish(r, statusTimeout)
		case !r.heartbeatAt.IsZero() && !now.Before(r.heartbeatAt):
			s.sender.Send(r.inbox, "", "", r.heartbeat(s.last), nil)
			r.heartbeatAt = now.Add(r.options.Heartbeat)
		}
	}
}

func (s *session) drainedSince(t time.Time) bool {
	return s.resolved && !slices.ContainsFunc(s.sources, func(src *source) bool { return !src.emptySince(t) })
}

// demand returns the number of messages that clients accept, and the number of bytes if all of them limit it.
func (s *session) demand(now time.Time) (messages, bytes int) {
	if s.paused() || s.uncounted > 0 {
		return 0, 0
	}
	limited := true
	for _, r := range s.waiting {
		if wanted := r.demand(now); wanted > 0 {
			messages = min(messages+wanted, maxBatch*len(s.sources))
			bytes, limited = bytes+min(r.bytes, 1<<30), limited && r.limitsBytes()
		}
	}
	if !limited {
		bytes = 0
	}
	return messages, bytes
}

// pullFromSources divides the demand between the sources that have messages.
func (s *session) pullFromSources(now time.Time) {
	messages, bytes := s.demand(now)
	free, ready := messages-s.buffered, 0
	for _, src := range s.sources {
		free -= src.pull.messages
		if src.ready || src.pull.active() {
			ready++
		}
		if src.pull.active() && bytes > 0 {
			free = 0 // the bytes cannot be divided in advance
		}
	}
	first := s.turn
	for i := range s.sources {
		index := (first + i) % len(s.sources)
		switch src := s.sources[index]; {
		case !src.ready || src.busy(now):
		case s.merges():
			if messages > 0 && len(src.queue) == 0 {
				s.tryPull(src, messages, 0, now)
			}
		case free > 0 && bytes > 0: // one pull is in flight at a time, so shares of the remaining demand would shrink to 1
			if s.tryPull(src, free, bytes, now) {
				s.turn = index + 1
			}
			return
		case free > 0:
			if !s.tryPull(src, min(free, (messages+ready-1)/ready), bytes, now) {
				return
			}
			free -= src.pull.messages
			s.turn = index + 1
		}
	}
}

// probeSources makes sure that the session learns of the next message of every source that has none now.
func (s *session) probeSources(now time.Time) {
	var latest time.Time // arrival of the last request that needs to know whether a source is empty
	for _, r := range s.waiting {
		if r.endsWhenDrained(now) && r.arrived.After(latest) {
			latest = r.arrived
		}
	}
	for _, src := range s.sources {
		if src.ready || src.busy(now) {
			continue
		}
		switch {
		case !src.emptyAt.Before(latest):
		case !src.check.active():
			s.sendCheck(src, now)
		case src.check.needsInspection(now):
			s.inspect(src)
		}
		if !src.watch.active() {
			s.sendWatch(src, now)
		}
	}
}

// nextDeadline returns when advance has to run again, or zero.
func (s *session) nextDeadline(now time.Time) (next time.Time) {
	consider := func(t time.Time) {
		if t.After(now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	for _, r := range s.waiting {
		consider(r.expires)
		consider(r.heartbeatAt)
		consider(r.throttledUntil)
		consider(s.pausedUntil)
		if r.fetch != nil {
			consider(r.fetch.waitUntil)
		}
	}
	for _, src := range s.sources {
		consider(src.retryAt)
		consider(src.watch.deadline)
		consider(src.pull.deadline)
		consider(src.check.inspectAt)
	}
	return next
}

// dropAbandoned removes the requests whose clients have unsubscribed.
func (s *session) dropAbandoned() {
	for i := len(s.waiting) - 1; i >= 0; i-- {
		r := s.waiting[i]
		subscribed := s.sender.HasInterest(r.inbox)
		if subscribed && r.push != nil {
			subscribed = s.sender.Bound(r.inbox, r.push.DeliverGroup)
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
		if r.push == nil {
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
