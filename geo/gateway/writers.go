package gateway

import (
	"context"
	"fmt"
	"time"

	"geomq/internal/sys"
)

// downstreamWriter forwards data from a backend to the client.
type downstreamWriter struct {
	session *session
	from    *backendConn
}

func (w *downstreamWriter) Write(p []byte) (int, error) {
	t := w.session.tracker.Load()
	if t != nil {
		t.observeBackend(p) // before the write, because the client's acknowledgement could otherwise be observed first
	} else {
		w.session.balance.received.Add(int64(len(p)))
	}
	n, err := write(w.session.clientStream, p)
	w.from.counters.sent.Add(int64(n))
	if t == nil {
		w.session.noteTraffic()
		return n, err
	}
	if err != nil {
		return n, err
	}
	return n, w.session.repeatGreeting(w.from, t)
}

// upstreamWriter forwards data from the client to its current backend. It keeps the session's turn until the end of an
// operation, so that a move never splits one.
type upstreamWriter struct {
	session *session
	hasTurn bool
	// subject is the subject of the client's last publish. The next write may start in the middle of a message.
	subject string
	// encrypted is set if the client's TLS is passed through.
	encrypted bool
	// held is how long the current write has been delayed.
	held time.Duration
}

func (w *upstreamWriter) Write(p []byte) (written int, err error) {
	s := w.session
	if err := w.throttle(p); err != nil {
		return 0, err
	}
	for written < len(p) {
		if !w.takeTurn() {
			return written, errEnded
		}
		part := p[written:]
		consumed := len(part)
		atBoundary := true
		if t := s.tracker.Load(); t != nil {
			part, consumed, atBoundary = t.observeClient(part, s.leaving.Load())
			if err := w.throttleBatches(t); err != nil {
				return written, err
			}
		} else {
			s.noteTraffic()
		}
		n, err := write(s.upstream.stream, part)
		s.upstream.counters.received.Add(int64(n))
		if err != nil {
			return written, err
		}
		written += consumed
		if atBoundary {
			w.hasTurn = false
			<-s.turn
		}
	}
	return written, nil
}

// takeTurn blocks during a move. It reports false if the session has ended instead.
func (w *upstreamWriter) takeTurn() bool {
	if w.hasTurn {
		return true
	}
	select {
	case w.session.turn <- struct{}{}:
		w.hasTurn = true
	case <-w.session.ctx.Done():
	}
	return w.hasTurn
}

// throttle delays publishes to topics that have a Throttle. Consumer acknowledgements and requests are delayed only if
// they are in the same read as a publish.
func (w *upstreamWriter) throttle(p []byte) error {
	w.held = 0
	if w.encrypted && !w.session.balance.mayPublish(len(p)) {
		return nil
	}
	throttles := &w.session.gateway.throttles
	if !throttles.active.Load() {
		return nil
	}
	if w.encrypted {
		w.subject = anySubject
	} else if subject, ok := published(p); ok {
		w.subject = subject
	}
	return w.hold(w.subject)
}

// throttleBatches is like throttle for the messages in batches, whose subjects only the tracker finds.
func (w *upstreamWriter) throttleBatches(t *tracker) error {
	if !w.session.gateway.throttles.active.Load() {
		return nil
	}
	for _, subject := range t.takeBatched() {
		if w.session.leaving.Load() { // a move waits for the end of this batch
			return nil
		}
		if err := w.hold(subject); err != nil {
			return err
		}
	}
	return nil
}

// hold returns once the current write has been delayed for as long as a subject's Throttle asks.
func (w *upstreamWriter) hold(subject string) error {
	s := w.session
	missing := s.gateway.throttles.hold(s.current().backend.Region, subject, time.Now()) - w.held
	if missing <= 0 {
		return nil
	}
	w.held += missing
	if !sys.Sleep(s.ctx, missing) {
		return fmt.Errorf("the connection ended while it was throttled: %w", context.Cause(s.ctx))
	}
	return nil
}
