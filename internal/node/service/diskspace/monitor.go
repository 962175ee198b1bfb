package diskspace

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// Config configures a Monitor.
type Config struct {
	Region geo.Region
	Node   string
	Dir    string // the node's data directory
	Limits configs.Disk
	// Measure returns the disk usage of a directory.
	Measure func(dir string) (Usage, error)
	// MaxStore limits the broker's store, or is 0 for no limit. Stored returns its current size.
	MaxStore configs.Bytes
	Stored   func() (uint64, error)
	Log      *slog.Logger
	// Changed is called with a description of each new state.
	Changed func(text string)
}

// Monitor tracks the free space of the node's disk and its broker's store.
type Monitor struct {
	cfg     Config
	watcher *watcher

	stored uint64 // the last result of Config.Stored; only Check uses it

	mu      sync.Mutex // guards the fields below
	limits  configs.Disk
	disk    api.Disk
	what    resource     // the resource that disk describes
	changed sys.Notifier // notified at every change of state
}

// New returns a Monitor that allows everything until its first Check.
func New(cfg Config) *Monitor {
	s := &Monitor{cfg: cfg, limits: cfg.Limits}
	s.watcher = newWatcher(watcherConfig{
		Dir: cfg.Dir, Log: cfg.Log, Measure: s.measure,
		Thresholds: thresholds(cfg.Limits),
	})
	return s
}

func thresholds(l configs.Disk) Thresholds {
	return Thresholds{Replicas: float64(l.StopReplicas) / 100, Origins: float64(l.FenceOrigins) / 100}
}

// Limit sets the thresholds for the next Check.
func (m *Monitor) Limit(to configs.Disk) {
	m.mu.Lock()
	m.limits = to
	m.mu.Unlock()
	m.watcher.Limit(thresholds(to))
}

// measure returns the usage of the disk, and of the broker's store if that has a limit.
func (m *Monitor) measure() (Usage, error) {
	usage, err := m.cfg.Measure(m.cfg.Dir)
	if err != nil || m.cfg.MaxStore <= 0 {
		return usage, err
	}
	if stored, err := m.cfg.Stored(); err == nil { // it fails while the server restarts
		m.stored = stored
	}
	usage.Used, usage.Limit = m.stored, uint64(m.cfg.MaxStore)
	return usage, nil
}

var states = map[State]api.DiskState{
	OK: api.DiskOK, ReplicasStop: api.DiskLow, OriginsFence: api.DiskFull,
}

// Check measures once and publishes the result.
func (m *Monitor) Check() {
	state, _ := m.watcher.Check()
	free, total, what := m.scarcest()
	now := api.Disk{
		Region: m.cfg.Region, Node: m.cfg.Node, Directory: m.cfg.Dir, State: states[state], Free: free, Total: total, MaxStore: what.isStore,
	}
	if before := m.set(now, what); before != now.State && (before != "" || now.State != api.DiskOK) {
		m.cfg.Changed(fmt.Sprintf("%s is %s: %.1f %% free", what.name, now.State, 100*m.watcher.Usage().FreeFraction()))
	}
}

// set stores the result and returns the previous state.
func (m *Monitor) set(now api.Disk, what resource) (before api.DiskState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before, now.Since = m.disk.State, m.disk.Since
	now.StopReplicas, now.FenceOrigins = m.limits.StopReplicas, m.limits.FenceOrigins
	if before != now.State {
		now.Since = time.Now()
		m.changed.Notify()
	}
	m.disk, m.what = now, what
	return before
}

// Now returns the last result. Its State is empty before the first Check.
func (m *Monitor) Now() api.Disk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk
}

// Capacity returns the size of the disk, or the limit of the broker's store if that is lower. It is 0 while neither is known.
func (m *Monitor) Capacity() uint64 {
	u := m.watcher.Usage()
	if u.Total == 0 || u.Limit == 0 {
		return max(u.Total, u.Limit)
	}
	return min(u.Total, u.Limit)
}

// CanReplicate reports whether replicas may be written. The channel is closed when that may have changed.
func (m *Monitor) CanReplicate() (bool, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.State == "" || m.disk.State == api.DiskOK, m.changed.Receive()
}

// AwaitLow blocks until replication must stop or ctx is cancelled.
func (m *Monitor) AwaitLow(ctx context.Context) {
	for {
		may, changed := m.CanReplicate()
		if !may {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
