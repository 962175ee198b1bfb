package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
)

// operationFlags are the flags of every command that makes changes.
type operationFlags struct {
	connectionFlags
	dryRun bool
	yes    bool
	json   bool
	reason string
	losses []string

	confirmed bool // the operator has answered yes
}

func (f *operationFlags) flags(cmd *cobra.Command) {
	f.connectionFlags.flags(cmd)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show the plan without changing anything")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the outcome as JSON")
}

// reasonFlag is for operations that are recorded.
func (f *operationFlags) reasonFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.reason, "reason", "", "`TEXT` to store with the record of this operation")
}

// acceptLossFlag is for operations that are refused if a feature would lose something.
func (f *operationFlags) acceptLossFlag(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.losses, "accept-loss", nil, "accept the losses of these `FEATURES`, as listed when the operation is refused")
	ignoreCase(cmd, "accept-loss")
}

func (f *operationFlags) acceptLoss() string { return strings.Join(f.losses, ",") }

// operationHelp ends the help of every command that makes changes.
const operationHelp = `

The command shows its plan and asks for confirmation. --yes skips the prompt;
without a confirmation nothing is changed. Any node accepts the operation and
forwards it to the responsible region. If it is interrupted, run the same
command again to finish it.

Exit codes: 0 success, or with --dry-run the operation is possible; 5 refused or
not confirmed, and nothing was changed; 1 failed partway.`

// asDryRun returns a copy of op that only plans its steps. It panics if op has no field DryRun.
func asDryRun(op api.Operation) api.Operation {
	plan := reflect.New(reflect.TypeOf(op)).Elem()
	plan.Set(reflect.ValueOf(op))
	plan.FieldByName("DryRun").SetBool(true)
	return plan.Interface().(api.Operation)
}

// runOperation validates operations and then executes them.
func (a *app) runOperation(cmd *cobra.Command, f *operationFlags, ops ...api.Operation) error {
	for _, op := range ops {
		if _, err := op.In(); err != nil {
			return &usageError{err}
		}
	}
	d, err := a.find(cmd.Context(), f.connectionFlags)
	if err != nil {
		return err
	}
	_, err = a.execute(cmd.Context(), d, f, ops...)
	return err
}

// execute plans the operations, asks for confirmation, runs them in order and returns their outcomes.
func (a *app) execute(ctx context.Context, d *deployment, f *operationFlags, ops ...api.Operation) ([]api.Outcome, error) {
	if f.dryRun || !f.yes {
		plans, err := a.send(ctx, d, true, ops)
		if err != nil {
			return nil, err
		}
		if f.dryRun {
			return plans, a.printOutcomes(f, plans)
		}
		if err := a.confirm(ctx, plans); err != nil {
			return nil, err
		}
		f.confirmed = true
	}
	done, err := a.send(ctx, d, false, ops)
	if len(done) > 0 {
		err = errors.Join(a.printOutcomes(f, done), err)
	}
	return done, err
}

// send sends operations until one fails, and returns the outcomes so far. The observers also receive their steps.
func (a *app) send(ctx context.Context, d *deployment, dryRun bool, ops []api.Operation, observers ...api.Report) ([]api.Outcome, error) {
	var outcomes []api.Outcome
	for _, op := range ops {
		if dryRun {
			op = asDryRun(op)
		}
		progress := newOperationProgress(a)
		outcome, err := d.node.Do(ctx, op, func(step api.Step) {
			progress.show(step)
			for _, observe := range observers {
				observe(step)
			}
		})
		progress.clear()
		switch {
		case errors.Is(err, api.ErrBadRequest):
			return outcomes, &usageError{err}
		case ctx.Err() != nil:
			return outcomes, interruptedError(op)
		case !dryRun && len(outcomes) > 0 && nothingChanged(err): // earlier operations did make changes
			return outcomes, fmt.Errorf("%s: %v; the earlier operations remain in effect", api.CommandOf(op), err)
		case errors.Is(err, api.ErrNotFound) && len(outcomes) == 0:
			return outcomes, fmt.Errorf("%s: %w; %w", api.CommandOf(op), err, errNothingDone)
		case err != nil:
			return outcomes, fmt.Errorf("%s: %w", api.CommandOf(op), err)
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes, nil
}

// interruptedError describes the state of an operation that the user interrupted.
func interruptedError(op api.Operation) error {
	if drain, ok := op.(api.DrainRegionRequest); ok {
		return fmt.Errorf("%s was interrupted; unless it had just finished, the logs of %s are reopened: see geomq region ls", api.CommandOf(op), drain.Region)
	}
	if drill, ok := op.(api.DrillRequest); ok {
		return fmt.Errorf("the drill was interrupted, and %s is failing back: see geomq region ls", drill.Region)
	}
	return fmt.Errorf("%s was interrupted; completed steps remain in effect, and the same command finishes it", api.CommandOf(op))
}

// confirm shows the plans and asks for confirmation.
func (a *app) confirm(ctx context.Context, plans []api.Outcome) error {
	for i := range plans {
		for _, line := range outcomeLines(a.err, &plans[i]) {
			a.notice("%s", line)
		}
	}
	fmt.Fprint(a.err, "Proceed? [y/N] ")
	answer, err := a.readLine(ctx)
	if err != nil {
		return err
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	case "":
		return fmt.Errorf("%w: not confirmed; use --yes in scripts", errDeclined)
	}
	return errDeclined
}

// readLine reads one line from a.in. A blocked read cannot be interrupted, so if ctx ends first its goroutine is
// leaked; the process is exiting anyway.
func (a *app) readLine(ctx context.Context) (string, error) {
	lines := make(chan string, 1)
	go func() {
		var line []byte
		for one := make([]byte, 1); len(line) < 4096; {
			if n, err := io.ReadFull(a.in, one); n == 0 || err != nil || one[0] == '\n' {
				break
			}
			line = append(line, one[0])
		}
		lines <- string(line)
	}()
	select {
	case line := <-lines:
		return line, nil
	case <-ctx.Done():
		a.notice("")
		return "", fmt.Errorf("%w: interrupted", errDeclined)
	}
}

// printOutcomes prints the outcomes. As JSON, a single outcome is an object and several are a list.
func (a *app) printOutcomes(f *operationFlags, outcomes []api.Outcome) error {
	switch {
	case !f.json:
		var lines []string
		for i := range outcomes {
			lines = append(lines, outcomeLines(a.out, &outcomes[i])...)
		}
		return a.printLines(lines)
	case len(outcomes) == 1:
		return a.printJSON(outcomes[0])
	}
	return a.printJSON(orEmpty(outcomes))
}

// outcomeLines returns a table of the steps and a summary.
func outcomeLines(out term.Output, o *api.Outcome) []string {
	head := fmt.Sprintf("%s in %s", o.Verb, o.Region)
	if o.DryRun {
		head += ", planned; nothing has been changed yet"
	}
	lines := []string{out.Paint(term.Strong, term.Clean(head))}
	t := term.NewTable(term.Column{Title: "  STEP"}, term.Column{Title: "STATE"}, term.Column{Title: "DONE", Right: true}, term.Column{Title: "NOTE"})
	var consequences []api.Step // printed below the table, which would truncate them
	for _, s := range o.Steps {
		if s.Feature != "" {
			consequences = append(consequences, s)
			continue
		}
		state := string(s.State)
		if s.Seconds > 0 {
			state += fmt.Sprintf(" in %.1f s", s.Seconds)
		}
		t.Row(term.Text("  "+s.Name), term.Cell{Text: state, Style: stepStyle(s.State)}, term.Text(stepCount(s)), term.Text(s.Note))
	}
	if t.Len() > 0 {
		lines = append(lines, t.Lines(out)...)
	}
	lines = append(lines, consequenceLines(consequences)...)
	if o.Text != "" {
		lines = append(lines, term.Clean(o.Text))
	}
	if o.Replayed != nil {
		lines = append(lines, replayLines(o.Replayed)...)
	}
	if len(o.Undo) > 0 {
		lines = append(lines, "Undo: "+term.Clean(strings.Join(o.Undo, "; ")))
	}
	return lines
}

func stepStyle(s api.StepState) term.Style {
	switch s {
	case api.StepDone:
		return term.Good
	case api.StepFailed:
		return term.Bad
	}
	return term.Plain
}

// stepCount is e.g. "1,200 of 40,000".
func stepCount(s api.Step) string {
	switch {
	case s.Total == 0 && s.Done == 0:
		return term.None
	case s.Total == 0:
		return term.Count(s.Done)
	case s.State == api.StepPlanned:
		return term.Count(s.Total)
	}
	return term.Count(s.Done) + " of " + term.Count(s.Total)
}

func parseCommitLogArg(text string) (geo.CommitLog, error) {
	log, err := geo.ParseCommitLog(text)
	if err != nil {
		return log, usagef("%w; write a log with its origin, e.g. ORDERS@us-east", err)
	}
	return log, nil
}
