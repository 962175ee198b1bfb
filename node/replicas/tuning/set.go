package tuning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/control"
	"geomq/node/steps"
)

// maxOverrides is how many overrides are kept for undo, per pair of regions or per log.
const mostSets = 10

// SetLinks implements the method of admin.ReplicaOperator.
func (k *Keeper) SetLinks(ctx context.Context, order admin.SetLinksOrder, report admin.Report) (admin.Outcome, error) {
	named, err := k.concerned(order.From, order.To, order.Log)
	if err != nil {
		return admin.Outcome{}, err
	}
	before := k.standing.at(standingKey(control.LinkSet, order.From, order.Log))
	if err := k.mayGoFirst(order, before); err != nil {
		return admin.Outcome{}, err
	}
	what := fmt.Sprintf("%s replicates %s from %s ", order.To, joined(named), order.From)
	after, how, undo := changed(order, before, k.standing.under(control.LinkSet, order.From, order.Log))
	if len(after) == 0 {
		return admin.Outcome{Text: what + "as before: there is no such override"}, nil
	}
	if rate := k.lowered(order, before, after); rate > 0 && !order.Anyway {
		if err := k.safeWith(ctx, order.From, order.Log, rate); err != nil {
			return admin.Outcome{}, err
		}
	}
	err = k.announce(ctx, control.LinkSet, after, what+how, order.Reason, steps.New(report, order.DryRun))
	return admin.Outcome{Text: what + how + "." + k.lately(order), Undo: undo}, err
}

// plan returns the overrides after an operation by record key, a description of the result, and the commands that undo
// it. before holds the overrides of the operation's own record, and active also those of individual logs.
func changed(order admin.SetLinksOrder, before, standing []standingOrder) (after map[string][]standingOrder, how string, undo []string) {
	key := standingKey(control.LinkSet, order.From, order.Log)
	after = map[string][]standingOrder{}
	if !order.Empty() {
		newest := ordered(order)
		after[key] = slices.Concat([]standingOrder{newest}, before[:min(len(before), mostSets-1)])
		return after, "with " + newest.String(), []string{"geomq link unset " + path(order.From, order.To, order.Log) + " --last"}
	}
	gone := standing
	if order.Last {
		gone = before[:min(len(before), 1)]
	}
	for _, o := range gone {
		after[o.key] = []standingOrder{}
	}
	if order.Last && len(gone) > 0 {
		after[key] = before[1:]
	}
	return after, "without the overrides: " + listed(values(gone), ""), again(gone, order.To)
}

// lowered returns the rate limit of an operation's logs if the operation lowers it, and otherwise 0. A log without its
// own limit shares that of its origin.
func (k *Keeper) lowered(order admin.SetLinksOrder, before []standingOrder, after map[string][]standingOrder) uint64 {
	var shared uint64
	if order.Log != "" {
		shared = rateOf(k.standing.at(standingKey(control.LinkSet, order.From, "")))
	}
	was, is := cmp.Or(rateOf(before), shared), cmp.Or(rateOf(after[standingKey(control.LinkSet, order.From, order.Log)]), shared)
	if was != 0 && was <= is {
		return 0
	}
	return is
}

// rateOf returns the newest rate limit among overrides, or 0.
func rateOf(orders []standingOrder) uint64 {
	for _, o := range orders {
		if o.MaxRate > 0 {
			return o.MaxRate
		}
	}
	return 0
}

// newOverride returns the override that an operation creates.
func ordered(order admin.SetLinksOrder) standingOrder {
	s := standingOrder{At: time.Now().UTC().Truncate(time.Second), Reason: order.Reason, LinkSettings: order.LinkSettings}
	if order.Seconds > 0 {
		s.Until = s.At.Add(time.Duration(order.Seconds) * time.Second)
	}
	return s
}

// String returns, for example, "credit 32MiB, max-rate 5MB/s until 2026-01-02T06:00:00Z".
func (o standingOrder) String() string {
	text := listed(values([]standingOrder{o}), "")
	if !o.Until.IsZero() {
		text += " until " + o.Until.Format(time.RFC3339)
	}
	return text
}

// values returns the settings of overrides in flag syntax. Earlier overrides take precedence.
func values(orders []standingOrder) map[string]string {
	set := map[string]string{}
	for _, o := range slices.Backward(orders) {
		maps.Copy(set, o.values())
	}
	return set
}

// listed formats values as "credit 32MiB, max-rate 5MB/s", or with dashes as command-line flags.
func listed(values map[string]string, dashes string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		parts = append(parts, dashes+name+" "+values[name])
	}
	if dashes == "" {
		return strings.Join(parts, ", ")
	}
	return strings.Join(parts, " ")
}

// checkPriority refuses unknown logs, and priorities that would have no effect.
func (k *Keeper) mayGoFirst(order admin.SetLinksOrder, before []standingOrder) error {
	for _, log := range order.First {
		if _, err := k.concerned(order.From, order.To, log); err != nil {
			return err
		}
	}
	capped := order.MaxRate > 0 || slices.ContainsFunc(before, func(b standingOrder) bool { return b.MaxRate > 0 })
	if len(order.First) == 0 || capped {
		return nil
	}
	return fmt.Errorf("%w: log priorities need a shared rate limit: add --max-rate, %s", admin.ErrRefused, shared(k.carried(order)))
}

// shared proposes a shared rate limit from the recent throughput. Throughput below the lowest allowed limit says
// nothing about the path.
func shared(came float64) string {
	if 0.95*came < admin.LowestRate {
		return "a little less than the path's bandwidth"
	}
	return fmt.Sprintf("such as %s, given the recent throughput of %s", perSecond(0.95*came), perSecond(came))
}

// describeThroughput reports the recent throughput for comparison with a new rate limit.
func (k *Keeper) lately(order admin.SetLinksOrder) string {
	if order.MaxRate == 0 {
		return ""
	}
	if rate := k.carried(order); rate > 1000 {
		return fmt.Sprintf(" Recent throughput: %s.", perSecond(rate))
	}
	return " Recent throughput: almost none."
}

// throughput returns the recent bytes per second of this node's links that an operation affects.
func (k *Keeper) carried(order admin.SetLinksOrder) (rate float64) {
	for _, c := range k.Logs() {
		if c.ID.Origin == order.From && !c.ID.Control() && !c.IsOwn() && (order.Log == "" || order.Log == c.ID.Log) {
			rate += c.Link.Status().Flow.Wire
		}
	}
	return rate
}

// perSecond formats a rate as --max-rate accepts it, for example 4200kB/s.
func perSecond(bytes float64) string {
	unit := configs.Bytes(1e3)
	if bytes >= 1e6 {
		unit = 1e5
	}
	return (configs.Bytes(bytes) / unit * unit).String() + "/s"
}
