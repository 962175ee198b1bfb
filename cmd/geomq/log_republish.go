package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/archive"
)

// maxReplayBytes keeps a request below the admin API's limit, unless one message exceeds it.
const maxReplayBytes = 2 << 20

type replayFlags struct {
	operationFlags
	selected      selectionFlags
	region, group string
	round         uint
	undo          []string
}

func newReplay(a *app) *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "republish LOG",
		Short: "Publish messages again, from a backup, an old disk or the log itself",
		Long: `republish returns the selected messages that LOG has lost, or that were deleted,
to the log. They get new offsets, and reach only the groups that missed them.
Deleted messages are skipped unless --undo names their deletion; the plan lists
those names. With --group, all selected messages reach that group again, and no
other. They can then also come from the running deployment. Repeating the
command adds nothing, however much later.

` + selectionHelp + operationHelp,
		Example: `  geomq log republish ORDERS --data /mnt/old-disk/geomq --dry-run
  geomq log republish ORDERS --backup /backups/us-east --undo 964d07aa
  geomq log republish ORDERS --subject 'orders.*.4711' --from 24h --group billing`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.replay(cmd.Context(), &f, args[0]) },
	}
	f.operationFlags.flags(cmd)
	f.reasonFlag(cmd)
	f.selected.flags(cmd)
	cmd.Flags().StringVar(&f.region, "region", "", "publish in `REGION` (default: that of the node that responds)")
	cmd.Flags().StringVar(&f.group, "group", "", "deliver the messages to this `GROUP` only")
	cmd.Flags().UintVar(&f.round, "round", 0, "with --group: a new `NUMBER` delivers the same messages once more")
	cmd.Flags().StringSliceVar(&f.undo, "undo", nil, "include the messages that `DELETION` has removed; may be repeated")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func (a *app) replay(ctx context.Context, f *replayFlags, log string) error {
	selection, err := f.selected.selection(log, a.now())
	if err != nil {
		return err
	}
	r := &replayer{app: a, selection: selection}
	r.request = api.ReplayRequest{Region: geo.Region(f.region), Name: f.group, Round: f.round, Undo: f.undo, Reason: f.reason}
	if _, err := r.wholeSelection().In(); err != nil && !f.selected.hasSource() {
		return &usageError{err}
	}
	if f.selected.hasSource() {
		if r.source, err = f.selected.open(ctx, a, selection); err != nil {
			return err
		}
		defer r.source.Close()
	}
	if r.deployment, err = a.find(ctx, f.connectionFlags); err != nil {
		return err
	}
	if !f.dryRun && !f.yes {
		plan, err := r.run(ctx, true)
		if err == nil {
			err = a.confirm(ctx, []api.Outcome{plan})
		}
		if err != nil {
			return err
		}
	}
	outcome, err := r.run(ctx, f.dryRun)
	if err != nil {
		return err
	}
	if err := a.printOutcomes(&f.operationFlags, []api.Outcome{outcome}); err != nil || r.damaged == 0 {
		return err
	}
	return fmt.Errorf("%s is damaged in %s, so messages may be missing; repeat the command with another backup or broker", r.source, plural(r.damaged, "place"))
}

// replayer sends the requests of one command.
type replayer struct {
	app        *app
	deployment *deployment
	source     *archive.Source // nil for the running deployment
	selection  archive.Selection
	request    api.ReplayRequest

	total   api.Outcome
	damaged int
}

func (r *replayer) wholeSelection() api.ReplayRequest {
	s, op := r.selection, r.request
	op.Log = s.Name()
	op.Selection = &api.ReplaySelection{Origins: s.Origins, Subject: s.Subject, First: s.From.Offset, Last: s.To.Offset, From: s.From.Time, To: s.To.Time}
	return op
}

// run goes through the selection once, and returns the sum of the outcomes.
func (r *replayer) run(ctx context.Context, dryRun bool) (outcome api.Outcome, err error) {
	r.request.DryRun = dryRun
	r.total = api.Outcome{Verb: r.request.Verb(), DryRun: dryRun, Steps: []api.Step{}, Replayed: &api.Replayed{}}
	r.damaged = 0
	if r.source == nil {
		err = r.send(ctx, r.wholeSelection())
	} else {
		err = r.sendSource(ctx)
	}
	counts := r.total.Replayed
	if err != nil && !dryRun && counts.Published > 0 {
		return outcome, fmt.Errorf("%v; %s republished so far, and the same command continues", err, plural(int(counts.Published), "message"))
	}
	unused := slices.IndexFunc(r.request.Undo, func(name string) bool { return !slices.Contains(counts.Undone, name) })
	if err == nil && unused >= 0 {
		err = fmt.Errorf("--undo %s names no deletion of the selected messages; a dry run without it lists them", r.request.Undo[unused])
	}
	r.total.Entries = counts.Published
	verb := geo.Are(counts.Published)
	if dryRun {
		verb = "would be"
	}
	r.total.Text = fmt.Sprintf("%s %s republished", plural(int(counts.Published), "message"), verb)
	return r.total, err
}

func (r *replayer) sendSource(ctx context.Context) error {
	op := r.request
	size := 0
	for e, err := range r.source.Entries(ctx, r.selection) {
		if _, isDamage := errors.AsType[*archive.DamageError](err); isDamage {
			r.app.notice("%s", term.Clean(err.Error()))
			r.damaged++
			continue
		}
		if err != nil {
			return err
		}
		isFull := len(op.Entries) == api.MaxReplayEntries || size+e.Size() > maxReplayBytes
		if len(op.Entries) > 0 && (isFull || op.Log != e.Part.ID.Stream()) {
			if err := r.send(ctx, op); err != nil {
				return err
			}
			op = r.request
			size = 0
		}
		op.Log = e.Part.ID.Stream()
		op.Entries = append(op.Entries, api.ReplayEntry{
			Offset: e.Offset, Time: e.Time, Subject: bytes.Clone(e.Subject), Header: bytes.Clone(e.Header), Body: bytes.Clone(e.Body),
		})
		size += e.Size()
	}
	if len(op.Entries) > 0 {
		return r.send(ctx, op)
	}
	if r.damaged == 0 {
		return fmt.Errorf("%s has no message of this selection; %w", r.source, errNothingDone)
	}
	return nil
}

func (r *replayer) send(ctx context.Context, op api.ReplayRequest) error {
	outcomes, err := r.app.send(ctx, r.deployment, op.DryRun, []api.Operation{op})
	if err != nil {
		return err
	}
	if done := outcomes[0]; done.Replayed != nil {
		r.total.Replayed.Add(done.Replayed)
		r.total.Region = done.Region
		r.total.Node = done.Node
		r.request.Region = done.Region // one region keeps the messages in order
	}
	return nil
}

// replayLines describes who receives the messages of a republish, and why others were skipped.
func replayLines(counts *api.Replayed) (lines []string) {
	add := func(n uint64, text string) {
		if n > 0 {
			lines = append(lines, term.Clean(fmt.Sprintf("  %d %s", n, text)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(counts.Groups)) {
		add(counts.Groups[name], "for group "+name)
	}
	add(counts.Present, "skipped: still in the log")
	add(counts.Repeated, "skipped: republished or resent before")
	add(counts.Expired, "skipped: removed by retention; --group delivers them anyway")
	for _, name := range slices.Sorted(maps.Keys(counts.Deleted)) {
		d := counts.Deleted[name]
		add(d.Messages, fmt.Sprintf("skipped: %s; to include them: --undo %s", d.Text, name))
	}
	if len(counts.Deleted) > 1 {
		lines = append(lines, "  A message that several deletions cover counts for each, and returns only if all of them are named.")
	}
	return lines
}
