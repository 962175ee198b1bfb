package placement

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

// compareInterval is how often a broker compares its copies with their leaders'.
const compareInterval = 3 * time.Second

// ReconcilerDeps are the dependencies of a Reconciler.
type ReconcilerDeps struct {
	Logs     logs.Configured
	Broker   *broker.Broker
	Log      *slog.Logger
	Events   logs.Recorder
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
func (k *Reconciler) Run(ctx context.Context) {
	for k.Logs.Broker.Clustered() && sys.Sleep(ctx, compareInterval) {
		held, err := k.Broker.CommitLogs(ctx)
		if err != nil {
			continue // an election is in progress, or the broker is stopping
		}
		k.rates.sample(held, time.Now())
		own, err := k.Broker.OwnCopies()
		if err != nil {
			continue
		}
		for _, h := range held {
			if err := k.adjustCopies(ctx, h); err != nil && ctx.Err() == nil {
				k.Log.Debug("could not adjust the number of copies of a log, retrying", "error", err)
			}
			mine, ok := own[h.ID]
			if !ok || len(h.Copies) < 2 || !h.Silent.IsZero() || h.Leader == "" || h.Leader == k.Logs.Node {
				continue
			}
			k.repair(ctx, h, k.corruption.compare(h.ID, mine.Extent, h.Extent))
		}
	}
}

// adjustCopies sets the number of copies of a log to the configured one. A broker may have been added, and older
// versions kept only one copy of other regions' control logs. An origin log only gains copies, for example if a broker
// was partitioned while they were rebuilt, and never while it is fenced, because recovery removes copies on purpose.
func (k *Reconciler) adjustCopies(ctx context.Context, held broker.Held) error {
	_, known := k.Logs.Named(held.ID.Log)
	want := k.Logs.Copies(held.ID.Log)
	if held.Leader != k.Logs.Node || !known && !held.ID.Control() || len(held.Copies) == want {
		return nil
	}
	if held.Role == broker.Origin && (held.Fenced || len(held.Copies) > want) {
		return nil
	}
	log, err := k.Broker.Lookup(ctx, held.ID)
	if err != nil {
		return err
	}
	return log.KeepCopies(ctx, want)
}

// repair rebuilds the local copy if it is missing entries that the leader has. If the leader is missing entries, this
// broker takes over, and the former leader then detects its own corruption.
func (k *Reconciler) repair(ctx context.Context, held broker.Held, missing int64) {
	var err error
	switch {
	case missing > 0:
		why := fmt.Sprintf("the copy of %s on %s is missing %s that %s has, probably because its files are corrupt: it is being fetched again", held.ID, k.Logs.Node, geo.Entries(missing), held.Leader)
		if err = k.Broker.RenewOwnCopy(held.ID); err == nil {
			k.corruption.renew(held.ID, why)
			k.Log.Warn("a copy is corrupt and is being fetched again", "log", held.ID, "lacking", missing, "leader", held.Leader)
			k.Events.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + k.Logs.Node + "/" + held.ID.Stream(), Log: held.ID.Stream(), Text: why})
		}
	case missing < 0 && k.Balancer.Drained().IsZero():
		k.Log.Warn("the master's copy is corrupt: this broker takes over", "log", held.ID, "lacking", -missing, "master", held.Leader)
		err = k.Broker.TakeLead(ctx, held.ID)
	}
	if err != nil && ctx.Err() == nil {
		k.Log.Error("could not repair a corrupt copy, retrying", "log", held.ID, "error", strings.TrimSpace(err.Error()))
	}
}

// TakeDue returns an error once for each required broker restart.
func (k *Reconciler) TakeDue() error { return k.corruption.takeDue() }

// Problems describes the copies that are being fetched again.
func (k *Reconciler) Problems() []string { return k.corruption.problems() }
