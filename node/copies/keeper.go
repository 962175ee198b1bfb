package copies

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/sleep"
	"geomq/node/logs"
)

// compareInterval is how often a broker compares its copies with their leaders'.
const comparePause = 3 * time.Second

// Deps are the dependencies of a Reconciler.
type Deps struct {
	Logs   logs.Configured
	Broker *broker.Broker
	Log    *slog.Logger
	// Record writes to the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Drained returns when the broker was drained, or zero if it is not.
	Drained func() time.Time
}

// Reconciler maintains the copies of logs in a region with several brokers.
type Keeper struct {
	Deps
	doubts   doubts
	arriving arriving
	said     said
}

// New returns a Reconciler that is ready to Run.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Run compares this broker's copies with their leaders' until ctx is cancelled.
func (k *Keeper) Run(ctx context.Context) {
	for k.Logs.Broker.Clustered() && sleep.For(ctx, comparePause) {
		held, err := k.Broker.CommitLogs(ctx)
		if err != nil {
			continue // an election is in progress, or the broker is stopping
		}
		k.arriving.weigh(held, time.Now())
		own, err := k.Broker.OwnCopies()
		if err != nil {
			continue
		}
		for _, h := range held {
			if err := k.keep(ctx, h); err != nil && ctx.Err() == nil {
				k.Log.Debug("could not adjust the number of copies of a log, retrying", "error", err)
			}
			mine, ok := own[h.ID]
			if !ok || len(h.Copies) < 2 || !h.Silent.IsZero() || h.Leader == "" || h.Leader == k.Logs.Node {
				continue
			}
			k.judge(ctx, h, k.doubts.compare(h.ID, mine.Extent, h.Extent))
		}
	}
}

// adjustCopies sets the number of copies of a log to the configured one. A broker may have been added, and older
// versions kept only one copy of other regions' control logs. An origin log only gains copies, for example if a broker
// was partitioned while they were rebuilt, and never while it is fenced, because recovery removes copies on purpose.
func (k *Keeper) keep(ctx context.Context, held broker.Held) error {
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
func (k *Keeper) judge(ctx context.Context, held broker.Held, lacking int64) {
	var err error
	switch {
	case lacking > 0:
		why := fmt.Sprintf("the copy of %s on %s is missing %s that %s has, probably because its files are corrupt: it is being fetched again", held.ID, k.Logs.Node, geo.Entries(lacking), held.Leader)
		if err = k.Broker.RenewOwnCopy(held.ID); err == nil {
			k.doubts.renew(held.ID, why)
			k.Log.Warn("a copy is corrupt and is being fetched again", "log", held.ID, "lacking", lacking, "leader", held.Leader)
			k.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + k.Logs.Node + "/" + held.ID.Stream(), Log: held.ID.Stream(), Text: why})
		}
	case lacking < 0 && k.Drained().IsZero():
		k.Log.Warn("the master's copy is corrupt: this broker takes over", "log", held.ID, "lacking", -lacking, "master", held.Leader)
		err = k.Broker.TakeLead(ctx, held.ID)
	}
	if err != nil && ctx.Err() == nil {
		k.Log.Error("could not repair a corrupt copy, retrying", "log", held.ID, "error", strings.TrimSpace(err.Error()))
	}
}

// TakeDue returns an error once for each required broker restart.
func (k *Keeper) TakeDue() error { return k.doubts.takeDue() }

// Problems describes the copies that are being fetched again.
func (k *Keeper) Problems() []string { return k.doubts.problems() }
