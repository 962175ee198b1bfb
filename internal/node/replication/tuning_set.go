package replication

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/configs"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// maxOverrides is how many overrides are kept for undo, per pair of regions or per log.
const maxOverrides = 10

// SetLinks handles an api.SetLinksRequest.
func (tn *Tuning) SetLinks(ctx context.Context, op api.SetLinksRequest, report api.Report) (api.Outcome, error) {
	named, err := tn.affectedLogs(op.From, op.To, op.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	before := tn.overrides.at(overrideKey(control.LinkSet, op.From, op.Log))
	if err := tn.checkPriority(op, before); err != nil {
		return api.Outcome{}, err
	}
	what := fmt.Sprintf("%s replicates %s from %s ", op.To, joined(named), op.From)
	after, how, undo := plan(op, before, tn.overrides.under(control.LinkSet, op.From, op.Log))
	if len(after) == 0 {
		return api.Outcome{Text: what + "as before: there is no such override"}, nil
	}
	if rate := tn.lowered(op, before, after); rate > 0 && !op.Anyway {
		if err := tn.checkSafe(ctx, op.From, op.Log, rate); err != nil {
			return api.Outcome{}, err
		}
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	err = tn.announce(ctx, control.LinkSet, after, what+how, op.Reason, s)
	if err == nil && op.MaxRate > 0 {
		tn.Features.Describe(ctx, s, lifecycle.Operation{Kind: lifecycle.LinkLimit, Region: op.From, Log: op.Log})
	}
	return api.Outcome{Text: what + how + "." + tn.describeThroughput(op), Undo: undo}, err
}

// plan returns the overrides after an operation by record key, a description of the result, and the commands that undo
// it. before holds the overrides of the operation's own record, and active also those of individual logs.
func plan(op api.SetLinksRequest, before, active []override) (after map[string][]override, how string, undo []string) {
	key := overrideKey(control.LinkSet, op.From, op.Log)
	after = map[string][]override{}
	if !op.Empty() {
		newest := newOverride(op)
		after[key] = slices.Concat([]override{newest}, before[:min(len(before), maxOverrides-1)])
		return after, "with " + newest.String(), []string{"geomq link unset " + path(op.From, op.To, op.Log) + " --last"}
	}
	gone := active
	if op.Last {
		gone = before[:min(len(before), 1)]
	}
	for _, o := range gone {
		after[o.key] = []override{}
	}
	if op.Last && len(gone) > 0 {
		after[key] = before[1:]
	}
	return after, "without the overrides: " + listed(values(gone), ""), redoCommands(gone, op.To)
}

// lowered returns the rate limit of an operation's logs if the operation lowers it, and otherwise 0. A log without its
// own limit shares that of its origin.
func (tn *Tuning) lowered(op api.SetLinksRequest, before []override, after map[string][]override) uint64 {
	var shared uint64
	if op.Log != "" {
		shared = rateOf(tn.overrides.at(overrideKey(control.LinkSet, op.From, "")))
	}
	was, is := cmp.Or(rateOf(before), shared), cmp.Or(rateOf(after[overrideKey(control.LinkSet, op.From, op.Log)]), shared)
	if was != 0 && was <= is {
		return 0
	}
	return is
}

// rateOf returns the newest rate limit among overrides, or 0.
func rateOf(overrides []override) uint64 {
	for _, o := range overrides {
		if o.MaxRate > 0 {
			return o.MaxRate
		}
	}
	return 0
}

// newOverride returns the override that an operation creates.
func newOverride(op api.SetLinksRequest) override {
	s := override{At: time.Now().UTC().Truncate(time.Second), Reason: op.Reason, LinkSettings: op.LinkSettings}
	if op.Seconds > 0 {
		s.Until = s.At.Add(time.Duration(op.Seconds) * time.Second)
	}
	return s
}

// String returns, for example, "credit 32MiB, max-rate 5MB/s until 2026-01-02T06:00:00Z".
func (o override) String() string {
	text := listed(values([]override{o}), "")
	if !o.Until.IsZero() {
		text += " until " + o.Until.Format(time.RFC3339)
	}
	return text
}

// values returns the settings of overrides in flag syntax. Earlier overrides take precedence.
func values(overrides []override) map[string]string {
	set := map[string]string{}
	for _, o := range slices.Backward(overrides) {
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
func (tn *Tuning) checkPriority(op api.SetLinksRequest, before []override) error {
	for _, log := range op.First {
		if _, err := tn.affectedLogs(op.From, op.To, log); err != nil {
			return err
		}
	}
	capped := op.MaxRate > 0 || slices.ContainsFunc(before, func(b override) bool { return b.MaxRate > 0 })
	if len(op.First) == 0 || capped {
		return nil
	}
	return fmt.Errorf("%w: log priorities need a shared rate limit: add --max-rate, %s", api.ErrRefused, shared(tn.throughput(op)))
}

// shared proposes a shared rate limit from the recent throughput. Throughput below the lowest allowed limit says
// nothing about the path.
func shared(throughput float64) string {
	if 0.95*throughput < api.LowestRate {
		return "a little less than the path's bandwidth"
	}
	return fmt.Sprintf("such as %s, given the recent throughput of %s", perSecond(0.95*throughput), perSecond(throughput))
}

// describeThroughput reports the recent throughput for comparison with a new rate limit.
func (tn *Tuning) describeThroughput(op api.SetLinksRequest) string {
	if op.MaxRate == 0 {
		return ""
	}
	if rate := tn.throughput(op); rate > 1000 {
		return fmt.Sprintf(" Recent throughput: %s.", perSecond(rate))
	}
	return " Recent throughput: almost none."
}

// throughput returns the recent bytes per second of this node's links that an operation affects.
func (tn *Tuning) throughput(op api.SetLinksRequest) (rate float64) {
	for _, c := range tn.Workers.Logs() {
		if c.ID.Origin == op.From && !c.ID.Control() && !c.IsOwn() && (op.Log == "" || op.Log == c.ID.Log) {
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
