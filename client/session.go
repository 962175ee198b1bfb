package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/internal/logstream"
)

// errLost ends a session whose connection was lost.
var errLost = errors.New("connection lost")

// session is one connection of a follower. It never reconnects, because the same address may lead to another region
// next time, where origins and replicas have swapped roles.
type session struct {
	*follower
	js       jetstream.JetStream
	received chan Received
	// found receives newly discovered CommitLogs.
	found chan source
	// failed receives the error of a reader that cannot continue.
	failed  chan error
	readers sync.WaitGroup

	mu       sync.Mutex
	followed map[string]*streamReader // active readers by stream
	gone     map[string]bool          // streams that were deleted while being read
}

// session reads over one connection. If final is true, Follow must return err.
func (f *follower) session(ctx context.Context, each func(Received) error) (final bool, err error) {
	nc, err := f.picker.connect(ctx, f.cfg.URL, "geomq sub", f.cfg.Options)
	if err != nil {
		return false, err
	}
	js, err := jetstream.New(nc)
	if err != nil {
		nc.Close()
		return true, fmt.Errorf("follow %s: %w", f.cfg.Log, err)
	}
	if f.started {
		f.cfg.Logger.Info("reading resumed", "log", f.cfg.Log, "address", addressOf(nc))
	}
	f.at = f.cfg.Hooks.move(f.at, brokerOf(nc))
	inner, cancel := context.WithCancel(ctx)
	s := &session{
		follower: f, js: js, received: make(chan Received, followBatch),
		found: make(chan source), failed: make(chan error, 1), followed: map[string]*streamReader{}, gone: map[string]bool{},
	}
	defer s.readers.Wait()
	// Closing the connection ends requests that would outlive the context.
	defer context.AfterFunc(inner, nc.Close)()
	defer nc.Close()
	defer cancel()

	sources, err := s.discover(inner)
	if err != nil {
		return false, err
	}
	if len(sources) == 0 && !f.started {
		why := s.notFoundError(inner)
		if errors.Is(why, ErrNoLog) {
			return true, why
		}
		// The log may have been created after the first listing.
		if sources, _ = s.discover(inner); len(sources) == 0 {
			return false, why
		}
	}
	if sources, err = s.withinEnd(inner, sources); err != nil {
		return false, err
	}
	if f.cfg.From.new && !f.started && len(f.cfg.Cursor) == 0 && f.from.Since == 0 {
		f.from = now(inner, nc, sources)
	}
	if s.horizon != nil {
		s.horizon.Moved()
	}
	if err := s.fill(inner); err != nil {
		return false, err
	}
	if err := s.read(inner, sources...); err != nil {
		return true, err
	}
	f.started = true
	f.picker.served()
	if !f.cfg.To.isSet {
		s.readers.Go(func() { s.rediscover(inner) })
	}
	return s.deliver(inner, nc, each)
}

// deliver calls each on the goroutine that called Follow.
func (s *session) deliver(ctx context.Context, nc *nats.Conn, each func(Received) error) (final bool, err error) {
	closed := nc.StatusChanged(nats.CLOSED)
	if nc.IsClosed() {
		return false, connectionLostError(nc)
	}
	for !s.hasEnded() {
		if len(s.received) == 0 {
			if err := s.onIdle(); err != nil {
				return true, err
			}
		}
		select {
		case <-ctx.Done():
			return true, ctx.Err()
		case <-closed:
			return false, connectionLostError(nc)
		case err := <-s.failed:
			return !errors.Is(err, nats.ErrConnectionClosed) && withheld(err) == nil, err
		case found := <-s.found:
			if err := s.read(ctx, found); err != nil {
				return true, err
			}
		case r := <-s.received:
			if r.isEnd {
				delete(s.ends, r.Stream)
				continue
			}
			wanted, err := s.take(ctx, r)
			if err != nil {
				return errors.Is(err, logstream.ErrMetadata) || errors.Is(err, ErrCursor), err
			}
			if !wanted {
				continue
			}
			r.cursor = s.cursor
			if err := each(r); err != nil {
				return true, err
			}
			s.count++
			if s.count == s.cfg.Max {
				return true, nil
			}
		}
	}
	return true, nil
}

// take records that r was read, and reports whether it should be delivered.
func (s *session) take(ctx context.Context, r Received) (wanted bool, err error) {
	if err := s.refreshEpochs(ctx, r.Stream, r.Offset); err != nil {
		return false, err
	}
	if s.horizon != nil {
		if wanted, err = s.isFirstCopy(ctx, &r); err != nil {
			return false, err
		}
	}
	at := s.positions[r.Stream]
	at.read = r.Offset
	at.checked = r.Offset
	at.epoch = at.epochs.At(r.Offset)
	at.exact = true
	at.history = at.history.with(&r)
	at.since = time.Time{}
	s.positions[r.Stream] = at
	return wanted || s.horizon == nil, nil
}

// rediscover polls for new CommitLogs, and for new entries before a cursor, until ctx is cancelled.
func (s *session) rediscover(ctx context.Context) {
	ticker := time.NewTicker(s.cfg.Rediscover)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		sources, err := s.discover(ctx)
		if err != nil {
			s.cfg.Logger.Debug("could not list new logs", "log", s.cfg.Log, "error", err)
			continue
		}
		for _, one := range sources {
			if r := s.readerOf(one.stream); r != nil {
				s.recheckHistory(ctx, r, one)
				continue
			}
			select {
			case <-ctx.Done():
				return
			case s.found <- one:
			}
		}
	}
}

func (s *session) hasReader(stream string) bool { return s.readerOf(stream) != nil }

// readerOf returns the active reader of a stream, or nil.
func (s *session) readerOf(stream string) *streamReader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.followed[stream]
}

// isGone reports whether a stream was deleted, so that no reader needs to wait for it.
func (s *session) isGone(stream string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gone[stream]
}

// setReader records the reader of a stream, or removes it if r is nil.
func (s *session) setReader(stream string, r *streamReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r == nil {
		delete(s.followed, stream)
		return
	}
	s.followed[stream] = r
}

// read starts readers for the sources that have none, at their saved positions. All readers are registered before any
// starts, because they may have to wait for each other (see generations.go). The error wraps ErrCursor.
func (s *session) read(ctx context.Context, sources ...source) error {
	var started []*streamReader
	for _, one := range sources {
		if s.hasReader(one.stream) {
			continue
		}
		at, known := s.positions[one.stream]
		if !known {
			at = s.start(one)
			if id, err := geo.ParseCommitLog(one.stream); err == nil && s.horizon != nil && at.read > 0 {
				s.horizon.Resume(id, dedupe.TrailAfter(at.read))
			}
		}
		if err := at.checkEpoch(one); err != nil {
			return err
		}
		at.checked = 0
		if err := s.adopt(one.stream, &at, one.epochs); err != nil {
			return err
		}
		s.positions[one.stream] = at
		r := newStreamReader(one, at)
		r.until = s.ends[one.stream]
		s.setReader(one.stream, r)
		started = append(started, r)
	}
	for _, r := range started {
		s.readers.Go(func() { s.readOne(ctx, r) })
	}
	return nil
}

func (s *session) readOne(ctx context.Context, r *streamReader) {
	defer s.setReader(r.stream, nil)
	cfg := readConfig(r.source, r.at, s.cfg.Filter)
	cfg.Until = r.until
	cfg.OnStart = func(behind geo.Offset) {
		s.served.Store(true)
		r.lastDelivered = 0
		r.position.Store(uint64(behind))
	}
	if r.at.read > r.last { // no entry may arrive for a long time
		if err := s.checkHistory(ctx, r.source, r.at.history, r.last); err != nil {
			s.readerStopped(ctx, r.source, err)
			return
		}
	}
	err := logstream.Read(ctx, s.js, cfg, func(m logstream.Message) error {
		if m.Resumes { // the stream may have been replaced since the previous entry
			if err := s.checkHistory(ctx, r.source, r.at.history, m.Offset); err != nil {
				return err
			}
		}
		if logstream.IsFiller(m.Subject()) { // a placeholder for a hole, at a broker of 0.5.0
			return nil
		}
		if err := s.awaitGeneration(ctx, r, m.Offset); err != nil {
			return err
		}
		if err := s.enqueue(ctx, r, m); err != nil {
			return err
		}
		r.lastDelivered = m.Offset
		r.position.Store(uint64(m.Offset))
		return nil
	})
	s.readerStopped(ctx, r.source, err)
}

// readerStopped handles a reader that stopped before the session ended.
func (s *session) readerStopped(ctx context.Context, one source, err error) {
	switch {
	case ctx.Err() != nil:
	case err == nil, errors.Is(err, errPastEnd):
		s.reportEnd(ctx, one.stream)
	case errors.Is(err, logstream.ErrGone):
		s.cfg.Logger.Warn("log was deleted", "log", one.stream)
		s.mu.Lock()
		s.gone[one.stream] = true
		s.mu.Unlock()
		s.reportEnd(ctx, one.stream)
	default:
		select {
		case s.failed <- err:
		default: // another reader has already failed
		}
	}
}

func (s *session) enqueue(ctx context.Context, from *streamReader, m logstream.Message) error {
	r, err := receive(ctx, from.source, m, time.Now())
	if err != nil {
		return err
	}
	if s.cfg.To.precedes(&r) {
		return errPastEnd
	}
	if r.Time.Before(from.at.since) {
		return nil
	}
	from.at.since = time.Time{} // the origin's clock may step back
	from.at.history = from.at.history.with(&r)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case s.received <- r:
		return nil
	}
}
