package virtual

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

const (
	// lingerTimeout is how long the session of a durable consumer stays without clients.
	// announceInterval is how often it reports that it has clients which do not wait.
	lingerTimeout, announceInterval = time.Second, 4 * time.Second
	// newPartInterval is how often an ephemeral consumer looks for a replica, or for its start in one, that was missing.
	newPartInterval = 2 * time.Second
)

// tick follows changes of clients, groups and parts, and closes a session that is no longer used.
func (s *session) tick() {
	sender, err := s.relay.broker.Sender()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	if err == nil {
		s.sender = localSender{sender, &s.relay.local}
	}
	now := time.Now()
	s.tickedAt = now
	s.dropAbandoned()
	for _, src := range s.sources {
		s.returnSurplus(src, now.Add(-surplusTimeout))
	}
	if s.ephemeral != nil {
		s.tickEphemeral(now)
	} else {
		s.tickDurable(now)
	}
	s.advance()
}

// quietGroup returns the session's group if its pull requests only wait for messages, and it has had a tick after a time. Its own
// timer then serves all deadlines.
func (s *session) quietGroup(after time.Time) *group.Definition {
	s.mu.Lock()
	defer s.mu.Unlock()
	onlyPulls := len(s.waiting) > 0 && s.cfg.DeliverSubject == "" && !s.servesFetches() && !s.hasPriority()
	if onlyPulls && s.buffered() == 0 && s.tickedAt.After(after) {
		return s.group
	}
	return nil
}

func (s *session) tickDurable(now time.Time) {
	linger := lingerTimeout + cursors.FetchTimeout
	if len(s.unacked.order) > 0 {
		linger = s.cfg.AckWait + ackAllGrace
	}
	if len(s.waiting) == 0 && now.Sub(s.lastActive) > linger && s.priority.Deadline().IsZero() {
		s.closeLocked("")
		return
	}
	if s.servesFetches() {
		s.tickFetches()
		return
	}
	if s.group != nil {
		g := groupOf(s.relay.catalog, &s.stream, s.name)
		if g == nil {
			s.closeLocked(demand.ConsumerDeleted)
			return
		}
		if g.Life != s.group.Life || g.Name != s.group.Name { // it was deleted and created again, and may have another ack policy
			s.closeLocked(demand.LeadershipChange)
			return
		}
		s.setGroup(g)
		s.renewMembers(now)
		if s.prioritizesElsewhere() && (len(s.waiting) > 0 || s.delivered > 0) {
			s.closeLocked(demand.LeadershipChange)
			return
		}
	}
	if !s.resolved && len(s.waiting) == 0 { // its first request is about to be added, and may be a fetch
		return
	}
	switch {
	case !s.resolved: // requests are waiting for the first successful lookup
		s.refresh(now)
	case s.suspect && s.group == nil: // a source has failed, so the consumer may be gone; a group was checked above
		s.refresh(now)
	case s.mayHaveChanged() && now.Sub(s.refreshAt) > lingerTimeout:
		s.refresh(now)
	}
}

// renewMembers keeps the senders of waiting requests from timing out. A push subscriber sends only one request, and its
// departure would then go unnoticed.
func (s *session) renewMembers(now time.Time) {
	if now.Sub(s.renewed) < memberTimeout/2 {
		return
	}
	s.renewed = now
	for _, r := range s.waiting {
		s.relay.members.note(s.group.Name, s.sender.Connections(r.Inbox), now)
	}
}

// mayHaveChanged reports whether the consumer could have been replaced without any failure of a source.
func (s *session) mayHaveChanged() bool {
	if s.forward != nil {
		return true
	}
	return s.group == nil && s.relay.catalog.Group(s.name) != nil
}

// hasGroup reports whether a group has the consumer's name. A native consumer of that name takes precedence while it exists.
func (s *session) hasGroup() bool { return groupOf(s.relay.catalog, &s.stream, s.name) != nil }

func (s *session) tickEphemeral(now time.Time) {
	cfg := &s.ephemeral.cfg
	if !s.resolved {
		return
	}
	if cfg.DeliverSubject != "" && s.sender.Bound(cfg.DeliverSubject, cfg.DeliverGroup) {
		s.pushLocked(cfg, nil)
	} else if cfg.DeliverSubject != "" && now.Sub(s.ephemeral.created) < tickInterval {
		time.AfterFunc(10*time.Millisecond, s.tick) // many clients subscribe right after they have created the consumer
	}
	threshold := cfg.InactiveThreshold
	if cfg.DeliverSubject == "" && s.workloadSince(time.Time{}).AckPending > 0 { // as in JetStream, the threshold follows the ack wait
		threshold += slices.Max(append([]time.Duration{cfg.AckWait}, cfg.BackOff...))
	}
	if s.paused() {
		s.lastActive = now
	}
	if len(s.waiting) == 0 && now.Sub(s.lastActive) > threshold {
		s.abort()
		return
	}
	for _, src := range s.sources {
		if !src.busy(now) && now.Sub(src.checkedAt) > cursors.WatchTimeout { // keep the cursor active
			s.send(src, 0, 0, now)
		}
	}
	if s.merges() {
		s.ephemeral.cursor.upgrade(s, now)
		s.ephemeral.manager.families.renew(s.ephemeral.cursor)
	}
	incomplete := now.Sub(s.refreshAt) > newPartInterval && len(s.missingPartsLocked()) > 0
	if s.suspect || incomplete || s.ephemeral.needsBookmark() {
		s.refresh(now)
	}
}

// abort deletes an ephemeral consumer. An ordered consumer is then recreated by its client.
func (s *session) abort() {
	if !s.closed {
		s.closeLocked(demand.ConsumerDeleted)
		go s.ephemeral.manager.cleanUp(s)
	}
}

// refresh starts a lookup of the consumer in the background, unless one is running.
func (s *session) refresh(now time.Time) {
	if s.refreshing || (s.ephemeral != nil && !s.resolved) {
		return
	}
	suspect := s.suspect
	s.suspect = false
	s.refreshing = true
	s.refreshAt = now
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		if s.ephemeral != nil {
			s.ephemeral.manager.refreshEphemeral(ctx, s, suspect)
		} else {
			s.refreshDurable(ctx)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.refreshing = false
	}()
}

// refreshDurable finds out what the session's name refers to. After an error its requests keep waiting, and tick retries.
func (s *session) refreshDurable(ctx context.Context) {
	var t target
	shadowed, err := s.relay.names.shadowed(ctx, datadir.AppAccount, s.stream.Name)
	if err == nil {
		t, err = s.relay.resolver.resolve(ctx, &s.stream, s.name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.suspect = true
		return
	}
	if s.closed {
		return
	}
	wasResolved := s.resolved
	s.resolved, s.forward = true, nil
	switch {
	case shadowed:
		s.closeLocked(demand.LeadershipChange) // clients pull again, and Pull now knows better
	case t.group != nil:
		s.setGroup(t.group)
	case t.owner != "" && s.sender.HasInterest(pullSubject(t.owner, s.stream.Name, s.name)):
		s.forward = s.forwardTo(pullSubject(t.owner, s.stream.Name, s.name))
	case t.native != nil && canRelay(t.native.Config):
		s.setParts([]geo.CommitLog{t.nativePart()}, s.name)
	case t.native != nil && t.native.Paused && t.native.Config.DeliverSubject == "" && s.hasGroup():
		// An adoption pauses the consumer, and then makes it the group's. A forwarded request would continue to read only that
		// part. So the requests wait here, and tick repeats the lookup.
		s.resolved = false
		return
	case t.native != nil:
		s.forward = s.forwardTo(jsapi.Prefix + jsapi.NextEndpoint + t.native.Stream + "." + s.name)
	case wasResolved && len(s.sources) > 0:
		s.closeLocked(demand.ConsumerDeleted)
	default:
		s.closeLocked(demand.NoResponders)
	}
	for _, r := range slices.Clone(s.waiting) {
		s.admit(r)
	}
	s.advance()
}

// canRelay reports whether a session can serve a native consumer. Its clients then keep receiving when it becomes a group.
func canRelay(cfg *server.ConsumerConfig) bool {
	return cfg.DeliverSubject == "" && cfg.AckPolicy == server.AckExplicit && cfg.PriorityPolicy == server.PriorityNone && cfg.MaxDeliver <= 0 &&
		cfg.MaxRequestBatch == 0 && cfg.MaxRequestExpires == 0 && cfg.MaxRequestMaxBytes == 0
}

func (s *session) forwardTo(subject string) func(*request) {
	return func(r *request) { _ = s.conn.Publish(subject, r.Inbox, nil, r.body) } // the client retries
}

// setGroup updates the session to a group's definition and parts.
func (s *session) setGroup(g *group.Definition) {
	if g != s.group {
		if s.group != nil && !maps.Equal(g.Starts, s.group.Starts) { // after a reset, earlier deliveries do not count
			s.unacked = unackedLog{}
		}
		s.group = g
		s.cfg = configOf(&s.stream, g)
		s.pausedUntil = g.PausedUntil
	}
	for _, r := range slices.Clone(s.waiting) {
		if r.Push != nil && !s.mayPush(r) {
			s.finish(r, "") // groupMonitor adds it again if it is still valid
		}
	}
	var parts []geo.CommitLog
	progress := s.relay.catalog.Progress(g, s.stream.Log)
	for _, p := range progress {
		parts = append(parts, p.Log)
	}
	s.setParts(parts, g.Name)
	s.countBacklog(progress, time.Now())
	activeWithoutWaiting := len(s.waiting) == 0 && s.lastActive.After(s.announced)
	if activeWithoutWaiting || s.announced.IsZero() {
		s.announce(time.Now())
	}
}

// mayPush reports whether this broker may still deliver the group's messages to a push subscriber.
func (s *session) mayPush(r *request) bool {
	return s.relay.peers.isLeader() &&
		slices.Contains(s.relay.catalog.Clients(s.group), r.client) &&
		s.relay.mayPull(r.Inbox, s.group, s.stream.Log)
}

// announce reports a client to the group. One that waits is also noticed by its watch.
func (s *session) announce(now time.Time) {
	if now.Sub(s.announced) < announceInterval {
		return
	}
	s.announced = now
	for _, src := range s.sources {
		_ = s.conn.Publish(group.Joined(src.part.Stream(), src.consumer), "", nil, nil) // the next request repeats it
	}
}

// setParts opens and closes sources so that the session reads these parts.
func (s *session) setParts(parts []geo.CommitLog, consumer string) {
	s.sources = slices.DeleteFunc(s.sources, func(src *source) bool {
		src.obsolete = !slices.Contains(parts, src.part)
		if !src.obsolete || src.call.active || src.queue.len() > 0 {
			return false
		}
		s.closeSource(src)
		return true
	})
	for _, part := range parts {
		if !s.reads(part) {
			s.openSource(&source{part: part, ready: len(parts) == 1}, consumer)
		}
	}
}

func (s *session) reads(part geo.CommitLog) bool { return s.sourceOf(part) != nil }

// sourceOf returns the source on a part, or nil.
func (s *session) sourceOf(part geo.CommitLog) *source {
	for _, src := range s.sources {
		if src.part == part {
			return src
		}
	}
	return nil
}

// addSources adds the cursors of an ephemeral consumer.
func (s *session) addSources(sources []*source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.cfg = s.ephemeral.cfg
	for _, src := range sources {
		s.openSource(src, s.name)
	}
	s.resolved, s.refreshAt = true, time.Now()
	s.advance()
}

func (s *session) openSource(src *source, consumer string) {
	src.consumer = consumer
	src.feed = s.relay.cursors.NewFeed(src.part, consumer, func(b *cursors.Batch) { s.receive(src, b) })
	s.sources = append(s.sources, src)
	if s.cfg.AckPolicy == server.AckAll {
		src.stopAcks, _ = s.observeAcks(src) // fails only if the session is about to be closed
	}
}

func (s *session) closeSource(src *source) {
	src.closed = true
	src.feed.Close()
	src.releaseMemory()
	if src.stopAcks != nil {
		src.stopAcks()
	}
	s.returnSurplus(src, time.Now())
}

func (s *session) parts() (parts []geo.CommitLog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range s.sources {
		parts = append(parts, src.part)
	}
	return parts
}

func (s *session) missingParts() []geo.CommitLog {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.missingPartsLocked()
}

func (s *session) missingPartsLocked() []geo.CommitLog {
	return slices.DeleteFunc(s.relay.catalog.Parts(s.stream.Log), s.reads)
}

// noteHealth takes the result of a check of an ephemeral consumer, and deletes it if it has been failing for too long.
func (s *session) noteHealth(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.failingSince = time.Time{}
		return
	}
	s.suspect = true
	if s.failingSince.IsZero() {
		s.failingSince = s.refreshAt
	} else if time.Since(s.failingSince) > unavailableTimeout {
		s.abort()
	}
}

// countBacklog starts to count the backlog of the group's sources that have not delivered a message.
func (s *session) countBacklog(progress []Progress, now time.Time) {
	if len(progress) < 2 {
		return
	}
	for _, p := range progress {
		src := s.sourceOf(p.Log)
		if src == nil || !src.needsCount(now) {
			continue
		}
		first := src.countedAt.IsZero()
		if first {
			s.uncounted++
		}
		src.countedAt = now
		g := s.group
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
			defer cancel()
			info := s.relay.reader.partInfo(ctx, &s.stream, g, p)
			s.mu.Lock()
			defer s.mu.Unlock()
			if src.received.Sequence == 0 {
				src.counted = info.NumPending
			}
			if !first {
				return
			}
			// The source's first call may still be in flight. If it had to wait for that, a faster source would take all the demand.
			if p.Assigned && src.counted > 0 && src.checkedAt.IsZero() {
				src.ready = true
			}
			s.uncounted--
			s.advance()
		}()
	}
}
