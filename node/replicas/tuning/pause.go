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

// pausedNow is the order that has the link rest for longest; the channel is closed when
// there is another.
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

// Paused says which order has the link rest, and since when; nothing where none does.
func (c Tuner) Paused() (why string, since time.Time) {
	order, _ := c.pausedNow()
	if order.Until.IsZero() {
		return "", time.Time{}
	}
	return "an order has it rest until " + order.Until.Format(time.RFC3339) + steps.Because(order.Reason), order.At
}

// Await waits while the link is paused; it is false where something else came first.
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

// Abide has the running link go by what is ordered, and returns when an order pauses it, or ctx has
// ended.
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

// PauseLinks is that of admin.ReplicaOperator.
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
	what := fmt.Sprintf("%s gets nothing new of %s from %s until %s", order.To, joined(named), order.From, pause.Until.Format(time.RFC3339))
	if k.standsIn(order.From) {
		what = fmt.Sprintf("%s stands in for %s, so the pause of %s takes effect only after the failback; it ends at %s", order.To, order.From, joined(named), pause.Until.Format(time.RFC3339))
	}
	undo := again(k.standing.at(key), order.To)
	if len(undo) == 0 {
		undo = []string{"geomq link resume " + path(order.From, order.To, order.Log)}
	}
	err = k.announce(ctx, control.LinkPaused, map[string][]standingOrder{key: {pause}}, what, order.Reason, s)
	return admin.Outcome{Text: what, Undo: undo}, err
}

// resume lets the links go on that an order is about: those of single logs, too, where it names none.
func (k *Keeper) resume(ctx context.Context, order admin.PauseLinksOrder, named string, s steps.Steps) (admin.Outcome, error) {
	if all := k.standing.at(standingKey(control.LinkPaused, order.From, "")); order.Log != "" && len(all) > 0 {
		return admin.Outcome{}, fmt.Errorf("%w: an order has all logs of %s rest until %s; let all go on: geomq link resume %s",
			admin.ErrRefused, order.From, all[0].Until.Format(time.RFC3339), path(order.From, order.To, ""))
	}
	gone := k.standing.under(control.LinkPaused, order.From, order.Log)
	if len(gone) == 0 {
		return admin.Outcome{Text: fmt.Sprintf("no order has %s from %s rest in %s", named, order.From, order.To)}, nil
	}
	after := map[string][]standingOrder{}
	for _, o := range gone {
		after[o.key] = nil
	}
	what := fmt.Sprintf("%s gets %s from %s again", order.To, named, order.From)
	return admin.Outcome{Text: what, Undo: again(gone, order.To)}, k.announce(ctx, control.LinkPaused, after, what, order.Reason, s)
}

// safeWith refuses an order that would leave the newest entries of its logs in their own region only:
// no other one has them, and this one gets less than is written, rate bytes a second.
func (k *Keeper) safeWith(ctx context.Context, from geo.Region, log geo.LogName, rate uint64) error {
	const instead = "--anyway orders it nevertheless"
	var status admin.Status
	client, err := k.Holder(ctx, from)
	if err == nil {
		defer client.Close()
		status, err = client.Status(ctx, admin.ScopeAll)
	}
	if err != nil {
		return fmt.Errorf("%w: it is not known who else has the newest entries of %s: %w; %s", admin.ErrRefused, from, err, instead)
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
		return fmt.Errorf("%w: no other region than %s has the newest entries of %s%s: they would be lost with %s; %s", admin.ErrRefused, to, c.ID.Stream(), why, from, instead)
	}
	return nil
}
