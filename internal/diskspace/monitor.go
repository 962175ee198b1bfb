package diskspace

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
)

// Config configures a Space.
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
	watcher *Watcher

	stored uint64 // the last result of Config.Stored; only Check uses it

	mu      sync.Mutex // guards the fields below
	limits  configs.Disk
	disk    admin.Disk
	what    resource      // the resource that disk describes
	changed chan struct{} // closed and replaced at every change of state
}

// New returns a Space that allows everything until its first Check.
func New(cfg Config) *Monitor {
	s := &Monitor{cfg: cfg, limits: cfg.Limits, changed: make(chan struct{})}
	s.watcher = NewWatcher(WatcherConfig{
		Folder: cfg.Dir, Log: cfg.Log, Measure: s.measure,
		Thresholds: thresholds(cfg.Limits),
	})
	return s
}

func thresholds(l configs.Disk) Thresholds {
	return Thresholds{Replicas: float64(l.StopReplicas) / 100, Origins: float64(l.FenceOrigins) / 100}
}

// Limit sets the thresholds for the next Check.
func (s *Monitor) Limit(to configs.Disk) {
	s.mu.Lock()
	s.limits = to
	s.mu.Unlock()
	s.watcher.Limit(thresholds(to))
}

// measure returns the usage of the disk, and of the broker's store if that has a limit.
func (s *Monitor) measure() (Usage, error) {
	usage, err := s.cfg.Measure(s.cfg.Dir)
	if err != nil || s.cfg.MaxStore <= 0 {
		return usage, err
	}
	if stored, err := s.cfg.Stored(); err == nil { // it fails while the server restarts
		s.stored = stored
	}
	usage.Used, usage.Limit = s.stored, uint64(s.cfg.MaxStore)
	return usage, nil
}

var states = map[State]admin.DiskState{
	OK: admin.DiskOK, ReplicasStop: admin.DiskLow, OriginsFence: admin.DiskFull,
}

// Check measures once and publishes the result.
func (s *Monitor) Check() {
	state, _ := s.watcher.Check()
	free, total, what := s.scarcest()
	now := admin.Disk{
		Region: s.cfg.Region, Node: s.cfg.Node, State: states[state], Free: free, Total: total,
	}
	if before := s.set(now, what); before != now.State && (before != "" || now.State != admin.DiskOK) {
		s.cfg.Changed(fmt.Sprintf("%s is %s: %.1f %% free", what.name, now.State, 100*s.watcher.Usage().FreePart()))
	}
}

// set stores the result and returns the previous state.
func (s *Monitor) set(now admin.Disk, what resource) (before admin.DiskState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, now.Since = s.disk.State, s.disk.Since
	now.StopReplicas, now.FenceOrigins = s.limits.StopReplicas, s.limits.FenceOrigins
	if before != now.State {
		now.Since = time.Now()
		close(s.changed)
		s.changed = make(chan struct{})
	}
	s.disk, s.what = now, what
	return before
}

// Now returns the last result. Its State is empty before the first Check.
func (s *Monitor) Now() admin.Disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disk
}

// CanReplicate reports whether replicas may be written. The channel is closed when that may have changed.
func (s *Monitor) CanReplicate() (bool, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disk.State == "" || s.disk.State == admin.DiskOK, s.changed
}

// AwaitLow blocks until replication must stop or ctx is cancelled.
func (s *Monitor) AwaitLow(ctx context.Context) {
	for {
		may, changed := s.CanReplicate()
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
