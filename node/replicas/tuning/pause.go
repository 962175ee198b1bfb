package tuning

import (
	"context"
	"fmt"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/node/steps"
)

// pausedNow returns the active pause that ends last, and a channel that is closed when the overrides change.
func (c Tuner) pausedNow() (order standingOrder, changed <-chan struct{}) {
	orders, changed := c.keeper.standing.about(c.Log, control.LinkPaused)
	// A takeover needs the most complete copy: of the failed region's logs, and of all records about delayed messages.
	if _, delays := c.Config.Awaited(); delays || len(orders) > 0 && c.keeper.standsIn(c.ID.Origin) {
		return order, changed
	}
	for _, o := range orders {
		if o.Until.After(time.Now()) && o.Until.After(order.Until) {
			order = o
		}
	}
	return order, changed
}

func (k *Keeper) standsIn(origin geo.Region) bool {
	table, _ := k.Standings()
	return table.Of(origin).StandIn == k.Config.Region
}

// Paused describes the link's active pause and its start. why is empty if there is none.
func (c Tuner) Paused() (why string, since time.Time) {
	order, _ := c.pausedNow()
	if order.Until.IsZero() {
		return "", time.Time{}
	}
	return "paused by an operator until " + order.Until.Format(time.RFC3339) + steps.Because(order.Reason), order.At
}

// Await blocks while the link is paused. It returns false if asked is closed or ctx is cancelled first.
func (c Tuner) Await(ctx context.Context, asked <-chan struct{}) bool {
	for {
		_, decided := c.keeper.Standings()
		order, changed := c.pausedNow()
		if order.Until.IsZero() {
			return true
		}
		select {
		case <-time.After(time.Until(order.Until)):
		case <-changed:
		case <-decided:
		case <-asked:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// Run keeps the running link's settings up to date. It returns when the link is paused or ctx is cancelled.
func (c Tuner) Abide(ctx context.Context) {
	for {
		_, decided := c.keeper.Standings()
		pause, changed := c.pausedNow()
		if !pause.Until.IsZero() {
			return
		}
		var over <-chan time.Time
		if next := c.Tune(); !next.IsZero() {
			over = time.After(time.Until(next))
		}
		select {
		case <-over:
		case <-changed:
		case <-decided:
		case <-ctx.Done():
			return
		}
	}
}

// PauseLinks implements the method of admin.ReplicaOperator.
func (k *Keeper) PauseLinks(ctx context.Context, order admin.PauseLinksOrder, report admin.Report) (admin.Outcome, error) {
	named, err := k.concerned(order.From, order.To, order.Log)
	if err != nil {
		return admin.Outcome{}, err
	}
	key, s := standingKey(control.LinkPaused, order.From, order.Log), steps.New(report, order.DryRun)
	if order.Seconds == 0 {
		return k.resume(ctx, order, joined(named), s)
	}
	if !order.Anyway {
		if err := k.safeWith(ctx, order.From, order.Log, 0); err != nil {
			return admin.Outcome{}, err
		}
	}
	now := time.Now()
	pause := standingOrder{At: now.UTC().Truncate(time.Second), Until: now.Add(time.Duration(order.Seconds) * time.Second).UTC().Truncate(time.Second), Reason: order.Reason}
	what := fmt.Sprintf("%s does not replicate %s from %s until %s", order.To, joined(named), order.From, pause.Until.Format(time.RFC3339))
	if k.standsIn(order.From) {
		what = fmt.Sprintf("%s has taken over for %s, so the pause of %s takes effect only after the failback; it ends at %s", order.To, order.From, joined(named), pause.Until.Format(time.RFC3339))
	}
	undo := again(k.standing.at(key), order.To)
	if len(undo) == 0 {
		undo = []string{"geomq link resume " + path(order.From, order.To, order.Log)}
	}
	err = k.announce(ctx, control.LinkPaused, map[string][]standingOrder{key: {pause}}, what, order.Reason, s)
	return admin.Outcome{Text: what, Undo: undo}, err
}

// resume resumes the links that an operation names. If it names no log, pauses of individual logs end too.
func (k *Keeper) resume(ctx context.Context, order admin.PauseLinksOrder, named string, s steps.Steps) (admin.Outcome, error) {
	if all := k.standing.at(standingKey(control.LinkPaused, order.From, "")); order.Log != "" && len(all) > 0 {
		return admin.Outcome{}, fmt.Errorf("%w: all logs of %s are paused until %s; resume them all: geomq link resume %s",
			admin.ErrRefused, order.From, all[0].Until.Format(time.RFC3339), path(order.From, order.To, ""))
	}
	gone := k.standing.under(control.LinkPaused, order.From, order.Log)
	if len(gone) == 0 {
		return admin.Outcome{Text: fmt.Sprintf("%s from %s is not paused in %s", named, order.From, order.To)}, nil
	}
	after := map[string][]standingOrder{}
	for _, o := range gone {
		after[o.key] = nil
	}
	what := fmt.Sprintf("%s replicates %s from %s again", order.To, named, order.From)
	return admin.Outcome{Text: what, Undo: again(gone, order.To)}, k.announce(ctx, control.LinkPaused, after, what, order.Reason, s)
}

// checkSafe refuses an operation that would leave the newest messages of its logs only at their origin: no other region
// has them, and this one would receive less than is written. rate is the new limit in bytes per second, or 0 for a
// pause.
func (k *Keeper) safeWith(ctx context.Context, from geo.Region, log geo.LogName, rate uint64) error {
	const instead = "use --anyway to proceed"
	var status admin.Status
	client, err := k.Holder(ctx, from)
	if err == nil {
		defer client.Close()
		status, err = client.Status(ctx, admin.ScopeAll)
	}
	if err != nil {
		return fmt.Errorf("%w: cannot determine which other regions have the newest messages of %s: %w; %s", admin.ErrRefused, from, err, instead)
	}
	needs, to := status.Needs(from, k.Config.Region, log), k.Config.Region
	if rate > 0 && float64(rate) >= needs {
		return nil
	}
	for _, c := range k.Logs() {
		if _, delays := c.Config.Awaited(); delays && rate == 0 {
			continue // never paused
		}
		if c.ID.Origin != from || c.ID.Control() || log != "" && c.ID.Log != log || status.HasElsewhere(c.ID.Stream(), to) {
			continue
		}
		why := ""
		if rate > 0 {
			why = fmt.Sprintf(", which needs %s", perSecond(needs))
		}
		return fmt.Errorf("%w: no region other than %s has the newest messages of %s%s: they would be lost with %s; %s", admin.ErrRefused, to, c.ID.Stream(), why, from, instead)
	}
	return nil
}
