package kv

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/logs"
	"geomq/internal/peers"
	"geomq/mirror"
)

const reconcileInterval = time.Second

// Deps are the dependencies of a Manager.
type Deps struct {
	*Definitions
	Config        *configs.Config
	Broker        *broker.Broker
	Lead          logs.Leadership
	Node          Node
	Log           *slog.Logger
	Workers       logs.Set
	Network       Network
	Regions       peers.Reachability
	Peers         *peers.Peers
	ClientStreams ClientStreams
	Events        logs.Recorder
	Capacity      logs.Capacity
}

// Network forwards a put to a region, where Manager.Store handles it.
type Network interface {
	Put(ctx context.Context, to geo.Region, m *nats.Msg) (reply []byte, err error)
}

// ClientStreams lists the streams that clients have created.
type ClientStreams interface {
	Show() []admin.ClientStreams
}

// Node provides the log operations that a Manager needs.
type Node interface {
	// Begin starts the workers of a bucket's log and stops those of its previous logs.
	Begin(geo.Bucket, configs.Log, geo.CommitLog)
	// End deletes the local copy of a previous log. Entries after through are moved to the ledger first.
	End(ctx context.Context, id geo.CommitLog, through geo.Offset, why string) error
	// Close blocks publishing to a log. An empty reason unblocks it.
	Close(ctx context.Context, id geo.CommitLog, why string) error
	// Make creates a fenced origin log that starts like the given extent. Settle marks it as complete.
	Make(ctx context.Context, log configs.Log, id geo.CommitLog, like geo.Extent) (logs.Stored, error)
	Settle(id geo.CommitLog, end geo.Offset) error
	// Blocked returns why the link of a log is paused or halted, or "".
	Blocked(geo.CommitLog) string
}

// Manager reconciles the buckets in a node's region with their definitions.
type Manager struct {
	Deps
	changed   chan struct{} // signals a new definition
	forwarder *forwarder
	cleaned   map[geo.Bucket]uint64  // owned by Run: the definition number whose previous logs have been removed
	checked   map[geo.Bucket]checked // owned by Run

	mu       sync.Mutex // guards problems
	problems map[geo.Bucket]string
}

// New returns a Manager. The broker must be running.
func New(deps Deps) *Manager {
	k := &Manager{Deps: deps, changed: make(chan struct{}, 1), cleaned: map[geo.Bucket]uint64{}, checked: map[geo.Bucket]checked{}, problems: map[geo.Bucket]string{}}
	k.forwarder = &forwarder{manager: k, slots: make(chan struct{}, maxInFlight), subs: map[geo.Bucket]*nats.Subscription{}, last: map[string]chan struct{}{}}
	return k
}

// Apply processes a record from any region's control log.
func (k *Manager) Apply(r control.Record) {
	var d Definition
	if err := json.Unmarshal([]byte(r.Payload), &d); err != nil || d.Log().Log == "" {
		k.Log.Warn("skipping an invalid bucket record", "region", r.Region, "text", r.Text, "error", err)
		return
	}
	k.define(d)
}

// define applies a definition unless a newer one is known.
func (k *Manager) define(d Definition) {
	if !k.Update(d) {
		return
	}
	k.Node.Begin(d.Bucket, k.logOf(d), d.Log())
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// Run reconciles the buckets until ctx is cancelled.
func (k *Manager) Run(ctx context.Context) {
	defer k.forwarder.stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.changed:
		case <-timer.C:
		}
		for _, d := range k.All() {
			k.setProblem(ctx, d, k.reconcile(ctx, d))
		}
		timer.Reset(reconcileInterval)
	}
}

// setProblem stores a bucket's local error, and logs it if it has changed.
func (k *Manager) setProblem(ctx context.Context, d Definition, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if text != "" && text != k.problems[d.Bucket] && ctx.Err() == nil {
		k.Log.Warn("could not reconcile a bucket, retrying", "bucket", d.Bucket, "error", err)
	}
	k.problems[d.Bucket] = text
}

// reconcile makes the bucket available to local clients and forwards their puts.
func (k *Manager) reconcile(ctx context.Context, d Definition) error {
	if k.cleaned[d.Bucket] != d.Number { // first, so that nothing is written to a log that has moved away
		if err := k.removeOldLogs(ctx, d, func(id geo.CommitLog) bool { return d.Deleted || id.Origin == k.Config.Region }); err != nil {
			return err
		}
	}
	if d.Deleted {
		return k.release(ctx, d)
	}
	k.Broker.Reserve(d.Bucket)
	if err := k.forwarder.setEnabled(d.Bucket, d.Home != k.Config.Region); err != nil {
		return err
	}
	if err := k.Broker.CloseDivergedBucket(ctx, d.Bucket); err != nil { // on every node: only followers notice it
		return err
	}
	log := k.Workers.Find(d.Log())
	if log == nil || !k.acts(ctx, log) {
		return nil
	}
	state, err := k.Broker.Bucket(ctx, d.Bucket)
	if err == nil && state.Log == d.Log().Stream() {
		err = k.dropStale(ctx, d, log, state)
	} else if err == nil && !k.ready(ctx, d, log) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := k.Broker.OpenBucket(ctx, d.Log()); err != nil || k.cleaned[d.Bucket] == d.Number {
		return err
	}
	err = k.removeOldLogs(ctx, d, func(geo.CommitLog) bool { return true })
	if err == nil {
		k.cleaned[d.Bucket] = d.Number
	}
	return err
}

// ready reports whether the local copy can be served. It must have everything that clients have seen before, and must
// not be catching up.
func (k *Manager) ready(ctx context.Context, d Definition, log *logs.Log) bool {
	held, err := log.Lookup(ctx)
	if err != nil {
		return false // the link has not created it yet
	}
	extent, err := held.Extent(ctx)
	if err != nil || extent.Last < d.minOffset() {
		return false
	}
	return log.IsOrigin() || k.lost(d.Home) || caughtUp(log, extent)
}

// caughtUp reports whether a replica with that extent has everything that its link's source has.
func caughtUp(log *logs.Log, extent geo.Extent) bool {
	s := log.Link.Status()
	return s.State == mirror.StateStreaming && extent.Last >= s.Head.Last
}

// acts reports whether this node creates the bucket's stream: it leads the log, or has a standalone broker.
func (k *Manager) acts(ctx context.Context, log *logs.Log) bool {
	return k.Config.Broker.Elects() || k.Lead.Writes(ctx, log)
}

// release makes a deleted bucket's name available to clients.
func (k *Manager) release(ctx context.Context, d Definition) error {
	if k.cleaned[d.Bucket] == d.Number {
		return nil
	}
	err := errors.Join(k.forwarder.setEnabled(d.Bucket, false), k.Broker.CloseBucket(ctx, d.Bucket))
	if err == nil {
		k.Broker.Release(d.Bucket)
		err = k.Broker.Admit([]geo.Topic{d.Bucket.Topic()})
	}
	if err == nil {
		k.cleaned[d.Bucket] = d.Number
	}
	return err
}

// removeOldLogs deletes the bucket's previous logs. Entries that only this region had are moved to the ledger, unless
// the bucket was deleted.
func (k *Manager) removeOldLogs(ctx context.Context, d Definition, which func(geo.CommitLog) bool) error {
	held, err := k.Broker.CommitLogs(ctx)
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
		errs = append(errs, k.Node.End(ctx, h.ID, through, fmt.Sprintf("not included when bucket %s moved to %s", d.Bucket, d.Home)))
	}
	return errors.Join(errs...)
}
