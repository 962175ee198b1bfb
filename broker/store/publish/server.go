package publish

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/gate"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	tickInterval = 100 * time.Millisecond
	// warnInterval is the minimum time between two warnings about dropped messages.
	warnInterval = 10 * time.Second
	// copyReply is the reply subject with which core subscribers receive a message of a batch. No part stores such a message again.
	copyReply = gate.BlockedSubject + "copy"
)

// Server connects an Ingester to the embedded server for one term of leadership. It is safe for concurrent use.
type Server struct {
	broker   Broker
	log      *slog.Logger
	w        *shard.Writer
	ingester *Ingester
	intake   intake
	out      queueSender
	stopped  chan struct{} // closed when Run has returned

	mu       sync.Mutex // guards the fields below; acquired before the Writer's lock
	sources  map[geo.CommitLog][]source
	subs     map[source]*subscription // at the current queue
	failure  error                    // of the last attempt to subscribe
	draining bool                     // the subscriptions have ended for good
}

// queueSender sends replies through the current queue. Without one they are lost, and their producers retry.
type queueSender struct {
	queue atomic.Pointer[SendQueue]
	ready sys.Signal
	local *LocalParts
}

func (s *queueSender) Notify() { s.ready.Notify() }

func (s *queueSender) uses(queue SendQueue) bool {
	current := s.queue.Load()
	return current != nil && *current == queue
}

func (s *queueSender) Send(r Reply) {
	if queue := s.queue.Load(); queue != nil && !s.local.complete(r) {
		(*queue).Send(string(r.Subject), "", "", r.Header, r.Body)
	}
	if r.Latency != nil {
		r.Latency(time.Since(r.Arrived))
	}
}

// NewServer returns a Server without parts.
func NewServer(w *shard.Writer, broker Broker, cfg Config, log *slog.Logger) *Server {
	s := &Server{
		broker: broker, log: log, w: w, stopped: make(chan struct{}),
		sources: map[geo.CommitLog][]source{}, subs: map[source]*subscription{},
	}
	s.intake.ready = sys.NewSignal()
	s.intake.backlog = cmp.Or(broker.Backlog, new(atomic.Int64))
	s.out.ready = sys.NewSignal()
	s.out.local = broker.Local
	s.ingester = NewIngester(w, &s.out, cfg)
	return s
}

// Run serves until ctx is cancelled, or until the Writer has failed and all committed messages are answered. It returns that reason.
func (s *Server) Run(ctx context.Context) error {
	defer close(s.stopped)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running.Go(func() { s.intake.run(ctx, s.receive) })
	running.Go(func() { // not in the loop below, which can wait for a stalled disk
		select {
		case <-s.w.Done():
		case <-ctx.Done():
		}
		s.unsubscribeForGood()
	})

	tick := time.NewTimer(sys.UntilTick(tickInterval))
	defer tick.Stop()
	receiving := sys.Task{Name: "receive publishes"}
	var reported uint64
	var reportedAt time.Time
	for {
		select {
		case <-s.out.ready:
			s.ingester.Flush()
			continue
		case <-tick.C:
			tick.Reset(sys.UntilTick(tickInterval))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		now := time.Now()
		if err := s.ingester.Tick(now); err != nil {
			if s.ingester.Idle() {
				return err
			}
			s.unsubscribeForGood()
		}
		receiving.Report(ctx, s.followQueue())
		if dropped := s.ingester.Dropped() + s.intake.dropped.Load(); dropped > reported && now.Sub(reportedAt) >= warnInterval {
			s.log.Warn("discarded publishes without a reply, because they arrive faster than they can be stored", "count", dropped-reported)
			reported = dropped
			reportedAt = now
		}
	}
}

// Update adds or changes parts, and removes those without topics. Call it also when a part was opened or closed, with or without
// that part. It returns once exactly the open parts have subscriptions on this broker, and all earlier messages are decided.
// After an error, the change still applies.
func (s *Server) Update(ctx context.Context, parts ...Part) error {
	if err := s.setParts(parts); err != nil {
		return err
	}
	return s.intake.flush(ctx)
}

func (s *Server) setParts(parts []Part) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range parts {
		s.ingester.SetPart(p)
		s.sources[p.ID] = s.sourcesOf(p)
		if len(p.Topics) == 0 {
			delete(s.sources, p.ID)
		}
	}
	s.failure = s.resubscribe()
	return s.failure
}

// Drain ends all subscriptions for good, and returns once every message that was received is committed and answered, also by a
// Confirmer. Call it while Run is running, before a handover begins. Other brokers route messages here until they have learnt of
// the change, and those time out unless their gates were closed first.
func (s *Server) Drain(ctx context.Context) error {
	s.unsubscribeForGood()
	if err := s.intake.flush(ctx); err != nil {
		return err
	}
	if !sys.Poll(ctx, time.Millisecond, func() bool { return s.ingester.Idle() || sys.IsClosed(s.stopped) }) {
		return context.Cause(ctx)
	}
	if err := s.commit(ctx); err != nil { // for the messages without a reply subject
		return err
	}
	if queue := s.out.queue.Load(); queue != nil {
		return s.broker.awaitSent(ctx, *queue)
	}
	return nil
}

func (s *Server) commit(ctx context.Context) error {
	done := make(chan error, 1)
	s.w.Lock()
	if err := s.w.Err(); err != nil {
		done <- err
	} else {
		s.w.After(func(err error) { done <- err })
	}
	s.w.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
