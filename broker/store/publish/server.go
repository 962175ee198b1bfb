package publish

import (
	"bytes"
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/gate"
	"geomq/broker/server/wire"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/batch"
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
	out      queueSender
	conn     atomic.Pointer[wire.Conn] // the latest connection
	changed  sys.Signal                // the subscriptions may have to change
	stopped  chan struct{}             // closed when Run has returned

	// version counts the changes, and applied is the last one that the subscriptions reflect.
	applied  atomic.Uint64
	progress sys.Notifier // applied has changed

	mu       sync.Mutex // guards the fields below; acquired before the Writer's lock
	version  uint64
	sources  map[geo.CommitLog][]source
	draining bool
}

// source is a subscription of a part.
type source struct {
	part    geo.CommitLog
	subject string
	prefix  string // precedes the subject to which the producer has published
	shares  bool
}

// queueSender sends replies through the current queue. Without one they are lost, and their producers retry.
type queueSender struct {
	queue atomic.Pointer[SendQueue]
	ready sys.Signal
	local *LocalParts
}

func (s *queueSender) Notify() { s.ready.Notify() }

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
	s := &Server{broker: broker, log: log, w: w, changed: sys.NewSignal(), stopped: make(chan struct{}), sources: map[geo.CommitLog][]source{}}
	s.out.ready = sys.NewSignal()
	s.out.local = broker.Local
	s.ingester = NewIngester(w, &s.out, cfg)
	return s
}

// Run serves until ctx is cancelled, or until the Writer has failed and all committed messages are answered. It returns that reason.
func (s *Server) Run(ctx context.Context) error {
	defer close(s.stopped)
	var connection sync.WaitGroup
	defer connection.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connection.Go(func() { s.broker.stayConnected(ctx, sys.Task{Name: "receive publishes"}, s.serve) })

	tick := time.NewTimer(sys.UntilTick(tickInterval))
	defer tick.Stop()
	var reported uint64
	var reportedAt time.Time
	for {
		select {
		case <-s.out.ready:
			s.flush()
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
			s.changed.Notify()
		}
		if dropped := s.ingester.Dropped(); dropped > reported && now.Sub(reportedAt) >= warnInterval {
			s.log.Warn("discarded publishes without a reply, because they arrive faster than they can be stored", "count", dropped-reported)
			reported = dropped
			reportedAt = now
		}
	}
}

// flush sends the committed replies. If the queue is gone, it ends the subscriptions, so that no more messages are stored without one.
func (s *Server) flush() {
	if err := s.findQueue(); err != nil {
		if conn := s.conn.Load(); conn != nil {
			_ = conn.Close() // the next connection reports the error
		}
	}
	s.ingester.Flush()
}

func (s *Server) findQueue() error {
	queue, err := s.broker.SendQueue()
	if err == nil {
		s.out.queue.Store(&queue)
	}
	return err
}

// Update adds or changes parts, and removes those without topics. Call it also when a part was opened or closed, with or without
// that part. It returns once exactly the open parts have subscriptions on this broker. After an error, the change still applies.
func (s *Server) Update(ctx context.Context, parts ...Part) error {
	s.mu.Lock()
	for _, p := range parts {
		s.ingester.SetPart(p)
		s.sources[p.ID] = s.sourcesOf(p)
		if len(p.Topics) == 0 {
			delete(s.sources, p.ID)
		}
	}
	s.version++
	version := s.version
	s.changed.Notify()
	s.mu.Unlock()

	for {
		progress := s.progress.Receive()
		if s.applied.Load() >= version {
			return nil
		}
		select {
		case <-progress:
		case <-s.stopped:
			return ErrStopped
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Server) sourcesOf(p Part) []source {
	prefix := ""
	if p.Spread.Several() {
		prefix = gate.QueuesPrefix(p.ID.Log, p.Spread, s.broker.Token) + p.ID.Queue.Label() + "." + gate.QueueInfix
	}
	all := []source{{part: p.ID, subject: s.broker.shareSubject(p.ID, p.Spread), shares: true}}
	for _, topic := range p.Topics {
		all = append(all, source{part: p.ID, subject: prefix + string(topic), prefix: prefix})
	}
	return all
}

// Drain ends all subscriptions for good, and returns once every message that was received is committed and answered, also by a
// Confirmer. Call it while Run is running, before a handover begins. Other brokers route messages here until they have learnt of
// the change, and those time out unless their gates were closed first.
func (s *Server) Drain(ctx context.Context) error {
	s.mu.Lock()
	s.draining = true
	s.mu.Unlock()
	if err := s.Update(ctx); err != nil {
		return err
	}
	if !sys.Poll(ctx, time.Millisecond, func() bool { return s.ingester.Idle() || sys.IsClosed(s.stopped) }) {
		return context.Cause(ctx)
	}
	if err := s.commit(ctx); err != nil { // for the messages without a reply subject
		return err
	}
	return awaitSent(ctx, s.conn.Load(), *s.out.queue.Load())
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

// serve maintains the subscriptions of one connection.
func (s *Server) serve(ctx context.Context, conn *wire.Conn) error {
	if err := s.findQueue(); err != nil {
		return err
	}
	s.conn.Store(conn)
	subs := map[source]*wire.Sub{}
	defer func() {
		for src := range subs {
			s.broker.Local.remove(s, src)
		}
	}()
	termEnded := s.w.Done()
	for {
		wanted, version := s.wanted()
		if err := s.subscribe(ctx, conn, subs, wanted); err != nil {
			return err
		}
		s.applied.Store(version)
		s.progress.Notify()
		select {
		case <-s.changed:
		case <-termEnded:
			termEnded = nil
		case <-conn.Done():
			return conn.Err()
		case <-ctx.Done():
			return nil
		}
	}
}

// wanted returns the sources of the open parts.
func (s *Server) wanted() (wanted map[source]bool, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.w.Lock()
	defer s.w.Unlock()
	select {
	case <-s.changed: // the result includes that change
	default:
	}
	wanted = map[source]bool{}
	if s.draining || s.w.Err() != nil {
		return wanted, s.version
	}
	for id, sources := range s.sources {
		if tail := s.w.Tail(id); tail != nil && tail.Open() {
			for _, src := range sources {
				wanted[src] = true
			}
		}
	}
	return wanted, s.version
}

// subscribe changes subs into wanted. It removes before it adds, because a message that matches two would be stored twice.
func (s *Server) subscribe(ctx context.Context, conn *wire.Conn, subs map[source]*wire.Sub, wanted map[source]bool) error {
	var obsolete []*wire.Sub
	for src, sub := range subs {
		if !wanted[src] {
			obsolete = append(obsolete, sub)
			delete(subs, src)
			s.broker.Local.remove(s, src)
		}
	}
	if err := conn.Drain(ctx, obsolete...); err != nil {
		return err
	}
	for src := range wanted {
		if subs[src] != nil {
			continue
		}
		sub, err := conn.Subscribe(src.subject, s.handler(src, conn.ClientID()))
		if err != nil {
			return err
		}
		subs[src] = sub
		s.broker.Local.add(s, src, conn.ClientID())
	}
	return conn.Ping(ctx)
}

func (s *Server) handler(src source, connection uint64) func(*wire.Msg) {
	if src.shares {
		return func(m *wire.Msg) {
			messages, err := batch.DecodeMessages(nil, m.Body)
			if err != nil {
				return
			}
			queue := *s.out.queue.Load()
			for copied := range s.subscribed(src.part, messages, connection) {
				queue.Send(string(copied.Subject), "", copyReply, headerOfCopy(copied.Header), copied.Body)
			}
			s.ingester.PublishShare(src.part, m.Reply, messages, time.Now())
		}
	}
	prefix := []byte(src.prefix)
	return func(m *wire.Msg) {
		// A consumer that delivers to this subscription names another subject.
		if subject, found := bytes.CutPrefix(m.Subject, prefix); found && string(m.Reply) != copyReply {
			s.ingester.Publish(src.part, &wire.Msg{Subject: subject, Reply: m.Reply, Header: m.Header, Body: m.Body}, time.Now())
		}
	}
}

// subscribed returns the messages of a share that core subscribers must receive. Only the leader's broker can tell which: at the
// others, a route's subscription to a topic may stand for the leader alone.
func (s *Server) subscribed(id geo.CommitLog, messages []batch.Message, connection uint64) iter.Seq[batch.Message] {
	return func(yield func(batch.Message) bool) {
		if id.Queue != geo.SoleQueue { // the gate's mapping hides a single publish from subscribers too
			return
		}
		queue := *s.out.queue.Load()
		subscribed := false
		for i, m := range messages {
			if i == 0 || !bytes.Equal(m.Subject, messages[i-1].Subject) {
				subscribed = queue.HasSubscriber(m.Subject, connection)
			}
			if subscribed && !yield(m) {
				return
			}
		}
	}
}
