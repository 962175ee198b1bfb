package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
)

// closeTimeout limits the time spent on sending the peer the reason why a session ends.
const closeTimeout = 250 * time.Millisecond

// sourceSession drives one Source.
type sourceSession struct {
	machine *Source
	conn    Conn
	held    HeldLog
	proof   ProveConfig // how held is read
	front   Reader      // opened by readFront, or nil
	log     *slog.Logger
	sources *Sources
	// reconfigured is closed when the session must consult Sources.Denies and Sources.Watches again.
	reconfigured <-chan struct{}

	start  time.Time
	in     chan received
	frames chan *Frame
	events chan Event // results from the session's goroutines
	looks  chan Look
	seeks  chan Seek
	// batches counts the batches that the log's reader has returned.
	batches  atomic.Uint64
	packing  packing
	ended    bool
	starving starving
	group    sync.WaitGroup
}

type received struct {
	data []byte
	err  error
}

func (s *sourceSession) wait() {
	s.group.Wait()
	if s.front != nil {
		s.front.Close()
	}
}

// run is the only goroutine that touches the machine.
func (s *sourceSession) run(ctx context.Context, opened Opened) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.start = time.Now()
	s.in, s.frames = make(chan received, 16), make(chan *Frame, 1)
	s.events, s.seeks = make(chan Event, 8), make(chan Seek, 1)
	s.looks = make(chan Look, 1)
	s.step(ctx, opened)
	if s.ended {
		return
	}
	s.reportProgress(Progress{Region: opened.Hello.To, Last: max(opened.Hello.From, 1) - 1, Flushed: opened.Hello.Flushed, Opening: true})
	s.group.Go(func() { receiveAll(ctx, s.conn, s.in) })
	s.group.Go(func() { s.watch(ctx) })
	tick := time.NewTimer(s.machine.Heartbeat())
	defer tick.Stop()
	for !s.ended {
		stretch := s.machine.Stretch()
		var frames chan *Frame
		if s.machine.Wants() {
			frames = s.frames
		}
		s.starving.set(frames == nil)
		select {
		case <-ctx.Done():
			s.step(context.WithoutCancel(ctx), Failed{CauseDone, "the source's node is shutting down"})
		case r := <-s.in:
			s.receive(ctx, r.event())
		case f := <-frames:
			s.step(ctx, Packed{f})
		case ev := <-s.events:
			s.step(ctx, ev)
		case <-s.reconfigured:
			s.step(ctx, s.reconfigure())
		case <-tick.C:
			tick.Reset(untilTick(s.machine.Heartbeat(), stretch))
			s.step(ctx, Tick{time.Since(s.start)})
		}
		if s.machine.Stretch() < stretch {
			tick.Reset(untilHeartbeat(s.machine.Heartbeat()))
		}
	}
}

// reconfigure ends the session if its sink may no longer replicate the log. The sink's next session is refused with the reason.
func (s *sourceSession) reconfigure() Event {
	s.reconfigured = s.sources.Reconfigured()
	if s.sources.Denies != nil && s.sources.Denies(s.proof.Log, s.machine.hello.To) != "" {
		return Failed{CauseDone, "the log's regions have changed"}
	}
	return restEnded{}
}

// receive passes a message of the sink to the machine, and acts on it once the machine has accepted it.
func (s *sourceSession) receive(ctx context.Context, ev Event) {
	s.step(ctx, ev)
	if s.ended {
		return
	}
	received, _ := ev.(Received)
	switch m := received.Message.(type) {
	case *Credit:
		s.packing.path.answered(time.Since(s.start))
		s.reportProgress(Progress{Region: s.machine.hello.To, Last: m.Applied, Flushed: s.machine.hello.Flushed})
	case *relayed:
		s.reportProgress(Progress{Region: m.region, Last: m.last, Flushed: m.flushed, Opening: true, Relays: m.relays})
	case *resize:
		s.packing.size.Store(int64(max(m.frame, minFrame)))
	case *receipt:
		s.packing.path.received(byteMark{m.received, time.Now()})
	}
}

func (s *sourceSession) reportProgress(p Progress) {
	if s.sources.Progress != nil && !s.machine.hello.Standby {
		p.Log = s.proof.Log
		s.sources.Progress(p)
	}
}

// event converts the result of a Receive into an event.
func (r received) event() Event {
	switch {
	case errors.Is(r.err, ErrNoSource):
		return Failed{CauseAnswering, "no geomq source answers there"}
	case r.err != nil:
		return Failed{CauseLost, r.err.Error()}
	}
	m, err := Decode(r.data)
	if err != nil {
		return Failed{CauseDamaged, err.Error()}
	}
	return Received{m}
}

func receiveAll(ctx context.Context, conn Conn, in chan<- received) {
	for {
		data, err := conn.Receive(ctx)
		select {
		case in <- received{data, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

func (s *sourceSession) step(ctx context.Context, ev Event) {
	for _, action := range s.machine.Step(ev) {
		switch a := action.(type) {
		case Send:
			if f, ok := a.Message.(*Frame); ok && f.Raw >= minTimedFrame && s.machine.hello.Chunks {
				s.packing.path.sent(byteMark{s.machine.bytes, time.Now()})
			}
			if failed := s.send(ctx, a.Message); failed != nil {
				s.step(ctx, *failed)
				return
			}
		case Read:
			s.packing.size.Store(int64(a.Frame))
			s.group.Go(func() { s.read(ctx, a) })
		case Look:
			s.looks <- a // never blocks: the machine waits for the answer before it asks again
		case Seek:
			s.seeks <- a // likewise
		case End:
			s.ended = true
			level := slog.LevelInfo
			if a.Cause.Halts() {
				level = slog.LevelWarn
			}
			s.log.Log(ctx, level, "link ended at its source", "cause", a.Cause, "reason", a.Text)
		}
	}
}

// send times out if the peer accepts nothing for the heartbeat timeout. A failure to send a Refusal is ignored, since
// the session is over.
func (s *sourceSession) send(ctx context.Context, m Message) *Failed {
	limit := peerTimeout(s.machine.Heartbeat())
	if m.Kind() == KindRefusal {
		limit = closeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := s.conn.Send(ctx, Encode(nil, m)); err != nil && m.Kind() != KindRefusal {
		return &Failed{CauseLost, err.Error()}
	}
	return nil
}

// watch executes the state machine's queries to the local broker.
func (s *sourceSession) watch(ctx context.Context) {
	for {
		var ev Event
		select {
		case <-ctx.Done():
			return
		case seek := <-s.seeks:
			seals, err := s.held.Seals(ctx, seek.First, seek.Last)
			if err != nil {
				s.log.Warn("could not read seals, retrying", "error", err)
			}
			ev = Sealed{seals}
		case look := <-s.looks:
			s.report(ctx, BatchesRead{s.batches.Load()})
			ev = s.look(ctx, look)
		}
		s.report(ctx, ev)
	}
}

// look reads the deletions after the extent, because a deletion is recorded before its entries are removed.
func (s *sourceSession) look(ctx context.Context, look Look) Event {
	extent, err := s.held.Extent(ctx)
	if err != nil {
		return Failed{CauseLocal, fmt.Sprintf("the holder's broker did not return the log's last offset: %v", err)}
	}
	deletions, err := s.held.Deletions(ctx, look.After)
	if err != nil {
		return Failed{CauseLocal, fmt.Sprintf("the holder's broker did not return the deletions: %v", err)}
	}
	watched := s.sources.Watches != nil && s.sources.Watches(s.proof.Log)
	return Headed{Extent: extent, Deletions: deletions, MayRest: !watched}
}

func (s *sourceSession) report(ctx context.Context, ev Event) {
	select {
	case s.events <- ev:
	case <-ctx.Done():
	}
}

// read packs the log into frames, starting at a.From, until the session ends.
func (s *sourceSession) read(ctx context.Context, a Read) {
	reader := s.front
	if reader == nil {
		var err error
		if reader, err = s.openReader(ctx, a.From); err != nil {
			s.report(ctx, readFailure(err))
			return
		}
		defer reader.Close()
	}
	p := &s.packing
	p.reader = reader
	p.next = a.From
	p.codec = a.Codec
	p.out = s.frames
	defer p.packer.Close()
	err := p.run(ctx)
	if ctx.Err() == nil {
		s.report(ctx, readFailure(err))
	}
}

func (s *sourceSession) openReader(ctx context.Context, from geo.Offset) (Reader, error) {
	proof := s.proof
	proof.Held = countedLog{tappedLog{proof.Held, &s.packing.chunks}, &s.batches}
	return Prove(ctx, proof, from)
}

// readFailure converts a reader's error into a session failure. A reader that withholds entries that failed
// verification supplies the Cause in its error.
func readFailure(err error) Failed {
	var cause interface{ Cause() Cause }
	if errors.As(err, &cause) {
		return Failed{cause.Cause(), err.Error()}
	}
	return Failed{CauseLocal, err.Error()}
}
