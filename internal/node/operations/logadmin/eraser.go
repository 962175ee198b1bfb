package logadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// eraseDelay lets a command finish its deletions, and the other nodes delete the copies, before the files are rewritten.
	eraseDelay = 5 * time.Second
	// recheckInterval is how often copies are searched for again. A dead letter or an orphan may have been in flight.
	recheckInterval = 3 * time.Minute
	// catchUpTimeout limits the wait for deletions to be replicated, and catchUpInterval is how often that is checked.
	catchUpTimeout  = time.Minute
	catchUpInterval = 100 * time.Millisecond
	// eraseTarget is the time within which the bytes of a deleted message leave a node's files.
	eraseTarget = 10 * time.Minute
	// reportDelay is the time in which the node reports files that were set aside, and a loss that they stand for.
	reportDelay = 5 * time.Second
)

// Views prunes the merged views.
type Views interface {
	// AwaitPruned blocks until a log's view lacks the entries that its parts lacked before the call, if this node writes that view.
	AwaitPruned(context.Context, geo.LogName) error
}

// Losses knows the reports of possible losses.
type Losses interface {
	// HasOpenReport reports whether a region has one that no operator has accepted.
	HasOpenReport(geo.Region) bool
}

// Eraser removes what is left of deleted messages on a node: their copies in other logs and in the ledger, and their bytes in files.
type Eraser struct {
	svc       *Service
	views     Views
	losses    Losses
	readiness logs.Readiness
	noted     sys.Signal

	mu sync.Mutex
	// latest has the time of the last erasure in each log. fresh has those that Run has yet to handle.
	latest, fresh map[geo.LogName]time.Time
}

// NewEraser returns an Eraser that knows no erasure.
func NewEraser(svc *Service, views Views, losses Losses, readiness logs.Readiness) *Eraser {
	return &Eraser{
		svc: svc, views: views, losses: losses, readiness: readiness, noted: sys.NewSignal(),
		latest: map[geo.LogName]time.Time{}, fresh: map[geo.LogName]time.Time{},
	}
}

// Read takes the next record of a region's control log.
func (e *Eraser) Read(r control.Record) {
	stream := r.Log
	if p, isPurge := scopeOf(r); isPurge {
		stream = p.Stream
	}
	id, err := geo.ParseCommitLog(stream)
	if _, isDeadLetters := id.Log.CutDeadLetter(); err != nil || (isDeadLetters && r.Kind == control.LogDeleted) {
		return // every retry deletes a dead letter
	}
	name := id.Log.Base()
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.At.After(e.latest[name]) {
		e.latest[name] = r.At
	}
	e.fresh[name] = e.latest[name]
	e.noted.Notify()
}

// Run erases what is left of each deletion, until ctx is cancelled. The storage engine also rewrites its files by itself, so a failure
// only delays that.
func (e *Eraser) Run(ctx context.Context) {
	task := sys.Task{Name: "erase the copies of deleted messages"}
	for {
		select {
		case <-e.noted:
			sys.Sleep(ctx, eraseDelay)
		case <-time.After(recheckInterval):
		case <-ctx.Done():
			return
		}
		e.mu.Lock()
		erasures, isFresh := e.fresh, len(e.fresh) > 0
		if !isFresh {
			erasures = maps.Clone(e.latest)
		}
		e.fresh = map[geo.LogName]time.Time{}
		e.mu.Unlock()
		if len(erasures) == 0 {
			continue
		}
		err := e.erase(ctx, erasures, isFresh)
		task.Report(ctx, err)
		if err != nil {
			e.noted.Notify()
		}
	}
}

func (e *Eraser) erase(ctx context.Context, erasures map[geo.LogName]time.Time, isFresh bool) error {
	err := e.svc.eraseCopies(ctx, slices.Collect(maps.Keys(erasures)))
	if isFresh && sys.Sleep(ctx, eraseDelay) {
		rewriting, cancel := context.WithTimeout(ctx, eraseTarget)
		defer cancel()
		_ = e.svc.Broker.Store().Erase(rewriting) // the status reports a shard that is not running
	}
	latest := slices.MaxFunc(slices.Collect(maps.Values(erasures)), time.Time.Compare)
	_, failed := e.removeOriginals(ctx, latest.Add(eraseTarget))
	return errors.Join(err, failed)
}

// removeEntries deletes a log's copies of deleted messages, once the node has the deletions of all regions that respond.
func (e *Eraser) removeEntries(ctx context.Context, name geo.LogName) error {
	waiting, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	stored, err := e.svc.Broker.CommitLogs(waiting)
	if err != nil {
		return err
	}
	for i := range stored {
		id := stored[i].ID
		if !id.Control() && id.Log.Base() != name {
			continue
		}
		if err := e.awaitDeletions(waiting, id); err != nil {
			return err
		}
	}
	if err := e.svc.eraseCopies(ctx, []geo.LogName{name}); err != nil {
		return err
	}
	waiting, cancel = context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return e.views.AwaitPruned(waiting, name)
}

// awaitDeletions blocks until the local copy of a part lacks all that its origin has removed, and all that was purged in place of the
// origin. For a control log, it waits for the origin's records.
func (e *Eraser) awaitDeletions(ctx context.Context, id geo.CommitLog) error {
	svc := e.svc
	origin, err := e.queryOrigin(ctx, id)
	if err != nil {
		return fmt.Errorf("ask %s for the deletions from %s: %w", id.Origin, id, err)
	}
	isApplied := func() bool {
		_, extent, err := svc.lookup(ctx, id)
		if err != nil {
			return errors.Is(err, mirror.ErrNoLog)
		}
		if id.Control() {
			return extent.Last >= origin.Extent.Last
		}
		deletions, err := svc.Store.Records.Deletions.Last(ctx, id)
		isPending := func(p *pendingPurge) bool { return !svc.Pending.hasApplied(id, p.ID, svc.Config.Region) }
		isTrimmed := extent.First >= origin.Extent.First || extent.Entries == 0
		return err == nil && deletions >= origin.Deletions && isTrimmed && !slices.ContainsFunc(svc.Pending.open(id, deletions), isPending)
	}
	if !sys.Poll(ctx, catchUpInterval, isApplied) {
		return fmt.Errorf("its copy of %s has not caught up with the deletions: see geomq link ls", id)
	}
	return nil
}

// queryOrigin returns the state of a part at its origin. That is empty if this node is the origin, or if the origin is unavailable.
func (e *Eraser) queryOrigin(ctx context.Context, id geo.CommitLog) (mirror.HolderState, error) {
	svc := e.svc
	isSelf := id.Origin == svc.Config.Region && svc.Role.CheckLeader() == nil
	isMember := slices.Contains(svc.Settings.Current().Regions, id.Origin)
	if isSelf || !isMember || slices.Contains(svc.Regions.Silent(), id.Origin) {
		return mirror.HolderState{}, nil
	}
	ctx, cancel := wan.WithTimeout(ctx, logs.SlowQueryTimeout, svc.Network, id.Origin)
	defer cancel()
	state, _, err := mirror.QueryHolder(ctx, svc.Network, id.Origin, id, svc.Config.Region)
	return state, err
}

// removeBytes rewrites the node's files without the entries that have been removed.
func (e *Eraser) removeBytes(ctx context.Context) error {
	if err := e.svc.Broker.Store().Erase(ctx); err != nil {
		return err
	}
	kept, err := e.removeOriginals(ctx, time.Now())
	if err != nil {
		return err
	}
	if len(kept) > 0 {
		return fmt.Errorf("it keeps %s, which may have the only copy of lost messages: see geomq log losses, and accept them", api.Abbreviate(kept))
	}
	unconverted := filepath.Join(e.svc.Config.Data, "unconverted")
	if _, err := os.Stat(unconverted); err == nil {
		return fmt.Errorf("it keeps %s, which has logs of an earlier release: check them, and remove that directory", unconverted)
	}
	return nil
}

// removeOriginals removes the damaged files that repairs have set aside, if they were last written before a time. They cannot be
// rewritten. It keeps and returns them while they may have messages that the region has lost.
func (e *Eraser) removeOriginals(ctx context.Context, before time.Time) (kept []string, err error) {
	data := e.svc.Config.Data
	isNewer := func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || info.ModTime().After(before)
	}
	paths := slices.DeleteFunc(slices.Concat(logstore.SetAside(data), checkpoint.RepairedOriginals(data)), isNewer)
	if len(paths) == 0 {
		return nil, nil
	}
	isComplete := e.readiness.Unready() == nil && sys.Sleep(ctx, reportDelay)
	if !isComplete || e.losses.HasOpenReport(e.svc.Config.Region) {
		return paths, nil
	}
	for _, path := range paths {
		e.svc.Log.Info("removing damaged files, which may have deleted messages", "directory", path)
		if err := os.RemoveAll(path); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
