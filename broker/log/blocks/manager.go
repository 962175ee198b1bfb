package blocks

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	maintainInterval = time.Second
	// minCheckpointBytes is the size from which a log has a checkpoint.
	minCheckpointBytes = 1 << 20
	// maxCheckpointSubjects is the server's own limit for writing an index, during which producers wait.
	maxCheckpointSubjects = 1_000_000
	// A checkpoint is renewed once checkpointBlocks blocks were added or removed, or after checkpointAge if any was.
	checkpointBlocks = 4
	checkpointAge    = 30 * time.Second
	// checkpointShare limits the checkpoints of a log to one part in this many of the time.
	checkpointShare = 100
)

// Config configures a Manager. See broker.Config for the fields.
type Config struct {
	Name, Data, Boot string
	Compressed       func(geo.CommitLog) bool
	TailLost         func(geo.CommitLog) error
	RepairsInPlace   bool
	HasStandbys      bool
	Log              *slog.Logger
	// Server returns the current server.
	Server func() *server.Server
}

// Manager maintains the block files of all logs of a broker. It is safe for concurrent use.
type Manager struct {
	cfg     Config
	api     *jsapi.Client // set by Start
	stop    func()
	running sync.WaitGroup

	overtaken sys.Signal // signals that retention has passed a log's reserved floor

	mu          sync.Mutex // guards the fields below; never held while a store is locked
	fronts      map[string]front
	guards      map[string]*guard
	suspects    map[string]geo.Ranges
	checkpoints map[string]checkpoint
	atStart     map[string]*startState // the copies that may still have missed a change of their limits
}

// checkpoint describes a stream's last checkpoint, or the last failed attempt.
type checkpoint struct {
	oldest, newest uint32
	at             time.Time
	took           time.Duration
	failed         bool
}

// New returns a Manager that has not been started.
func New(cfg Config) *Manager {
	return &Manager{
		cfg: cfg, stop: func() {}, overtaken: sys.NewSignal(),
		fronts: map[string]front{}, guards: map[string]*guard{}, suspects: map[string]geo.Ranges{}, checkpoints: map[string]checkpoint{},
	}
}

// Start maintains the logs, and serves their messages to the other brokers of a cluster, until Close.
func (m *Manager) Start(ctx context.Context, api *jsapi.Client) error {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	m.api, m.stop = api, stop
	m.maintainAll(ctx)
	m.running.Go(func() { m.run(ctx) })
	m.running.Go(func() { m.recordBounds(ctx) })
	if api.Standalone {
		return nil
	}
	return m.servePeers()
}

// Close stops the Manager and waits for it.
func (m *Manager) Close() {
	m.stop()
	m.running.Wait()
	if m.api != nil { // otherwise another process may own the directory
		for _, l := range storedLogs(m.cfg.Data) {
			_ = l.ResetRecoveries() // otherwise a start after a kill may read the whole log
		}
	}
}

func (m *Manager) run(ctx context.Context) {
	var used uint64
	for changed := time.Now(); sys.Tick(ctx, maintainInterval); {
		if now, _ := private.StoreUsed(m.api.Server(), datadir.AppAccount); now != used {
			used, changed = now, time.Now()
		}
		// An idle broker is visited only while a checkpoint may be due.
		if idle := time.Since(changed); idle.Round(maintainInterval)%checkpointAge <= 2*maintainInterval {
			m.maintainAll(ctx)
		}
	}
}

func (m *Manager) maintainAll(ctx context.Context) {
	for _, id := range m.runningLogs() {
		if ctx.Err() == nil {
			m.maintain(id)
		}
	}
}

// runningLogs returns the logs of which the server has a copy, except compacted ones.
func (m *Manager) runningLogs() (logs []geo.CommitLog) {
	names, _ := private.Names(m.cfg.Server(), datadir.AppAccount) // none while the server restarts
	for _, name := range names {
		if id, err := geo.ParseLogOrView(name); err == nil && !id.Compacted() {
			logs = append(logs, id)
		}
	}
	return logs
}

func (m *Manager) store(stream string) (*private.Store, error) {
	store, err := private.StoreOf(m.cfg.Server(), datadir.AppAccount, stream)
	if err != nil {
		return nil, err
	}
	return private.OpenStore(store)
}

func (m *Manager) compressed(id geo.CommitLog) bool {
	return m.cfg.Compressed != nil && !id.Compacted() && m.cfg.Compressed(id)
}

// Adopt guards this broker's copy of a log, if it has one, and turns compression on if the log is configured so. It is idempotent.
func (m *Manager) Adopt(id geo.CommitLog) {
	m.noteMissedLimits(id)
	if g := m.guardOf(id); g != nil && m.compressed(id) {
		g.tracker.Compress()
	}
}

// maintain adopts a log, summarizes its new blocks, and renews its checkpoint if that is due.
func (m *Manager) maintain(id geo.CommitLog) {
	m.Adopt(id)
	store, err := m.store(id.Stream())
	if err != nil {
		return
	}
	var state server.StreamState
	store.FastState(&state)
	m.LostFront(id, geo.Offset(state.FirstSeq)) // a new index would begin after a front that is not noted yet
	next := checkpoint{at: time.Now()}
	m.mu.Lock()
	last, exists := m.checkpoints[id.Stream()]
	m.mu.Unlock()
	if state.Bytes >= minCheckpointBytes {
		next.oldest, next.newest = store.BlockNumbers()
	}
	if next.newest > 0 && next.newest != last.newest {
		_ = store.Summarize() // a search reads the blocks that have none
	}
	if exists && !last.due(next) {
		return
	}
	if next.newest > 0 {
		_ = store.PruneSummaries(next.oldest)
	} else {
		_ = store.DropSummaries()
	}
	wanted := next.newest > 0 && state.NumSubjects <= maxCheckpointSubjects && m.cfg.Boot != ""
	if wanted {
		err = store.Checkpoint(m.cfg.Boot)
	}
	if !wanted || (err != nil && last.failed) { // its links must not keep removed blocks on disk
		_ = store.DropCheckpoint()
	}
	if err != nil && last.failed {
		m.cfg.Log.Warn("could not checkpoint a log; a start after a kill will read all of it", "log", id.String(), "error", err)
	}
	next.took, next.failed = time.Since(next.at), err != nil
	m.mu.Lock()
	defer m.mu.Unlock()
	m.checkpoints[id.Stream()] = next
}

// due reports whether the checkpoint must be renewed, given the current blocks.
func (c checkpoint) due(now checkpoint) bool {
	age := now.at.Sub(c.at)
	moved := max(now.oldest-c.oldest, now.newest-c.newest) // a decrease counts as many
	switch {
	case age < checkpointShare*c.took: // limits the share of time that is spent on checkpoints
		return false
	case c.newest == 0 && now.newest > 0: // the log has become large enough to need one
		return true
	case moved >= checkpointBlocks:
		return true
	}
	outdated := moved > 0 || c.failed
	return outdated && age >= checkpointAge
}

// renewCheckpoint makes the next maintenance write a checkpoint.
func (m *Manager) renewCheckpoint(stream string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.checkpoints, stream)
}

// Forget drops what is known about a stream that was removed.
func (m *Manager) Forget(stream string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.fronts, stream)
	delete(m.guards, stream)
	delete(m.suspects, stream)
	delete(m.checkpoints, stream)
	delete(m.atStart, stream)
}

// maxSuspects limits the ranges of a log that wait for a check. Further ones are reported again when they are read.
const maxSuspects = 64

// Suspect notes that the message at an offset could not be read.
func (m *Manager) Suspect(stream string, offset geo.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.suspects[stream]) < maxSuspects {
		m.suspects[stream] = m.suspects[stream].Add(geo.Range{First: offset, Last: offset})
	}
}

// Copy returns this broker's copy of a log. The error wraps ErrNotInPlace, or means that there is no copy.
func (m *Manager) Copy(id geo.CommitLog) (*Copy, error) {
	stream, err := private.StreamOf(m.cfg.Server(), datadir.AppAccount, id.Stream())
	c := &Copy{id: id, manager: m, stream: stream}
	if err == nil {
		c.store, err = m.store(id.Stream())
	}
	if err != nil {
		return nil, notInPlace(err)
	}
	c.guard = m.guardOf(id)
	return c, nil
}
