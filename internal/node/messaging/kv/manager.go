package kv

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	reconcileInterval = time.Second
	// buildTimeout is how long one round waits for a mirror to catch up, before it turns to the other buckets.
	buildTimeout = 5 * time.Second
	// These are the shortest pauses between two passes over the mirrors' files, and over the ledger.
	compactInterval = time.Minute
	ledgerInterval  = 2 * time.Second
	// The pause after a long pass is pauseFactor times its duration. maxPause leaves time to erase a value within ten minutes.
	pauseFactor = 20
	maxPause    = 4 * time.Minute
)

// Deps are the dependencies of a Manager.
type Deps struct {
	*service.Shared
	*Definitions
	Node          Node
	Regions       peers.Reachability
	ClientStreams ClientStreams
}

// ClientStreams lists the streams that clients have created.
type ClientStreams interface {
	Show() []api.ClientStreams
}

// Node provides the log operations that a Manager needs.
type Node interface {
	// Start starts the workers of a bucket's log and stops those of its previous logs.
	Start(geo.Bucket, configs.Log, geo.CommitLog)
	// Remove deletes the local copy of a previous log. Entries after through are moved to the ledger first.
	Remove(ctx context.Context, id geo.CommitLog, through geo.Offset, why string) error
	// Close blocks publishing to a log. An empty reason unblocks it.
	Close(ctx context.Context, id geo.CommitLog, why string) error
	// Create creates a fenced origin log that starts like the given extent. Settle marks it as complete.
	Create(ctx context.Context, log configs.Log, id geo.CommitLog, like geo.Extent) (logs.Stored, error)
	Settle(id geo.CommitLog, end geo.Offset) error
	// Blocked returns why the link of a log is paused or halted, or "".
	Blocked(geo.CommitLog) string
}

// Manager reconciles the buckets in a node's region with their definitions.
type Manager struct {
	Deps
	changed   sys.Signal // signals a new definition
	forwarder *forwarder
	cleaned   map[geo.Bucket]uint64  // owned by Run: the definition number whose previous logs have been removed
	checked   map[geo.Bucket]checked // owned by Run
	survived  map[geo.Bucket]bool    // owned by Run: the mirror is unaffected by how the node last stopped

	mu       sync.Mutex // guards problems
	problems map[geo.Bucket]string
}

// New returns a Manager. The broker must be running.
func New(deps Deps) *Manager {
	mgr := &Manager{
		Deps: deps, changed: sys.NewSignal(), cleaned: map[geo.Bucket]uint64{}, checked: map[geo.Bucket]checked{},
		survived: map[geo.Bucket]bool{}, problems: map[geo.Bucket]string{},
	}
	mgr.forwarder = &forwarder{manager: mgr, slots: make(chan struct{}, maxInFlight), subs: map[geo.Bucket]*nats.Subscription{}, last: map[string]chan struct{}{}}
	return mgr
}

// Apply processes a record from any region's control log.
func (mgr *Manager) Apply(r control.Record) {
	var d Definition
	if err := json.Unmarshal([]byte(r.Payload), &d); err != nil || d.Log().Log == "" {
		mgr.Log.Warn("skipping an invalid bucket record", "region", r.Region, "text", r.Text, "error", err)
		return
	}
	mgr.define(d)
}

// define applies a definition unless a newer one is known.
func (mgr *Manager) define(d Definition) {
	if !mgr.Update(d) {
		return
	}
	mgr.Broker.Buckets().SetLog(d.Log()) // before that log accepts puts
	mgr.Node.Start(d.Bucket, mgr.logOf(d), d.Log())
	mgr.changed.Notify()
}

// Run reconciles the buckets until ctx is cancelled.
func (mgr *Manager) Run(ctx context.Context) {
	defer mgr.forwarder.stop()
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { repeat(ctx, "erase the dropped revisions of buckets", compactInterval, mgr.compactMirrors) })
	background.Go(func() { repeat(ctx, "compare the ledger with buckets", ledgerInterval, mgr.checkLedger) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-mgr.changed:
		case <-timer.C:
		}
		for _, d := range mgr.All() {
			mgr.setProblem(ctx, d, mgr.reconcile(ctx, d))
		}
		timer.Reset(reconcileInterval)
	}
}

// repeat runs a pass at intervals until ctx is cancelled.
func repeat(ctx context.Context, name string, interval time.Duration, pass func(context.Context) error) {
	for pause := interval; sys.Sleep(ctx, pause); {
		began := time.Now()
		sys.Task{Name: name}.Report(ctx, pass(ctx))
		pause = min(max(pauseFactor*time.Since(began), interval), maxPause)
	}
}

// compactMirrors erases all revisions that the mirrors have dropped. It cannot select those of purged keys, because a region that
// was disconnected does not learn of a purge that later puts have replaced.
func (mgr *Manager) compactMirrors(ctx context.Context) error {
	var errs []error
	for _, d := range mgr.All() {
		errs = append(errs, mgr.Broker.Buckets().Compact(ctx, d.Bucket))
	}
	return errors.Join(errs...)
}

// setProblem stores a bucket's local error, and logs it if it has changed.
func (mgr *Manager) setProblem(ctx context.Context, d Definition, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if text != "" && text != mgr.problems[d.Bucket] && ctx.Err() == nil {
		mgr.Log.Warn("could not reconcile a bucket, retrying", "bucket", d.Bucket, "error", err)
	}
	mgr.problems[d.Bucket] = text
}

// reconcile makes the bucket available to local clients and forwards their puts.
func (mgr *Manager) reconcile(ctx context.Context, d Definition) error {
	if mgr.cleaned[d.Bucket] != d.Number { // first, so that nothing is written to a log that has moved away
		if err := mgr.removeOldLogs(ctx, d, func(id geo.CommitLog) bool { return d.Deleted || id.Origin == mgr.Config.Region }); err != nil {
			return err
		}
	}
	if d.Deleted {
		return mgr.release(ctx, d)
	}
	mgr.Broker.ClientStreams().Reserve([]geo.Topic{d.Bucket.Topic()})
	if err := mgr.Broker.Buckets().Serve(d.Bucket); err != nil {
		return err
	}
	mgr.Broker.Buckets().SetLog(d.Log())
	if err := mgr.rebuildIfDamaged(ctx, d); err != nil { // on every node, because each checks its own copy
		return err
	}
	// A slave must continue. It would otherwise keep the values in previous logs and mirrors, which no purge reaches.
	if err := mgr.unlessSlave(mgr.forwarder.setEnabled(d.Bucket, d.Home != mgr.Config.Region)); err != nil {
		return err
	}
	if err := mgr.Broker.CloseDivergedBucket(ctx, d.Bucket); err != nil { // on every node: only followers notice it
		return err
	}
	log := mgr.Workers.Find(d.Log())
	if log == nil || !mgr.Role.Writes(ctx, log) {
		return nil
	}
	state, err := mgr.Broker.Buckets().State(ctx, d.Bucket)
	if err == nil && state.Log == d.Log().Stream() {
		err = mgr.dropStale(ctx, d, log, state)
	} else if err == nil && !mgr.ready(ctx, d, log) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := mgr.build(ctx, d); err != nil || mgr.cleaned[d.Bucket] == d.Number {
		return err
	}
	err = mgr.removeOldLogs(ctx, d, func(geo.CommitLog) bool { return true })
	if err == nil {
		mgr.cleaned[d.Bucket] = d.Number
	}
	return err
}

// ready reports whether the local copy can be served. It must have everything that clients have seen before, and must
// not be catching up.
func (mgr *Manager) ready(ctx context.Context, d Definition, log *logs.Log) bool {
	held, err := log.Lookup(ctx)
	if err != nil {
		return false // the link has not created it yet
	}
	extent, err := held.Extent(ctx)
	if err != nil || extent.Last < d.minOffset() {
		return false
	}
	if log.IsOrigin() {
		return log.Opened() // until then, its recovery may be fetching keys from other regions
	}
	return mgr.lost(d.Home) || caughtUp(log, extent)
}

// caughtUp reports whether a replica with that extent has everything that its link's source has.
func caughtUp(log *logs.Log, extent geo.Extent) bool {
	s := log.Link.Status()
	return s.State == mirror.StateStreaming && extent.Last >= s.Head.Last
}

// release makes a deleted bucket's name available to clients.
func (mgr *Manager) release(ctx context.Context, d Definition) error {
	if mgr.cleaned[d.Bucket] == d.Number {
		return nil
	}
	err := errors.Join(mgr.forwarder.setEnabled(d.Bucket, false), mgr.Broker.Buckets().Close(ctx, d.Bucket))
	if err != nil {
		return err
	}
	mgr.Broker.ClientStreams().Release([]geo.Topic{d.Bucket.Topic()})
	if err := mgr.Broker.Gate().Admit([]geo.Topic{d.Bucket.Topic()}); err != nil {
		return mgr.unlessSlave(err)
	}
	mgr.cleaned[d.Bucket] = d.Number
	return nil
}

// unlessSlave returns the error of admitting producers, or nil on a slave. A slave never admits them, and Run repeats the
// attempt until the node is master.
func (mgr *Manager) unlessSlave(err error) error {
	if mgr.Role.Permit() != nil {
		return nil
	}
	return err
}

// removeOldLogs deletes the bucket's previous logs. Entries that only this region had are moved to the ledger, unless
// the bucket was deleted.
func (mgr *Manager) removeOldLogs(ctx context.Context, d Definition, which func(geo.CommitLog) bool) error {
	held, err := mgr.Broker.CommitLogs(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, h := range held {
		if !d.outlives(h.ID) || !which(h.ID) {
			continue
		}
		through := d.through(h.ID)
		if d.Deleted {
			through = h.Extent.Last
		}
		errs = append(errs, mgr.Node.Remove(ctx, h.ID, through, fmt.Sprintf("not included when bucket %s moved to %s", d.Bucket, d.Home)))
	}
	return errors.Join(errs...)
}
