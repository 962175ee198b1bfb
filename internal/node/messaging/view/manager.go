package view

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// Deps are the dependencies of a Manager.
type Deps struct {
	*service.Shared
	// NewLog creates the handle of a merged view.
	NewLog func(id geo.CommitLog, log configs.Log) *logs.Log
}

// Manager maintains the configured views and removes the others.
type Manager struct {
	Deps
	problems stalls
	holes    sync.Map // of *holeCache, by geo.CommitLog
	pruned   sync.Map // the last time.Time of Config.Pruned, by geo.LogName
}

// New returns a Manager.
func New(deps Deps) *Manager { return &Manager{Deps: deps} }

// Run builds or removes each log's view until ctx is cancelled.
func (m *Manager) Run(ctx context.Context) {
	sys.Supervise(ctx, m.tasks, func(ctx context.Context, t task) {
		log, configured := m.Configured.Named(t.log)
		switch {
		case !t.view:
			if sys.Poll(ctx, time.Second, func() bool { return m.unwanted(t.log) }) {
				m.Drop(ctx, t.log)
			}
		case configured:
			m.merge(ctx, log)
		}
	})
}

// unwanted reports whether no running node of the region has a log's view in its file.
func (m *Manager) unwanted(name geo.LogName) bool {
	if !m.Configured.MayDelete(name) {
		return false
	}
	log, _ := m.Configured.Named(name)
	return !log.View
}

// task builds or removes the view of one log.
type task struct {
	log  geo.LogName
	view bool
}

// tasks returns a task for each log of the region, and a channel that is closed when they may have changed.
func (m *Manager) tasks() (all []task, changed <-chan struct{}) {
	now, changed := m.Settings.Now()
	for _, log := range now.Logs {
		if slices.Contains(log.Regions, m.Config.Region) {
			all = append(all, task{log.Name, log.View})
		}
	}
	return all, changed
}

func viewOf(log geo.LogName) geo.CommitLog {
	return geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: logs.ViewRegion}
}

// AwaitPruned implements logadmin.Views.
func (m *Manager) AwaitPruned(ctx context.Context, name geo.LogName) error {
	log, _ := m.Configured.Named(name)
	if !log.View || !slices.Contains(log.Regions, m.Config.Region) {
		return nil
	}
	view := m.NewLog(viewOf(name), log)
	began := time.Now()
	isPruned := func() bool {
		asOf, known := m.pruned.Load(name)
		return (known && asOf.(time.Time).After(began)) || !m.Role.Writes(ctx, view)
	}
	if !sys.Poll(ctx, pruneInterval/20, isPruned) {
		return fmt.Errorf("the merged view %s has not applied the deletions: see geomq status", view.ID)
	}
	return nil
}

// Drop removes a log's view, and retries until it succeeds.
func (m *Manager) Drop(ctx context.Context, log geo.LogName) {
	id := viewOf(log)
	task := sys.Task{Name: "remove a merged view", Log: id.Stream()}
	defer task.Report(ctx, nil)
	for ctx.Err() == nil {
		_, err := m.Broker.Lookup(ctx, id)
		if errors.Is(err, broker.ErrNoLog) {
			return
		}
		if err == nil {
			m.Log.Info("removing the merged view, which is no longer configured", "log", id.Stream())
			err = m.Remove(ctx, id)
		}
		task.Report(ctx, err)
		if err != nil {
			sys.Sleep(ctx, time.Second/2)
		}
	}
}

// ignoreNotExist returns nil for fs.ErrNotExist.
func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Remove deletes a view and its checkpoints.
func (m *Manager) Remove(ctx context.Context, id geo.CommitLog) error {
	return errors.Join(m.Broker.Remove(ctx, id), ignoreNotExist(os.Remove(m.checkpointFile(id))))
}

func (m *Manager) checkpointFile(id geo.CommitLog) string {
	return filepath.Join(m.Config.Data, id.Stream()+".notes")
}

// merge builds a log's view while this node leads the view and has disk space, until ctx is cancelled.
func (m *Manager) merge(ctx context.Context, log configs.Log) {
	id := viewOf(log.Name)
	view := m.NewLog(id, log)
	may := func() bool {
		hasSpace, _ := m.Disk.CanReplicate()
		return hasSpace && m.Role.Writes(ctx, view)
	}
	for ctx.Err() == nil {
		if !sys.Poll(ctx, time.Second, may) {
			return
		}
		working, stop := context.WithCancel(ctx)
		b := m.builder(view, log)
		var running sync.WaitGroup
		running.Go(func() { b.Run(working) })
		running.Go(func() {
			view.Task("adapt a merged view to the cluster's size").Retry(working, time.Second, func() error { return m.shrink(working, id) })
		})
		view.Leads.Store(true)
		sys.Poll(ctx, time.Second, func() bool { return !may() || !slices.Equal(m.sources(log.Name), b.Logs) })
		view.Leads.Store(false)
		stop()
		running.Wait()
	}
}

// shrink lowers a view's replicas after brokers were removed.
func (m *Manager) shrink(ctx context.Context, id geo.CommitLog) error {
	if !m.Role.SharesStreams() {
		return nil
	}
	replicas, err := m.Broker.Membership().Replicas(ctx, id.Stream())
	if err != nil || replicas <= m.Config.Broker.Brokers {
		return err
	}
	stored, err := m.Broker.Lookup(ctx, id)
	if err != nil {
		return err
	}
	return stored.KeepCopies(ctx, m.Configured.Copies(id.Log))
}

// sources returns the CommitLogs that a log's view merges.
func (m *Manager) sources(log geo.LogName) (all []geo.CommitLog) {
	for _, l := range m.Workers.Logs() {
		if l.ID.Log == log {
			all = append(all, l.ID)
		}
	}
	return all
}

func (m *Manager) builder(of *logs.Log, log configs.Log) *Builder {
	store, id := of.Store, of.ID
	return &Builder{Config: Config{
		View: id, Logs: m.sources(log.Name), Holder: store.Checked(), Logger: m.Log.With("log", id.Stream()),
		Entries: func(ctx context.Context, log geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error] {
			held, err := store.Lookup(ctx, log)
			if err != nil {
				return func(yield func(*entry.Entry, error) bool) { yield(nil, err) }
			}
			return logs.Entries(ctx, held, r)
		},
		Missing: func(ctx context.Context, r geo.Range) (geo.Ranges, error) {
			held, err := store.Lookup(ctx, id)
			if err != nil {
				return nil, err
			}
			return held.Missing(ctx, r)
		},
		Open: func(ctx context.Context) (mirror.Replica, error) {
			view, err := store.Open(ctx, id)
			if errors.Is(err, mirror.ErrNoLog) {
				return store.Create(ctx, id, 1, nil)
			}
			return view, err
		},
		Remove: func(ctx context.Context, first geo.Offset, offsets []geo.Offset) error {
			in, err := m.newInspection(ctx, id)
			if err == nil {
				err = in.view.Trim(ctx, first)
			}
			if err != nil {
				return err
			}
			in.explain(geo.RangesOf(offsets))
			return in.view.DeleteEntries(ctx, offsets)
		},
		Inspect: func(ctx context.Context) (*inspection, error) { return m.inspect(ctx, id) },
		Position: func(ctx context.Context) (string, error) {
			held, err := store.Lookup(ctx, id)
			if err != nil {
				return "", err
			}
			return held.Merged(ctx)
		},
		SetPosition: func(ctx context.Context, text string) error {
			held, err := store.Lookup(ctx, id)
			if err != nil {
				return err
			}
			return held.SetMerged(ctx, text)
		},
		TailSafe: func(ctx context.Context) (bool, error) {
			if unclean, err := m.Broker.Store().Unclean(ctx, id); unclean || err != nil {
				return false, err
			}
			if m.Role.SharesStreams() {
				return of.DataDir.SharedSafe(id), nil
			}
			safe, _ := of.DataDir.Marker.TailSafe(id.Stream())
			return safe || m.Configured.Flushes(id), nil
		},
		Ceiling: func(last geo.Offset) (geo.Offset, error) { return of.DataDir.ViewCeiling(id, last) },
		Settle: func(ctx context.Context) error {
			if err := m.Broker.Store().Recovered(ctx, id); err != nil {
				return err
			}
			return of.DataDir.Marker.Settle(id.Stream())
		},
		CheckpointFile: m.checkpointFile(id),
		Report:         func(problem string) { m.problems.set(log.Name, problem) },
		Pruned:         func(asOf time.Time) { m.pruned.Store(log.Name, asOf) },
		MaxAge: func() time.Duration {
			if !m.Configured.MayDelete(log.Name) {
				return 0
			}
			now, _ := m.Configured.Named(log.Name)
			return now.Retention.MaxAge
		},
	}}
}
