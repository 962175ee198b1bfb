package blocks

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datadir"
	"geomq/broker/internal/jsapi"
	"geomq/broker/private"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	maintainInterval = time.Second
	// minCheckpointBytes is the size from which a log has a checkpoint. That also gives it an index, without which the loss of
	// its oldest file could not be told from retention.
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
	Plain            func(empty bool) bool
	Log              *slog.Logger
}

// Manager maintains the block files of all logs of a broker. It is safe for concurrent use.
type Manager struct {
	cfg     Config
	api     *jsapi.Client // set by Start
	stop    func()
	running sync.WaitGroup

	maintaining sync.Mutex // held while a log is maintained; locked before mu

	mu          sync.Mutex // guards the fields below
	fronts      map[string]geo.Range
	suspects    map[string]geo.Ranges
	checkpoints map[string]checkpoint
}

// checkpoint describes a stream's last checkpoint, or the last failed attempt.
type checkpoint struct {
	oldest, newest uint32
	at             time.Time
	took           time.Duration
	failed         bool
	full           bool // the log was at its retention limit when it was last maintained
}

// New returns a Manager that has not been started.
func New(cfg Config) *Manager {
	return &Manager{cfg: cfg, stop: func() {}, fronts: map[string]geo.Range{}, suspects: map[string]geo.Ranges{}, checkpoints: map[string]checkpoint{}}
}

// Start maintains the logs, and serves their messages to the other brokers of a cluster, until Close.
func (m *Manager) Start(api *jsapi.Client) error {
	ctx, stop := context.WithCancel(context.Background())
	m.api, m.stop = api, stop
	m.maintainAll(ctx)
	m.running.Go(func() { m.run(ctx) })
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
	names, _ := private.Names(m.api.Server(), datadir.AppAccount) // none while the server restarts
	for _, name := range names {
		if id, err := geo.ParseCommitLog(name); err == nil && !id.Compacted() && ctx.Err() == nil {
			m.maintain(id, false)
		}
	}
}

func (m *Manager) store(stream string) (*private.Store, error) {
	store, err := private.StoreOf(m.api.Server(), datadir.AppAccount, stream)
	if err != nil {
		return nil, err
	}
	return private.OpenStore(store)
}

func (m *Manager) compressed(id geo.CommitLog) bool {
	return m.cfg.Compressed != nil && !id.Compacted() && m.cfg.Compressed(id)
}

// Compress turns compression on for this broker's copy of a log, if the log is configured so.
func (m *Manager) Compress(id geo.CommitLog) {
	if !m.compressed(id) {
		return
	}
	if store, err := m.store(id.Stream()); err == nil {
		store.Compress()
	}
}

// maintain applies a log's compression, summarizes its new blocks, and renews its checkpoint if that is due.
//
// While a log is at its retention limit, that explains the files that an outdated index lacks. The index is therefore written before
// entries are deleted from such a log or, if this broker was not told of the deletion, as soon as the log is below the limit.
func (m *Manager) maintain(id geo.CommitLog, deleting bool) {
	m.maintaining.Lock()
	defer m.maintaining.Unlock()
	m.Compress(id)
	store, err := m.store(id.Stream())
	if err != nil {
		return
	}
	var state server.StreamState
	store.FastState(&state)
	next := checkpoint{at: time.Now(), full: state.FirstSeq > 1 && m.full(id)}
	m.mu.Lock()
	last, exists := m.checkpoints[id.Stream()]
	forced := deleting && next.full || last.full && !next.full
	if last.full = next.full; exists {
		m.checkpoints[id.Stream()] = last
	}
	m.mu.Unlock()
	if state.Bytes >= minCheckpointBytes {
		next.oldest, next.newest = store.BlockNumbers()
	}
	if next.newest > 0 && next.newest != last.newest {
		_ = store.Summarize() // a search reads the blocks that have none
	}
	if exists && !forced && !last.due(next) {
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
	} else if forced && state.NumSubjects <= maxCheckpointSubjects {
		_ = store.WriteIndex() // otherwise the next start after a kill may report a hole
	}
	if !wanted || err != nil && last.failed { // its links must not keep removed blocks on disk
		_ = store.DropCheckpoint()
	}
	if err != nil && last.failed {
		m.cfg.Log.Warn("could not checkpoint a log; a start after a kill will read all of it", "log", id.String(), "err", err)
	}
	next.took, next.failed = time.Since(next.at), err != nil
	m.mu.Lock()
	defer m.mu.Unlock()
	m.checkpoints[id.Stream()] = next
}

// due reports whether the checkpoint must be renewed, given the current blocks.
func (c checkpoint) due(now checkpoint) bool {
	age, moved := now.at.Sub(c.at), max(now.oldest-c.oldest, now.newest-c.newest) // a decrease counts as many
	return age >= checkpointShare*c.took && (c.newest == 0 && now.newest > 0 || moved >= checkpointBlocks || (moved > 0 || c.failed) && age >= checkpointAge)
}

// renewCheckpoint makes the next maintenance write a checkpoint.
func (m *Manager) renewCheckpoint(stream string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.checkpoints, stream)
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
