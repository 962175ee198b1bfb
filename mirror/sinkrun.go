package mirror

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// sinkSession drives one Sink with this pipeline of goroutines:
//
//	receive ─▶ run (the machine) ─▶ unpack ─▶ apply ─▶ broker
//	            ▲   └─▶ check                            │
//	            └──────────────── applied ───────────────┘
//
// run never blocks on the later stages: the credit bounds the queued work, and the replica's last offset is fed back as
// a latest value, not through a queue.
type sinkSession struct {
	link    *Link
	log     *slog.Logger
	machine *Sink
	replica Replica
	open    func(ctx context.Context, hello []byte) (Conn, error) // dials the holder
	attempt *attempt                                              // released when the Welcome has been handled
	conn    Conn
	holder  geo.Region
	outbox  *positionOutbox

	start    time.Time
	in       chan received
	failures chan Failed
	applied  applied
	recorded atomic.Uint64  // number of the last deletion in the replica
	advanced sys.Signal     // makes run read the newest applied and recorded
	work     *queue[Action] // each an Apply, Leave, Delete, ReleaseWindow or releaseBatch
	checks   *queue[geo.Seal]
	trims    chan geo.Offset // the latest pending Trim, if any
	handed   geo.Offset      // last offset passed to the appender; used only by the apply stage
	sums     blockSums
	marks    applyMarks
	lag      lagTracker
	headAt   time.Time
	frameAt  time.Time       // arrival of the last frame; zero once its buffers are released
	welcome  time.Duration   // latency of the Welcome; 0 until it arrives
	retuned  <-chan struct{} // closed when the link's settings change
	throttle throttle
	pool     *CreditPool // nil for a fixed credit
	borrowed uint64      // credit borrowed from the pool
	end      *End
	group    sync.WaitGroup
	// These stages start with their first work, which an idle link may never have.
	startChecks, startTrims func()
}

// run is the only goroutine that touches the machine.
func (s *sinkSession) run(ctx context.Context, initial ReplicaState) End {
	ctx, cancel := context.WithCancel(ctx)
	defer s.group.Wait()
	defer cancel()
	s.start = time.Now()
	s.in, s.failures = make(chan received, 4), make(chan Failed, 4)
	s.advanced = sys.NewSignal()
	s.work, s.checks = newQueue[Action](), newQueue[geo.Seal]()
	s.trims = make(chan geo.Offset, 1)
	s.startChecks = sync.OnceFunc(func() { s.group.Go(func() { s.check(ctx) }) })
	s.startTrims = sync.OnceFunc(func() { s.group.Go(func() { s.trimAll(ctx) }) })
	defer s.work.close()
	defer s.checks.close()
	s.applied.begin(initial.Last)
	s.recorded.Store(initial.Deletions)
	s.step(ctx, Start{initial})
	if s.end != nil {
		return *s.end
	}
	defer s.conn.Close()
	defer func() { s.pool.resize(s.borrowed, 0) }()
	s.step(ctx, Tick{time.Since(s.start)}) // silence must not be counted from before the dial
	s.group.Go(func() { receiveAll(ctx, s.conn, s.in) })
	tick := time.NewTimer(s.link.cfg.Heartbeat)
	defer tick.Stop()
	answer := time.NewTimer(s.machine.cfg.Answer - time.Since(s.start))
	defer answer.Stop()
	s.throttle.due = time.NewTimer(maxLimiterPoll)
	defer s.throttle.due.Stop()
	for s.end == nil {
		stretch := s.machine.Stretch()
		s.step(ctx, s.next(ctx, tick, answer.C))
		if s.machine.Stretch() < stretch {
			tick.Reset(untilHeartbeat(s.link.cfg.Heartbeat))
		}
		s.updateThrottle(ctx)
		s.updateCredit(ctx)
		s.publish()
	}
	return *s.end
}

// next blocks until the next event.
func (s *sinkSession) next(ctx context.Context, tick *time.Timer, answer <-chan time.Time) Event {
	if s.machine.Streaming() {
		answer = nil
	}
	select {
	case <-ctx.Done():
		return Failed{CauseDone, "this node is shutting down"}
	case r := <-s.in:
		return s.arrived(r)
	case <-s.retuned:
		return Retuned{}
	case <-s.throttle.due.C:
		return Applied{s.applied.end(), s.recorded.Load()}
	case <-s.throttle.limiter.updated():
		return Applied{s.applied.end(), s.recorded.Load()}
	case <-s.advanced:
		return Applied{s.applied.end(), s.recorded.Load()}
	case <-s.outbox.filled:
		return s.outbox.take()
	case f := <-s.failures:
		return f
	case <-s.link.endRest:
		return restEnded{}
	case <-tick.C:
		tick.Reset(untilTick(s.link.cfg.Heartbeat, s.machine.Stretch()))
		s.releaseIfIdle()
		tuning, _ := s.link.tuned()
		otherLimiter := limiterFor(s.link.cfg.Dialer, s.holder, tuning.Purse) != s.throttle.limiter
		if otherLimiter || s.link.confirmRole() != s.machine.cfg.Confirm {
			return Retuned{}
		}
		s.step(ctx, frameConfigured(tuning.Frame))
		if path, ok := s.conn.(Counter); ok {
			s.step(ctx, BytesReceived{path.Came()})
		}
		return Tick{time.Since(s.start)}
	case <-answer:
		return Tick{time.Since(s.start)}
	}
}

func (s *sinkSession) arrived(r received) Event {
	s.link.stats.wire.Add(uint64(len(r.data)))
	ev := r.event()
	if received, ok := ev.(Received); ok {
		switch received.Message.(type) {
		case *Welcome, *Beat:
			s.headAt = time.Now()
		}
	}
	return ev
}

func (s *sinkSession) step(ctx context.Context, ev Event) {
	for _, action := range s.machine.Step(ev) {
		if failed := s.do(ctx, action); failed != nil {
			s.step(ctx, *failed)
			return
		}
	}
}

// do executes one action of the state machine.
func (s *sinkSession) do(ctx context.Context, action Action) *Failed {
	switch a := action.(type) {
	case Send:
		return s.send(ctx, a.Message)
	case Adopt:
		defer s.attempt.end(true) // creating the replica is most of the work
		return s.adopt(ctx, a)
	case Renew:
		s.attempt.end(true)
		if failed := s.renew(ctx, a); failed != nil {
			return failed
		}
		s.step(ctx, Renewed{})
	case Apply:
		s.frameAt = time.Now()
		s.link.stats.frames.Add(1)
		if a.Frame.Codec == storedChunk {
			s.link.stats.chunks.Add(1)
		}
		s.link.stats.raw.Add(uint64(a.Frame.Raw))
		s.work.put(a)
	case Leave, Delete, ReleaseWindow:
		s.work.put(a)
	case Check:
		s.startChecks()
		s.checks.put(a.Seal)
	case Trim:
		s.startTrims()
		select {
		case <-s.trims: // superseded by the newer one
		default:
		}
		s.trims <- a.First
	case End:
		s.end = &a
	}
	return nil
}

func (s *sinkSession) send(ctx context.Context, m Message) *Failed {
	if s.conn == nil {
		return s.dial(ctx, m)
	}
	limit := peerTimeout(s.link.cfg.Heartbeat)
	if m.Kind() == KindBye { // sent even if the session's context is cancelled
		ctx, limit = context.WithoutCancel(ctx), closeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := s.conn.Send(ctx, Encode(nil, m))
	if err != nil && m.Kind() != KindBye {
		return &Failed{CauseLost, err.Error()}
	}
	return nil
}

func (s *sinkSession) dial(ctx context.Context, hello Message) *Failed {
	ctx, cancel := context.WithTimeout(ctx, s.machine.cfg.Answer)
	defer cancel()
	conn, err := s.open(ctx, Encode(nil, hello))
	if err != nil {
		s.conn = deadConn{err}
		if errors.Is(err, ErrNoSource) {
			return &Failed{CauseAnswering, err.Error()}
		}
		return &Failed{CauseLost, err.Error()}
	}
	s.conn = conn
	if timed, ok := conn.(RoundTripper); ok {
		s.link.mu.Lock()
		defer s.link.mu.Unlock()
		s.link.status.RoundTrip = timed.RoundTrip()
		s.machine.cfg.RoundTrip = timed.RoundTrip()
	}
	return nil
}

// deadConn replaces a connection that could not be opened.
type deadConn struct{ err error }

func (d deadConn) Send(context.Context, []byte) error      { return d.err }
func (d deadConn) Receive(context.Context) ([]byte, error) { return nil, d.err }
func (d deadConn) Close() error                            { return nil }

// trimAll removes from the replica what the origin's retention has removed. It is a separate stage because the broker
// may be slow to trim.
func (s *sinkSession) trimAll(ctx context.Context) {
	for {
		select {
		case first := <-s.trims:
			err := s.replica.Trim(ctx, first)
			if records, ok := innermost(s.replica).(DeletionExpirer); ok && err == nil {
				err = records.ExpireDeletions(ctx, first)
			}
			if err != nil && ctx.Err() == nil {
				s.log.Warn("could not trim the replica to its origin's first offset; it retains more than necessary", "first", first, "error", err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// fail reports a failure to run. It is dropped if earlier failures are still queued.
func (s *sinkSession) fail(failed Failed) {
	select {
	case s.failures <- failed:
	default:
	}
}

// publish copies the session's state to the link's status.
func (s *sinkSession) publish() {
	head, fresh := s.machine.Head()
	l := s.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.status.Origin && s.headAt.After(l.lastHeartbeat.at) {
		l.lastHeartbeat.update(head, s.headAt, s.start, l.cfg.Heartbeat)
	}
	l.status.Resting = s.machine.rest.resting
	if l.status.Resting && s.headAt.After(l.confirmedAt) {
		l.confirmedAt = s.headAt
	}
	l.status.HeadAt = s.headAt
	l.status.Head = head
	l.status.Fresh = fresh
	l.status.Used = s.machine.InFlight()
	l.status.Unpaid = s.machine.Unpaid()
	l.status.Skipped = s.machine.Skipped()
	l.status.Applied = s.applied.end()
	l.status.Deletions = s.recorded.Load()
	s.lag.update(head.Last, l.status.Applied, time.Now())
	l.status.Credit, l.status.Window = s.machine.cfg.Credit+s.borrowed, s.machine.window()
	l.meter.sample(time.Now(), l.status.Unpaid > 0, 2*l.status.Used > l.status.Window, &l.stats)
	l.status.Behind = s.lag.since
}
