package virtual

import (
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/wire"
	"geomq/geo/group"
)

// session relays the messages of one consumer to the clients at this broker. The session of a durable consumer exists
// while clients are waiting; that of an ephemeral consumer is the consumer.
//
// Methods that do not lock mu require it.
type session struct {
	srv       *Server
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
	// suspect is set if a source has failed. refreshAt is when the next refresh may start; one runs at a time.
	suspect, refreshing     bool
	refreshAt, failingSince time.Time

	sources  []*source
	buffered int // messages in the queues of sources
	waiting  []*request
	flow     *wire.Sub

	delivered, lastID     uint64
	last                  sequences // sequences of the last delivery
	turn                  int       // index of the source that is asked first
	lastActive, announced time.Time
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
	s.add(parsePull(inbox, body, time.Now()))
	return true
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
	if s.srv.waiting.Load() >= maxWaiting || s.cfg.MaxWaiting > 0 && len(s.waiting) >= s.cfg.MaxWaiting {
		s.dropAbandoned()
	}
	s.waiting, s.lastActive = append(s.waiting, r), r.arrived
	if total := s.srv.waiting.Add(1); r.push == nil && (total > maxWaiting || s.cfg.MaxWaiting > 0 && len(s.waiting) > s.cfg.MaxWaiting) {
		s.finish(r, statusMaxWaiting)
		return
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
	case r.push != nil && s.group == nil && s.ephemeral == nil: // a native consumer of the same name takes precedence
		s.finish(r, "")
	case s.forward != nil:
		s.finish(r, "")
		s.forward(r)
	case r.invalid != "":
		s.finish(r, "400 Bad Request - "+r.invalid)
	case s.group != nil && !s.srv.mayPull(r.inbox, s.group, s.stream.Log):
		s.finish(r, statusNoResponders)
	case r.push == nil && s.ephemeral != nil && s.cfg.DeliverSubject != "":
		s.finish(r, "409 Consumer is push based")
	case r.exceeds(&s.cfg) != "":
		s.finish(r, r.exceeds(&s.cfg))
	}
}

// finish removes a waiting request, and sends it the status unless that is empty.
func (s *session) finish(r *request, status string) {
	if i := slices.Index(s.waiting, r); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
		s.srv.waiting.Add(-1)
	}
	if status != "" && (r.push == nil || status == statusConsumerDeleted && s.group != nil) {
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
	s.serveDeadlines(now)
	if len(s.waiting) > 0 {
		s.lastActive = now
		s.pullFromSources(now)
		s.probeSources(now)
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
		case r.endsWhenDrained() && s.drainedSince(r.arrived, now):
			s.finish(r, statusNoMessages)
		case !r.expires.IsZero() && !now.Before(r.expires):
			s.finish(r, statusTimeout)
		case !r.heartbeatAt.IsZero() && !now.Before(r.heartbeatAt):
			s.sender.Send(r.inbox, "", "", r.heartbeat(s.last), nil)
			r.heartbeatAt = now.Add(r.options.Heartbeat)
		}
	}
}

func (s *session) drainedSince(t, now time.Time) bool {
	return s.resolved && !slices.ContainsFunc(s.sources, func(src *source) bool { return !src.emptySince(t, now) })
}

// demand returns the number of messages that clients accept, and the number of bytes if all of them limit it.
func (s *session) demand() (messages, bytes int) {
	limited := true
	for _, r := range s.waiting {
		if !r.stalled() {
			messages = min(messages+r.messages, maxBatch*len(s.sources))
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
	messages, bytes := s.demand()
	free, ready := messages-s.buffered, 0
	for _, src := range s.sources {
		if free -= src.pull.messages; src.ready || src.pull.active() {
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
		case !src.ready || src.pull.active() || now.Before(src.retryAt):
		case s.merges():
			if messages > 0 && len(src.queue) == 0 {
				s.sendPull(src, messages, 0, now)
			}
		case free > 0:
			s.sendPull(src, min(free, (messages+ready-1)/ready), bytes, now)
			if free, s.turn = free-src.pull.messages, index+1; bytes > 0 {
				return
			}
		}
	}
}

// probeSources makes sure that the session learns of the next message of every source that has none now.
func (s *session) probeSources(now time.Time) {
	var latest time.Time // arrival of the last request that needs to know whether a source is empty
	for _, r := range s.waiting {
		if r.endsWhenDrained() && r.arrived.After(latest) {
			latest = r.arrived
		}
	}
	for _, src := range s.sources {
		if src.ready || src.pull.active() || now.Before(src.retryAt) {
			continue
		}
		if !src.check.active() && src.emptyAt.Before(latest) {
			s.sendCheck(src, now)
		}
		if !src.watch.active() {
			s.sendWatch(src, now)
		}
	}
}

// nextDeadline returns when advance has to run again, or zero. Lost calls are found by tick.
func (s *session) nextDeadline(now time.Time) (next time.Time) {
	consider := func(t time.Time) {
		if t.After(now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	for _, r := range s.waiting {
		consider(r.expires)
		consider(r.heartbeatAt)
	}
	for _, src := range s.sources {
		if consider(src.retryAt); src.check.active() {
			consider(src.check.sent.Add(checkTimeout))
		}
	}
	return next
}

// dropAbandoned removes the requests whose clients have unsubscribed.
func (s *session) dropAbandoned() {
	for i := len(s.waiting) - 1; i >= 0; i-- {
		if r := s.waiting[i]; !s.sender.HasInterest(r.inbox) || r.push != nil && !s.sender.Bound(r.inbox, r.push.DeliverGroup) {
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
	if s.merges() {
		s.ephemeral.cursor.close()
	}
	s.srv.removeSession(s)
}
