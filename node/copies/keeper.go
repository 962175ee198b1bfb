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

// comparePause is how often a broker compares its copies with their leaders'.
const comparePause = 3 * time.Second

// Deps are what a Keeper needs of its node.
type Deps struct {
	Logs   logs.Configured
	Broker *broker.Broker
	Log    *slog.Logger
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Drained is since when the broker has been drained; zero: it works.
	Drained func() time.Time
}

// Keeper looks after the copies of a region with several brokers.
type Keeper struct {
	Deps
	doubts   doubts
	arriving arriving
	said     said
}

// New is the Keeper of a node that has not looked yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Run compares this broker's copies with their leaders' until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for k.Logs.Broker.Clustered() && sleep.For(ctx, comparePause) {
		held, err := k.Broker.CommitLogs(ctx)
		if err != nil {
			continue // an election, or a broker that stops
		}
		k.arriving.weigh(held, time.Now())
		own, err := k.Broker.OwnCopies()
		if err != nil {
			continue
		}
		for _, h := range held {
			if err := k.keep(ctx, h); err != nil && ctx.Err() == nil {
				k.Log.Debug("a log is kept by more or fewer brokers than it should be, trying again", "error", err)
			}
			mine, ok := own[h.ID]
			if !ok || len(h.Copies) < 2 || !h.Silent.IsZero() || h.Leader == "" || h.Leader == k.Logs.Node {
				continue
			}
			k.judge(ctx, h, k.doubts.compare(h.ID, mine.Extent, h.Extent))
		}
	}
}

// keep has as many brokers keep a log as the configuration says by now: a broker may have been
// added since, and older versions kept other regions' control logs once. An own log only gets the
// copies that it lacks, as when a broker was cut off while they were renewed; and none behind its
// fence, where who opens the log gives them up on purpose.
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

// judge has a copy made anew that lacks entries which the leader has. Where the
// leader's lacks some, this broker leads instead, and the other one finds out.
func (k *Keeper) judge(ctx context.Context, held broker.Held, lacking int64) {
	var err error
	switch {
	case lacking > 0:
		why := fmt.Sprintf("the copy of %s on %s lacks %s that %s has, as after damage to its files: it is fetched anew", held.ID, k.Logs.Node, geo.Entries(lacking), held.Leader)
		if err = k.Broker.RenewOwnCopy(held.ID); err == nil {
			k.doubts.renew(held.ID, why)
			k.Log.Warn("a copy is damaged and is fetched anew", "log", held.ID, "lacking", lacking, "leader", held.Leader)
			k.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + k.Logs.Node + "/" + held.ID.Stream(), Log: held.ID.Stream(), Text: why})
		}
	case lacking < 0 && k.Drained().IsZero():
		k.Log.Warn("the master's copy is damaged: this broker takes over", "log", held.ID, "lacking", -lacking, "master", held.Leader)
		err = k.Broker.TakeLead(ctx, held.ID)
	}
	if err != nil && ctx.Err() == nil {
		k.Log.Error("could not mend a damaged copy, trying again", "log", held.ID, "error", strings.TrimSpace(err.Error()))
	}
}

// TakeDue returns an error once for every reason to start the broker again.
func (k *Keeper) TakeDue() error { return k.doubts.takeDue() }

// Problems say what is being fetched anew.
func (k *Keeper) Problems() []string { return k.doubts.problems() }
