package replication

import (
	"context"
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// pausedNow returns the active pause that ends last, and a channel that is closed when the overrides change.
func (tuner Tuner) pausedNow() (op override, changed <-chan struct{}) {
	overrides, changed := tuner.controller.overrides.about(tuner.Log, control.LinkPaused)
	// A takeover needs the most complete copy of the delayed messages and of the failed region's logs, so pauses do
	// not apply to them.
	if _, isDelayLog := tuner.Config.Awaited(); isDelayLog {
		return op, changed
	}
	if len(overrides) > 0 && tuner.controller.isFailoverFor(tuner.ID.Origin) {
		return op, changed
	}
	for _, o := range overrides {
		if o.Until.After(time.Now()) && o.Until.After(op.Until) {
			op = o
		}
	}
	return op, changed
}

func (tn *Tuning) isFailoverFor(origin geo.Region) bool {
	table, _ := tn.Decisions.Now()
	return table.Of(origin).StandIn == tn.Config.Region
}

// Paused describes the link's active pause and its start. why is empty if there is none.
func (tuner Tuner) Paused() (why string, since time.Time) {
	op, _ := tuner.pausedNow()
	if op.Until.IsZero() {
		return "", time.Time{}
	}
	return "paused by an operator until " + op.Until.Format(time.RFC3339) + lifecycle.Because(op.Reason), op.At
}

// Await blocks while the link is paused. It returns false if ctx is cancelled first.
func (tuner Tuner) Await(ctx context.Context) bool {
	for {
		_, decided := tuner.controller.Decisions.Now()
		op, changed := tuner.pausedNow()
		if op.Until.IsZero() {
			return true
		}
		select {
		case <-time.After(time.Until(op.Until)):
		case <-changed:
		case <-decided:
		case <-ctx.Done():
			return false
		}
	}
}

// Run keeps the running link's settings up to date. It returns when the link is paused or ctx is cancelled.
func (tuner Tuner) Run(ctx context.Context) {
	for {
		_, decided := tuner.controller.Decisions.Now()
		pause, changed := tuner.pausedNow()
		if !pause.Until.IsZero() {
			return
		}
		var over <-chan time.Time
		if next := tuner.Tune(); !next.IsZero() {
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

// PauseLinks handles an api.PauseLinksRequest.
func (tn *Tuning) PauseLinks(ctx context.Context, op api.PauseLinksRequest, report api.Report) (api.Outcome, error) {
	named, err := tn.affectedLogs(op.From, op.To, op.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	key, s := overrideKey(control.LinkPaused, op.From, op.Log), lifecycle.NewSteps(report, op.DryRun)
	if op.Seconds == 0 {
		return tn.resume(ctx, op, joined(named), s)
	}
	if !op.Anyway {
		if err := tn.checkSafe(ctx, op.From, op.Log, 0); err != nil {
			return api.Outcome{}, err
		}
	}
	now := time.Now()
	pause := override{At: now.UTC().Truncate(time.Second), Until: now.Add(time.Duration(op.Seconds) * time.Second).UTC().Truncate(time.Second), Reason: op.Reason}
	what := fmt.Sprintf("%s does not replicate %s from %s until %s", op.To, joined(named), op.From, pause.Until.Format(time.RFC3339))
	if tn.isFailoverFor(op.From) {
		what = fmt.Sprintf("%s has taken over for %s, so the pause of %s takes effect only after the failback; it ends at %s", op.To, op.From, joined(named), pause.Until.Format(time.RFC3339))
	}
	undo := redoCommands(tn.overrides.at(key), op.To)
	if len(undo) == 0 {
		undo = []string{"geomq link resume " + path(op.From, op.To, op.Log)}
	}
	err = tn.announce(ctx, control.LinkPaused, map[string][]override{key: {pause}}, what, op.Reason, s)
	if err == nil {
		tn.Features.Describe(ctx, s, lifecycle.Operation{Kind: lifecycle.LinkPause, Region: op.From, Log: op.Log})
	}
	return api.Outcome{Text: what, Undo: undo}, err
}

// resume resumes the links that an operation names. If it names no log, pauses of individual logs end too.
func (tn *Tuning) resume(ctx context.Context, op api.PauseLinksRequest, named string, s lifecycle.Steps) (api.Outcome, error) {
	if all := tn.overrides.at(overrideKey(control.LinkPaused, op.From, "")); op.Log != "" && len(all) > 0 {
		return api.Outcome{}, fmt.Errorf("%w: all logs of %s are paused until %s; resume them all: geomq link resume %s",
			api.ErrRefused, op.From, all[0].Until.Format(time.RFC3339), path(op.From, op.To, ""))
	}
	gone := tn.overrides.under(control.LinkPaused, op.From, op.Log)
	if len(gone) == 0 {
		return api.Outcome{Text: fmt.Sprintf("%s from %s is not paused in %s", named, op.From, op.To)}, nil
	}
	after := map[string][]override{}
	for _, o := range gone {
		after[o.key] = nil
	}
	what := fmt.Sprintf("%s replicates %s from %s again", op.To, named, op.From)
	return api.Outcome{Text: what, Undo: redoCommands(gone, op.To)}, tn.announce(ctx, control.LinkPaused, after, what, op.Reason, s)
}

// checkSafe refuses an operation that would leave the newest messages of its logs only at their origin: no other region
// has them, and this one would receive less than is written. rate is the new limit in bytes per second, or 0 for a
// pause.
func (tn *Tuning) checkSafe(ctx context.Context, from geo.Region, log geo.LogName, rate uint64) error {
	const hint = "use --anyway to proceed"
	var status api.Status
	client, err := tn.Peers.Holder(ctx, from)
	if err == nil {
		defer client.Close()
		status, err = client.Status(ctx, api.ScopeAll)
	}
	if err != nil {
		return fmt.Errorf("%w: cannot determine which other regions have the newest messages of %s: %w; %s", api.ErrRefused, from, err, hint)
	}
	needs, to := status.Needs(from, tn.Config.Region, log), tn.Config.Region
	if rate > 0 && float64(rate) >= needs {
		return nil
	}
	for _, c := range tn.Workers.Logs() {
		if _, delays := c.Config.Awaited(); delays && rate == 0 {
			continue // never paused
		}
		if c.ID.Origin != from || c.ID.Control() || (log != "" && c.ID.Log != log) {
			continue
		}
		if confirm := c.Current().Confirm; confirm.Enabled() && confirmingBesides(&status, c.ID, to) < confirm.Regions {
			effect := "refuse publishes"
			if confirm.Fallback == configs.FallbackAsync {
				effect = "continue asynchronously, without RPO 0"
			}
			return fmt.Errorf("%w: %s needs the confirmations of %s, and would %s; %s", api.ErrRefused, c.ID.Stream(), to, effect, hint)
		}
		if status.HasElsewhere(c.ID.Stream(), to) {
			continue
		}
		why := ""
		if rate > 0 {
			why = fmt.Sprintf(", which needs %s", perSecond(needs))
		}
		return fmt.Errorf("%w: no replica outside %s has the newest messages of %s%s: they would be lost with %s; %s", api.ErrRefused, to, c.ID.Stream(), why, from, hint)
	}
	return nil
}

// confirmingBesides returns the number of regions other than one that confirm the messages of a log.
func confirmingBesides(status *api.Status, id geo.CommitLog, region geo.Region) (n int) {
	for _, log := range status.Logs {
		if log.Stream != id.Stream() || log.Region != id.Origin || log.Confirm == nil {
			continue
		}
		for _, confirming := range log.Confirm.Confirming {
			if confirming != region {
				n++
			}
		}
	}
	return n
}
