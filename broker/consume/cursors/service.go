package cursors

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/dedupe/copies"
	"geomq/geo"
	"geomq/internal/sys"
)

// Service runs the cursors of the parts that one broker leads. It is safe for concurrent use.
type Service struct {
	cfg     Config
	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	started chan struct{} // closed by Start
	running sync.WaitGroup

	starting sync.Mutex // held while a goroutine is started, and by Close
	parts    sync.Map   // has a *leader for each geo.CommitLog
	indexes  sync.Map   // has a *copies.Index for each log whose groups have received a message with an ID

	// feedInbox receives the batches of other brokers' cursors for the feeds, which are keyed by their IDs.
	feedInbox string
	feeds     sync.Map
	lastFeed  atomic.Uint64
}

// NewService returns a Service, which must be closed. It reports lasting failures through ctx.
func NewService(ctx context.Context, cfg Config) *Service {
	s := &Service{cfg: cfg, started: make(chan struct{}), feedInbox: jsapi.NewInbox()}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return s
}

// Start loads the cursors, and follows the broker's leaderships until Close.
func (s *Service) Start() {
	close(s.started)
	s.running.Go(func() {
		for ok := true; ok; ok = sys.Tick(s.ctx, tickInterval) {
			s.Discover()
		}
	})
}

// Close stores the cursors, and waits until they have stopped.
func (s *Service) Close() {
	s.starting.Lock()
	s.cancel()
	s.starting.Unlock()
	s.running.Wait()
}

// Discover starts the parts that this broker leads. If it is called before a server accepts connections, no request of a
// member is lost.
func (s *Service) Discover() {
	for _, id := range s.cfg.Host.Parts() {
		if p := s.lead(id); p != nil && p.count.Load() == 0 && !p.elected() {
			p.stop(errDeposed) // a part with cursors checks by itself
		}
	}
}

// Elected starts a part as soon as this broker has been elected its leader. It does not block.
func (s *Service) Elected(id geo.CommitLog) {
	go func() {
		ctx, cancel := context.WithTimeout(s.ctx, tickInterval)
		defer cancel()
		sys.Poll(ctx, 2*time.Millisecond, func() bool { return s.lead(id) != nil })
	}()
}

// find returns the running leader of a part, or nil.
func (s *Service) find(id geo.CommitLog) *leader {
	if found, ok := s.parts.Load(id); ok && !found.(*leader).stopped() {
		return found.(*leader)
	}
	return nil
}

// lead is like find, but starts the leader if this broker has been elected.
func (s *Service) lead(id geo.CommitLog) *leader {
	if p := s.find(id); p != nil {
		return p
	}
	if !s.cfg.Host.Elected(id) {
		return nil
	}
	p, err := newLeader(s, id)
	if err != nil { // the part does not exist, or its store is stopping
		return nil
	}
	// A restart replaces the store before the server. A leader that began in between would subscribe at the stopped server.
	if _, err := s.cfg.Host.Sender(); err != nil {
		p.stop(err)
		return nil
	}
	s.starting.Lock()
	defer s.starting.Unlock()
	if running := s.find(id); running != nil || s.ctx.Err() != nil {
		p.stop(errDeposed)
		return running
	}
	if previous, found := s.parts.Load(id); found {
		previous.(*leader).intake.close()
	}
	p.intake.open()
	s.parts.Store(id, p) // only now, so that a concurrent Discover returns after the part has subscribed
	s.running.Go(func() {
		p.run()
		s.parts.CompareAndDelete(id, p)
	})
	return p
}

// start runs work in the background, unless the Service is closed.
func (s *Service) start(work func(context.Context)) {
	s.starting.Lock()
	defer s.starting.Unlock()
	if s.ctx.Err() == nil {
		s.running.Go(func() { work(s.ctx) })
	}
}

func (s *Service) indexOf(log geo.LogName) *copies.Index {
	index, known := s.indexes.Load(log)
	if !known {
		index, _ = s.indexes.LoadOrStore(log, copies.NewIndex(newSiblings(&s.cfg, log), s.start))
	}
	return index.(*copies.Index)
}

func (s *Service) clustered() bool { return s.cfg.Brokers > 1 }

// Parts returns the logs that this broker serves.
func (s *Service) Parts() (ids []geo.CommitLog) {
	for _, p := range s.parts.Range {
		if p := p.(*leader); p.serving() {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// Count returns the number of cursors on a part, or false if this broker does not serve it.
func (s *Service) Count(id geo.CommitLog) (int, bool) {
	if p := s.find(id); p != nil && p.serving() {
		return int(p.count.Load()), true
	}
	return 0, false
}

// Counts returns the results of Count that are not zero, by the names of the parts.
func (s *Service) Counts() map[string]int {
	counts := map[string]int{}
	for _, p := range s.parts.Range {
		if p := p.(*leader); p.count.Load() > 0 && p.serving() {
			counts[p.id.Stream()] = int(p.count.Load())
		}
	}
	return counts
}

// Flush waits briefly until all changes are stored. Call it before the server is restarted.
func (s *Service) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	for _, id := range s.Parts() {
		if p := s.find(id); p != nil {
			_ = p.do(ctx, func() error { // otherwise the last acknowledged messages are redelivered
				p.mustCommit = p.out.pending() || p.out.writing != nil
				return nil
			})
		}
	}
}
