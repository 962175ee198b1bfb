package placement

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"geomq/broker/cluster"
	"geomq/broker/log/logdef"
	"geomq/geo"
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
	rates transferRates
	lags  lagTracker
	cache stateCache
}

// NewReconciler returns a Reconciler that is ready to Run.
func NewReconciler(deps ReconcilerDeps) *Reconciler { return &Reconciler{ReconcilerDeps: deps} }

// Run adjusts the number of each log's copies, and measures how fast they catch up, until ctx is cancelled.
func (r *Reconciler) Run(ctx context.Context) {
	var before map[geo.CommitLog]geo.Extent
	quiet := 0 // consecutive rounds without a local change or a finding
	for r.Role.SharesStreams() && sys.Sleep(ctx, r.Store.Stretched(compareInterval)) {
		own := r.Broker.OwnCopies()
		quiet++
		if !reflect.DeepEqual(own, before) {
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
	r.lags.sample(held, time.Now())
	own := r.Broker.OwnCopies()
	settled = true
	for _, h := range held {
		if err := r.adjustCopies(ctx, h); err != nil {
			failed = fmt.Errorf("adjust the number of copies of %s: %w", h.ID, err)
		}
		mine, ok := own[h.ID]
		settled = settled && ok && h.Silent.IsZero() && mine.Entries == h.Extent.Entries && !slices.ContainsFunc(h.Copies, func(c cluster.Copy) bool { return !c.InSync })
	}
	return settled, failed
}

// adjustCopies sets the number of copies of a log to the configured one, for example after a broker has been added. An origin log
// only gains copies, and not while it is fenced.
func (r *Reconciler) adjustCopies(ctx context.Context, held cluster.Held) error {
	mayDelete := r.Configured.MayDelete(held.ID.Log)
	_, known := r.Configured.Named(held.ID.Log)
	want := r.Configured.Copies(held.ID.Log)
	if held.ID.Control() { // it is on every broker
		return nil
	}
	if held.Leader != r.Config.Node || !known || len(held.Copies) == want {
		return nil
	}
	if want > len(r.Broker.Membership().Members()) && len(held.Copies) > 1 {
		return nil // MemberProblems reports it
	}
	if len(held.Copies) > want && !mayDelete {
		return nil
	}
	if held.Role == logdef.Origin && (held.Fenced || len(held.Copies) > want) {
		return nil
	}
	log, err := r.Broker.Lookup(ctx, held.ID)
	if err != nil {
		return err
	}
	return log.KeepCopies(ctx, want)
}
