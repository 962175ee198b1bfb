package virtual

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/consume/sequence"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// backingThreshold is the inactive threshold of the cursors behind an ephemeral consumer. It removes them if their broker fails.
const backingThreshold = time.Minute

// ephemerals creates and deletes ephemeral consumers.
type ephemerals struct {
	api      *jsapi.Client
	catalog  Catalog
	log      *slog.Logger
	locks    *jsapi.Locks // by stored consumer name
	peers    *peers
	reader   *partReader
	relay    *relay
	sessions *sessionTable

	families families
	received receivedBookmarks
	started  sys.Notifier // of a consumer whose bookmark other nodes need
}

// ephemeral describes an ephemeral consumer. Its configuration does not change after creation.
type ephemeral struct {
	manager *ephemerals // maintains the cursors
	cfg     server.ConsumerConfig
	topics  geo.Topics
	created time.Time
	// pausedUntil is the end of the pause with which the consumer starts.
	pausedUntil time.Time
	// cursor is nil if the consumer acknowledges messages.
	cursor *cursor
	// adding is held while a cursor is added.
	adding sync.Mutex
	// start is nil unless the consumer, or the one that it continues, starts at a point in time.
	start *start
}

// putEphemeral creates an ephemeral consumer, or returns the existing one if it has the requested configuration.
func (s *ephemerals) putEphemeral(
	ctx context.Context, r *apiRequest, existing *session, request *server.CreateConsumerRequest,
) (*session, error) {
	e := &ephemeral{manager: s, cfg: request.Config, created: time.Now().UTC()}
	var err error
	if e.topics, err = normalize(s.catalog, &r.Stream, &e.cfg, request.Pedantic); err != nil {
		return nil, err
	}
	e.pausedUntil = requestedPause(&e.cfg)
	switch {
	case existing != nil && sameConfig(&existing.ephemeral.cfg, &e.cfg):
		return existing, nil
	case existing != nil && request.Action == server.ActionCreate:
		return nil, server.NewJSConsumerAlreadyExistsError()
	case existing != nil:
		return nil, refused("the ephemeral consumer %s of %s cannot be updated; delete it first, or use a durable consumer", r.Consumer, r.Stream.Name)
	case s.catalog.Group(e.cfg.Name) != nil:
		return nil, refused("%s is the name of a consumer group; use another name", r.Consumer)
	}
	parts, err := s.reader.readableParts(&r.Stream)
	if err != nil {
		return nil, err
	}
	if !s.sessions.reserveEphemeral() {
		limit := refused("broker %s has %d ephemeral consumers on logs, its limit; delete some, or use durable consumers",
			s.peers.name, maxEphemerals)
		limit.ErrCode = uint16(server.JSMaximumConsumersLimitErr)
		return nil, limit
	}
	defer s.sessions.releaseEphemeral()
	var previous *cursor
	if e.cfg.AckPolicy == server.AckNone {
		e.cursor = &cursor{order: s.reader.orderOf(r.Stream.Log), family: familyOf(r.Consumer, e.cfg.Name, r.Stream.Log, e.topics)}
		e.cursor.filtered = r.Stream.Partial || !slices.Equal(e.topics, r.Stream.Topics)
		previous = s.families.lastOf(e.cursor.family)
		e.start = s.inheritedStart(ctx, parts, e, previous)
	}
	first, err := s.initialPosition(ctx, &r.Stream, parts, e, previous)
	if err == nil && e.cursor != nil {
		err = e.cursor.open(ctx, first, e)
	}
	if err != nil {
		return nil, err
	}
	return s.openEphemeral(ctx, &r.Stream, parts, e, first)
}

// inheritedStart returns the start of the ordered consumer that e continues, or nil. previous is its last cursor at this
// broker, or nil.
func (s *ephemerals) inheritedStart(ctx context.Context, parts []geo.CommitLog, e *ephemeral, previous *cursor) *start {
	continues := e.cfg.OptStartSeq > 1 || startsByTime(&e.cfg)
	switch {
	case e.cursor.family.prefix == "" || !continues:
		return nil
	case previous != nil:
		return previous.start
	}
	if received := s.received.startOf(e.cursor.family); received != nil {
		return received
	}
	return s.loadBookmark(ctx, parts[0], e.cursor)
}

// initialPosition returns the position of a new consumer. It sets e.start if the consumer needs one and has inherited none.
func (s *ephemerals) initialPosition(
	ctx context.Context, stream *Stream, parts []geo.CommitLog, e *ephemeral, previous *cursor,
) (sequence.Position, error) {
	if previous != nil && e.cfg.OptStartSeq > 1 && e.cfg.OptStartSeq < sequence.Base {
		// Clients recreate an ordered consumer for each fetch. With only the sum, each would repeat messages.
		if p := previous.position(); p.Sum() == e.cfg.OptStartSeq-1 {
			return p, nil
		}
	}
	if startsByTime(&e.cfg) && e.start != nil {
		return s.localPosition(ctx, parts, e.start)
	}
	m, err := s.reader.requestedStart(ctx, stream, parts, &e.cfg, e.topics)
	if err != nil {
		return nil, err
	}
	if startsByTime(&e.cfg) {
		e.start = newStart(m)
		return s.localPosition(ctx, parts, e.start)
	}
	p := sequence.Position{}
	for _, part := range parts {
		p[part] = m.Floor(part.Stream()).Offset
	}
	return p, nil
}

// localPosition returns the position that is as close to a start as this region's copies allow.
func (s *ephemerals) localPosition(ctx context.Context, parts []geo.CommitLog, st *start) (sequence.Position, error) {
	p, err := s.reader.ends(ctx, parts)
	for part, end := range p {
		p[part] = min(end, st.floor(part).Offset)
	}
	return p, err
}

// openEphemeral creates the cursors and the session.
func (s *ephemerals) openEphemeral(
	ctx context.Context, stream *Stream, parts []geo.CommitLog, e *ephemeral, first sequence.Position,
) (*session, error) {
	sources := make([]*source, len(parts))
	err := errors.Join(parallel(len(parts), func(i int) (err error) {
		sources[i], err = s.createBacking(ctx, stream, parts[i], e, first[parts[i]])
		return err
	})...)
	sources = slices.DeleteFunc(sources, func(src *source) bool { return src == nil })
	for _, src := range sources {
		requested := max(first[src.part], e.start.floor(src.part).Offset)
		if e.cursor != nil && src.received.Offset > requested { // older messages have expired
			e.cursor.skip(src.part, src.received.Offset)
		}
	}
	var one *session
	if err == nil {
		one, err = s.relay.openSession(*stream, e.cfg.Name, e)
	}
	if err != nil {
		s.deleteBacking(context.WithoutCancel(ctx), e.cfg.Name, sources)
		return nil, err
	}
	if e.cursor != nil {
		s.families.add(e.cursor)
	}
	if e.startsNow() {
		s.started.Notify()
	}
	one.addSources(sources)
	return one, nil
}

// createBacking creates the cursor on one part. It returns nil if this region has no replica of the part yet, or if
// the replica may still receive messages that precede the consumer's start.
func (s *ephemerals) createBacking(ctx context.Context, stream *Stream, part geo.CommitLog, e *ephemeral, floor geo.Offset) (*source, error) {
	start, err := e.start.locate(ctx, s.catalog, part)
	if err != nil || !start.Exact() {
		return nil, err
	}
	d := s.backingOf(stream, e)
	if floor = max(floor, start.Offset); floor > 0 {
		d.Config.DeliverPolicy = server.DeliverByStartSequence
		d.Config.OptStartSeq = uint64(floor) + 1
	} else if e.cfg.DeliverPolicy == server.DeliverLastPerSubject {
		d.Config.DeliverPolicy = server.DeliverLastPerSubject
	}
	info, latest, err := s.reader.consumers.Define(ctx, part, d)
	for errors.Is(err, cursors.ErrGroup) && sys.Sleep(ctx, applyInterval) { // the group has just been deleted
		info, latest, err = s.reader.consumers.Define(ctx, part, d)
	}
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	src := &source{part: part, pending: info.NumPending, ready: info.NumPending > 0, latest: latest, checkedAt: e.created}
	src.received.Offset = geo.Offset(info.Delivered.Stream)
	return src, nil
}

// backingOf returns the definition of a consumer's cursors, without their start. It replaces one that an earlier consumer of the same
// name has left behind.
func (s *ephemerals) backingOf(stream *Stream, e *ephemeral) cursors.Definition {
	cfg := server.ConsumerConfig{
		Name: e.cfg.Name, Description: "part of a consumer of " + stream.Name, FilterSubjects: e.topics.Strings(),
		AckPolicy: e.cfg.AckPolicy, AckWait: e.cfg.AckWait, BackOff: e.cfg.BackOff, MaxDeliver: e.cfg.MaxDeliver, MaxAckPending: e.cfg.MaxAckPending,
		ReplayPolicy: e.cfg.ReplayPolicy, SampleFrequency: e.cfg.SampleFrequency, MaxWaiting: server.JSWaitQueueDefaultMax,
		InactiveThreshold: backingThreshold, MemoryStorage: true,
		Metadata: map[string]string{cursors.MetaOwner: s.peers.id, cursors.MetaStream: stream.namespace()},
	}
	if cfg.AckPolicy == server.AckAll { // the session implements that
		cfg.AckPolicy = server.AckExplicit
	}
	return cursors.Definition{Config: cfg, Action: server.ActionCreate}
}

// restoreBacking recreates the cursors of a consumer without acknowledgements that the failed leader of a part had in memory.
func (s *ephemerals) restoreBacking(ctx context.Context, one *session) {
	defer s.locks.Lock(one.name)()
	for _, part := range one.parts() {
		if _, err := s.reader.consumers.Info(ctx, part, one.name); !errors.Is(err, cursors.ErrNoConsumer) {
			continue
		}
		d := s.backingOf(&one.stream, one.ephemeral)
		if d.Resume = one.resumeOf(part); d.Resume != nil {
			_, _, _ = s.reader.consumers.Define(ctx, part, d) // the caller checks the result
		}
	}
}

// resumeOf returns where the cursor on a part continues, or nil if the session is closed.
func (s *session) resumeOf(part geo.CommitLog) *cursors.Resume {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	src := s.sourceOf(part)
	return &cursors.Resume{Position: src.received, Latest: src.latest}
}

// inUse reports whether an ephemeral consumer or a group has the name. The caller must hold its lock.
func (s *ephemerals) inUse(stream *Stream, name string) bool {
	one := s.sessions.get(stream, name)
	isEphemeral := one != nil && one.ephemeral != nil
	return isEphemeral || s.catalog.Group(name) != nil
}

func (s *ephemerals) deleteBacking(ctx context.Context, name string, sources []*source) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	parallel(len(sources), func(i int) error { // on failure, backingThreshold removes the consumer
		return s.reader.consumers.Remove(ctx, sources[i].part, name)
	})
}

// ephemeralInfo returns the info of an ephemeral consumer. If a cursor is gone and cannot be restored, so is the consumer.
func (s *ephemerals) ephemeralInfo(ctx context.Context, one *session) (*server.ConsumerInfo, error) {
	e, parts := one.ephemeral, one.parts()
	infos := make([]*server.ConsumerInfo, len(parts))
	err := errors.Join(parallel(len(parts), func(i int) (err error) {
		infos[i], err = s.reader.consumers.Info(ctx, parts[i], one.name)
		return err
	})...)
	if isAbsent(err) {
		one.mu.Lock()
		defer one.mu.Unlock()
		if one.merges() && errors.Is(err, cursors.ErrNoConsumer) {
			one.suspect = true
			return nil, errors.New("the consumer is being restored after the failure of a broker")
		}
		one.abort()
		return nil, server.NewJSConsumerNotFoundError()
	}
	if err != nil {
		return nil, err
	}
	cfg := e.cfg
	total := &server.ConsumerInfo{Config: &cfg, Created: e.created, NumWaiting: one.numWaiting()}
	for _, info := range infos {
		addCounts(total, info)
	}
	one.mu.Lock()
	defer one.mu.Unlock()
	showPause(total, one.pausedUntil)
	total.PriorityGroups = one.priority.States(&cfg)
	total.PushBound = e.cfg.DeliverSubject != "" && one.sender.Bound(e.cfg.DeliverSubject, e.cfg.DeliverGroup)
	if e.cursor != nil { // the cursors count messages that the session has read ahead
		total.NumPending += total.Delivered.Consumer - min(one.delivered, total.Delivered.Consumer)
		total.Delivered.Consumer, total.Delivered.Stream = one.delivered, e.cursor.last
		total.AckFloor = total.Delivered
	}
	return total, nil
}

// refreshEphemeral checks that the cursors still exist, creates the missing ones, and renews the bookmark.
func (s *ephemerals) refreshEphemeral(ctx context.Context, one *session, suspect bool) {
	if suspect {
		short, cancel := context.WithTimeout(ctx, partTimeout)
		if one.merges() {
			s.restoreBacking(short, one)
		}
		_, err := s.ephemeralInfo(short, one)
		cancel()
		one.noteHealth(err)
	}
	for _, part := range one.missingParts() {
		s.addMissing(ctx, one, part)
	}
	if !one.ephemeral.needsBookmark() {
		return
	}
	delay := bookmarkInterval
	if err := s.saveBookmark(ctx, &one.stream, one.ephemeral); err != nil {
		s.log.Debug("could not store the start of an ordered consumer, retrying", "consumer", one.name, "error", err)
		delay = bookmarkRetry
	}
	one.ephemeral.start.saveAgainIn(delay)
}

// addMissing creates the cursor on a part that has none yet. After a failure it is called again later.
func (s *ephemerals) addMissing(ctx context.Context, one *session, part geo.CommitLog) {
	e := one.ephemeral
	e.adding.Lock()
	defer e.adding.Unlock()
	if !slices.Contains(one.missingParts(), part) {
		return
	}
	var floor geo.Offset
	if e.cursor != nil {
		floor = e.cursor.position()[part]
	}
	if src, _ := s.createBacking(ctx, &one.stream, part, e, floor); src != nil {
		one.addSources([]*source{src})
	}
}

// unavailableTimeout is how long a cursor may be unavailable. The broker with the only copy of its part may be gone for good.
const unavailableTimeout = 5 * time.Second

// cleanUp deletes the cursors of a closed session, unless the name is in use again.
func (s *ephemerals) cleanUp(one *session) {
	defer s.locks.Lock(one.name)()
	if !s.inUse(&one.stream, one.name) {
		s.deleteBacking(context.Background(), one.name, one.close(""))
	}
}
