package diskspace

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"geomq/internal/sys"
)

// watcherConfig describes a watcher.
type watcherConfig struct {
	// Dir is the data directory. Measure returns its usage, by default with Statfs.
	Dir     string
	Measure func() (Usage, error)
	// Thresholds overrides the defaults.
	Thresholds Thresholds
	// Log receives a line for each state change. By default they are discarded.
	Log *slog.Logger
}

// Statfs returns the usage of the file system that contains a directory.
func Statfs(dir string) (Usage, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return Usage{}, fmt.Errorf("get the free space of %s: %w", dir, err)
	}
	block := sys.BlockSize(&s)
	available := uint64(max(s.Bavail, 0)) // signed, and possibly negative, on some systems
	// Space reserved for root counts as neither free nor usable.
	reserved := s.Bfree - min(available, s.Bfree)
	return Usage{Free: available * block, Total: (s.Blocks - min(reserved, s.Blocks)) * block}, nil
}

// watcher monitors the free space of a data directory.
type watcher struct {
	cfg watcherConfig

	mu    sync.Mutex // guards the fields below
	state State
	usage Usage
	err   error // of the last measurement
}

// newWatcher returns a watcher whose state is OK until the first check.
func newWatcher(cfg watcherConfig) *watcher {
	if cfg.Measure == nil {
		cfg.Measure = func() (Usage, error) { return Statfs(cfg.Dir) }
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Thresholds = cfg.Thresholds.WithDefaults()
	return &watcher{cfg: cfg}
}

// Limit sets the thresholds for subsequent checks.
func (w *watcher) Limit(to Thresholds) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cfg.Thresholds = to.WithDefaults()
}

// State returns the result of the last check.
func (w *watcher) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// Usage returns the last measurement, or zero before the first.
func (w *watcher) Usage() Usage {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.usage
}

// Err returns the error of the last measurement. While measurements fail, the state does not change.
func (w *watcher) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Check measures once, and returns the state and whether it changed.
func (w *watcher) Check() (state State, changed bool) {
	usage, err := w.cfg.Measure()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	if err != nil {
		return w.state, false
	}
	before := w.state
	w.usage = usage
	w.state = w.cfg.Thresholds.Next(before, usage)
	if w.state != before {
		w.logChange(before)
	}
	return w.state, w.state != before
}

// logChange logs a state change. The caller must hold w.mu.
func (w *watcher) logChange(before State) {
	level, text := slog.LevelWarn, "the data directory's disk is filling up: "
	switch {
	case w.state == OriginsFence:
		level, text = slog.LevelError, text+"this region rejects new messages; it resumes automatically when you free up space"
	case w.state == ReplicasStop && before < w.state:
		text += "replicas are paused; they resume automatically when you free up space"
	case w.state == ReplicasStop:
		text = "the data directory's disk has space for this region's own messages again; replicas are still paused"
	default:
		level, text = slog.LevelInfo, "the data directory's disk has free space again: replicas resume"
	}
	w.cfg.Log.Log(context.Background(), level, text, "folder", w.cfg.Dir,
		"free", w.usage.Free, "total", w.usage.Total, "used", w.usage.Used, "limit", w.usage.Limit, "state", w.state.String())
}

// Run checks immediately and then at every interval until ctx is cancelled, and returns the error of ctx. It calls
// changed with the initial state and with each change. The next check waits until changed returns.
func (w *watcher) Run(ctx context.Context, every time.Duration, changed func(State)) error {
	state, _ := w.Check()
	changed(state)
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			if state, differs := w.Check(); differs {
				changed(state)
			}
		}
	}
}
