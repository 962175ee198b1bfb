package cursors

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/backpressure"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/dedupe"
	"geomq/dedupe/copies"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// Reasons distinguishes deleted entries from lost ones.
type Reasons interface {
	// Explained returns the offsets of a log that have a recorded reason for having no entry.
	Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error)
}

// Damage tracks the damage in a broker's copies of logs. *blocks.Manager implements it.
type Damage interface {
	// LostFront returns the offsets before a copy's first one that were lost, and not removed by retention.
	LostFront(id geo.CommitLog, first geo.Offset) geo.Range
	// Suspect has the block file at an offset checked.
	Suspect(stream string, offset geo.Offset)
}

// Groups has the node's knowledge about other parts and regions. Only the methods with a context may block.
type Groups interface {
	// Group returns the definition of a group, or nil.
	Group(name string) *group.Definition
	// Deliverable returns the last offset of a part that groups may receive. The channel is closed when that may have risen.
	Deliverable(id geo.CommitLog) (geo.Offset, <-chan struct{})
	// SkipCopy reports whether an incarnation of a group has processed a copy of a message among the candidates.
	SkipCopy(ctx context.Context, name string, life uint64, message dedupe.Location, candidates []dedupe.Location) bool
	// WarnOfCopies reports why copies may be missed.
	WarnOfCopies(log geo.LogName, reason string)

	// Parts lists the parts of a log. OffsetsOf and EntriesOf read one that only other brokers store.
	Parts(log geo.LogName) []geo.CommitLog
	OffsetsOf(ctx context.Context, id geo.CommitLog) (geo.Range, error)
	EntriesOf(ctx context.Context, id geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error]
}

// Config describes a Service.
type Config struct {
	// Name is the broker's name, and Brokers the size of its cluster.
	Name    string
	Brokers int
	// Token is the secret part of the state stream's subjects.
	Token      string
	MaxPayload int
	Server     func() *server.Server // returns the running server
	// CheckInbox returns an error if messages may not be delivered to a client's subject.
	CheckInbox func(subject string) error
	Damage     Damage
	Memory     *backpressure.Controller
	// Reasons is nil if every absent entry counts as deleted.
	Reasons Reasons
	// Groups is nil if the cursors deliver every message.
	Groups Groups
	Log    *slog.Logger
}

// Service runs the cursors of the parts that one broker leads. It is safe for concurrent use.
type Service struct {
	cfg     Config
	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	started chan struct{} // closed once api is set
	api     *jsapi.Client
	state   stateStream
	senders embedded.Senders
	running sync.WaitGroup

	starting sync.Mutex // held while a goroutine is started, and by Close
	parts    sync.Map   // has a *part for each stream
	indexes  sync.Map   // has a *copies.Index for each log whose groups have received a message with an ID
}

// NewService returns a Service, which must be closed. It reports lasting failures through ctx.
func NewService(ctx context.Context, cfg Config) *Service {
	s := &Service{cfg: cfg, started: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return s
}

// Start loads the cursors, and follows the broker's leaderships until Close.
func (s *Service) Start(api *jsapi.Client) {
	s.api = api
	s.state.init(api, &s.cfg)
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
	names, _ := private.Names(s.cfg.Server(), datadir.AppAccount) // none while JetStream is stopped
	for _, name := range names {
		if p := s.lead(name); p != nil && p.count.Load() == 0 && !p.leads() {
			p.stop(errDeposed) // a part with cursors checks by itself
		}
	}
}

// Elected starts a part as soon as the server has completed its election. It does not block.
func (s *Service) Elected(stream string) {
	if _, ok := partID(stream); !ok {
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(s.ctx, tickInterval)
		defer cancel()
		sys.Poll(ctx, 2*time.Millisecond, func() bool { return s.lead(stream) != nil })
	}()
}

// partID returns the log in a stream, or false if the stream can have no groups.
func partID(stream string) (geo.CommitLog, bool) {
	if strings.HasPrefix(stream, jsapi.SealsPrefix) {
		return geo.CommitLog{}, false
	}
	id, err := geo.ParseCommitLog(stream)
	return id, err == nil && !id.Log.Internal()
}

// find returns the running part of a stream, or nil.
func (s *Service) find(stream string) *part {
	if found, ok := s.parts.Load(stream); ok && !found.(*part).stopped() {
		return found.(*part)
	}
	return nil
}

// lead is like find, but starts the part if this broker leads the stream.
func (s *Service) lead(stream string) *part {
	if p := s.find(stream); p != nil {
		return p
	}
	id, ok := partID(stream)
	if !ok || !s.leads(stream) {
		return nil
	}
	p, err := newPart(s, id)
	if err != nil { // the stream does not exist, or its server is stopping
		return nil
	}
	s.starting.Lock()
	defer s.starting.Unlock()
	if running := s.find(stream); running != nil || s.ctx.Err() != nil {
		p.stop(errDeposed)
		return running
	}
	previous, _ := s.parts.Swap(stream, p)
	if previous != nil {
		previous.(*part).intake.close()
	}
	p.intake.open()
	s.running.Go(func() {
		p.run()
		s.parts.CompareAndDelete(stream, p)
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

func (s *Service) leads(stream string) bool {
	return !s.clustered() || jsapi.IsStreamLeader(s.cfg.Server(), stream)
}

// Parts returns the logs that this broker serves.
func (s *Service) Parts() (ids []geo.CommitLog) {
	for _, p := range s.parts.Range {
		if p := p.(*part); p.serving() {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// Count returns the number of cursors on a stream, or false if this broker does not serve it.
func (s *Service) Count(stream string) (int, bool) {
	if p := s.find(stream); p != nil && p.serving() {
		return int(p.count.Load()), true
	}
	return 0, false
}

// Counts returns the results of Count that are not zero.
func (s *Service) Counts() map[string]int {
	counts := map[string]int{}
	for stream := range s.parts.Range {
		if n, _ := s.Count(stream.(string)); n > 0 {
			counts[stream.(string)] = n
		}
	}
	return counts
}

// Prepare creates the state stream, or adapts it to the broker's configuration. After a success, it does nothing.
func (s *Service) Prepare(ctx context.Context) error {
	if s.state.prepared.Load() {
		return nil
	}
	return s.state.prepare(ctx)
}

// EnsureStateStream creates the state stream if there is none. In a cluster, that fails until enough brokers for all copies have started.
func (s *Service) EnsureStateStream(ctx context.Context) error {
	if s.hasStateStream() {
		return nil
	}
	err := s.Prepare(ctx)
	if err != nil && s.clustered() {
		return fmt.Errorf("%w; consumer groups wait for that stream, so start all brokers of %s", err, s.api.Cluster)
	}
	return err
}

// hasStateStream reports whether the state stream is known to exist.
func (s *Service) hasStateStream() bool {
	_, err := s.api.LocalStore(jsapi.CursorsStream)
	return err == nil || s.state.seen.Load()
}

// Flush waits briefly until all changes are stored. Call it before the server is restarted.
func (s *Service) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	for _, id := range s.Parts() {
		if n, _ := s.Count(id.Stream()); n > 0 {
			_ = s.Client(id).Commit(ctx) // otherwise the last acknowledged messages are redelivered
		}
	}
}

// Forget removes the stored state of a log that was removed.
func (s *Service) Forget(ctx context.Context, id geo.CommitLog) {
	if !s.hasStateStream() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = s.state.of(id).Trim(ctx, 0) // otherwise the next stream of that name ignores and replaces it
}
