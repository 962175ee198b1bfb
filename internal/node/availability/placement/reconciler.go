package placement

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"geomq/broker"
	"geomq/broker/cluster"
	"geomq/broker/log/streams"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/sys"
)

// compareInterval is how often a broker compares its copies with their leaders'.
const compareInterval = 3 * time.Second

// ReconcilerDeps are the dependencies of a Reconciler.
type ReconcilerDeps struct {
	*service.Shared
	Balancer *Balancer
}

// Reconciler maintains the copies of logs in a region with several brokers.
type Reconciler struct {
	ReconcilerDeps
	corruption corruptionDetector
	rates      transferRates
	cache      stateCache
}

// NewReconciler returns a Reconciler that is ready to Run.
func NewReconciler(deps ReconcilerDeps) *Reconciler { return &Reconciler{ReconcilerDeps: deps} }

// Run compares this broker's copies with their leaders' until ctx is cancelled.
func (r *Reconciler) Run(ctx context.Context) {
	var before map[geo.CommitLog]cluster.OwnCopy
	quiet := 0 // consecutive rounds without a local change or a finding
	for r.Role.SharesStreams() && sys.Sleep(ctx, compareInterval) {
		own, err := r.Broker.OwnCopies()
		quiet++
		if err != nil || !reflect.DeepEqual(own, before) {
			before, quiet = own, 0
		}
		if quiet >= idleRounds && quiet%idleRounds != 0 {
			continue
		}
		settled, err := r.reconcile(ctx)
		sys.Task{Name: "maintain the copies of its logs"}.Report(ctx, err)
		if !settled || err != nil {
			quiet = 0
		}
	}
}

// idleRounds is how many rounds share one query of all leaders while the local copies do not change.
const idleRounds = 4

// reconcile runs one comparison, and reports whether all logs have their copies and these equal the leader's.
func (r *Reconciler) reconcile(ctx context.Context) (settled bool, failed error) {
	held, err := r.Broker.CommitLogs(ctx)
	if err != nil {
		return false, err // an election is in progress, or the broker is stopping
	}
	r.rates.sample(held, time.Now())
	own, err := r.Broker.OwnCopies()
	if err != nil {
		return false, err
	}
	settled = true
	for _, h := range held {
		if err := r.adjustCopies(ctx, h); err != nil {
			failed = fmt.Errorf("adjust the number of copies of %s: %w", h.ID, err)
		}
		mine, ok := own[h.ID]
		settled = settled && ok && h.Silent.IsZero() && mine.Extent.Entries == h.Extent.Entries && !slices.ContainsFunc(h.Copies, func(c cluster.Copy) bool { return !c.InSync })
		if broker.UsesEngine { // it repairs a copy from the other members by itself
			continue
		}
		if !ok || len(h.Copies) < 2 || !h.Silent.IsZero() || h.Leader == "" || h.Leader == r.Config.Node {
			continue
		}
		if err := r.repair(ctx, h, r.corruption.compare(h.ID, mine.Extent, h.Extent)); err != nil {
			failed = fmt.Errorf("repair the corrupt copy of %s: %w", h.ID, err)
		}
	}
	return settled, failed
}

// adjustCopies sets the number of copies of a log to the configured one. A broker may have been added, and older
// versions kept only one copy of other regions' control logs. An origin log only gains copies, for example if a broker
// was partitioned while they were rebuilt, and never while it is fenced, because recovery removes copies on purpose.
func (r *Reconciler) adjustCopies(ctx context.Context, held cluster.Held) error {
	mayDelete := r.Configured.MayDelete(held.ID.Log)
	_, known := r.Configured.Named(held.ID.Log)
	want := r.Configured.Copies(held.ID.Log)
	managed := known || held.ID.Control()
	if broker.UsesEngine && held.ID.Control() { // it is on every broker
		return nil
	}
	if held.Leader != r.Config.Node || !managed || len(held.Copies) == want {
		return nil
	}
	if want > len(r.Broker.Membership().Members()) && len(held.Copies) > 1 {
		return nil // MemberProblems reports it
	}
	if len(held.Copies) > want && !mayDelete {
		return nil
	}
	if held.Role == streams.Origin && (held.Fenced || len(held.Copies) > want) {
		return nil
	}
	log, err := r.Broker.Lookup(ctx, held.ID)
	if err != nil {
		return err
	}
	return log.KeepCopies(ctx, want)
}

// repair rebuilds the local copy if it is missing entries that the leader has. If the leader is missing entries, this
// broker takes over, and the former leader then detects its own corruption.
func (r *Reconciler) repair(ctx context.Context, held cluster.Held, missing int64) error {
	var err error
	switch {
	case missing > 0:
		why := fmt.Sprintf("the copy of %s on %s is missing %s that %s has, probably because its files are corrupt: it is being fetched again", held.ID, r.Config.Node, geo.Entries(missing), held.Leader)
		if err = r.Broker.RenewOwnCopy(held.ID); err == nil {
			r.corruption.renew(held.ID, why)
			r.Log.Warn("a copy is corrupt and is being fetched again", "log", held.ID, "lacking", missing, "leader", held.Leader)
			r.Events.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + r.Config.Node + "/" + held.ID.Stream(), Log: held.ID.Stream(), Text: why})
		}
	case missing < 0 && r.Balancer.Drained().IsZero():
		r.Log.Warn("the master's copy is corrupt: this broker takes over", "log", held.ID, "lacking", -missing, "master", held.Leader)
		err = r.Broker.TakeLead(ctx, held.ID)
	}
	return err
}

// TakeRestartRequest returns an error once for each required broker restart.
func (r *Reconciler) TakeRestartRequest() error { return r.corruption.takeRestartRequest() }

// Problems describes the copies that are being fetched again.
func (r *Reconciler) Problems() []string { return r.corruption.problems() }
