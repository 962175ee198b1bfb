package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// view is one presentation of a status. `geomq status` and the `ls` commands are views.
type view struct {
	// lines renders text, and document returns the JSON form.
	lines    func(out term.Output, st *api.Status) []string
	document func(st *api.Status) any
	// prepare, if not nil, fetches additional data for lines.
	prepare func(ctx context.Context, d *deployment)
	// code returns the exit code. If nil, it is 1 for an incomplete status, and otherwise 0.
	code func(st *api.Status) int
	// check, if not nil, returns an error if the status has nothing to show.
	check func(st *api.Status) error
	// onlyLogs is set if the view shows only logs, so that a team's user may see it.
	onlyLogs bool
}

// viewFlags are the flags of every view.
type viewFlags struct {
	connectionFlags
	json  bool
	watch bool
}

// newView makes cmd show v.
func newView(a *app, cmd *cobra.Command, v view) *cobra.Command {
	cmd.Args = arguments()
	return newViewOf(a, cmd, new(viewFlags), func([]string) (view, error) { return v, nil })
}

// newViewOf makes cmd show the view that its arguments select.
func newViewOf(a *app, cmd *cobra.Command, f *viewFlags, choose func(args []string) (view, error)) *cobra.Command {
	f.connectionFlags.flags(cmd)
	cmd.Flags().BoolVar(&f.json, "json", false, "print JSON in the format of the admin API")
	cmd.Flags().BoolVar(&f.watch, "watch", f.watch, "refresh every second until Ctrl-C; with --json, print one document per line")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		v, err := choose(args)
		if err != nil {
			return err
		}
		d, err := a.find(cmd.Context(), f.connectionFlags)
		if err != nil {
			return err
		}
		if f.watch {
			return a.watch(cmd.Context(), d, *f, v)
		}
		return a.show(cmd.Context(), d, f.json, v)
	}
	return cmd
}

// fetchStatus fetches the data for v.
func (v view) fetchStatus(ctx context.Context, d *deployment) (api.Status, error) {
	fetch := fetchStatus
	if v.onlyLogs {
		fetch = fetchLogs
	}
	st, err := fetch(ctx, d, api.ScopeAll, requestTimeout)
	if err == nil && v.prepare != nil {
		v.prepare(ctx, d)
	}
	return st, err
}

// show prints v once.
func (a *app) show(ctx context.Context, d *deployment, asJSON bool, v view) error {
	st, err := v.fetchStatus(ctx, d)
	if err == nil && v.check != nil {
		err = v.check(&st)
	}
	if err != nil {
		return err
	}
	if asJSON {
		err = a.printJSON(v.document(&st))
	} else {
		err = a.printLines(v.lines(a.out, &st))
	}
	switch {
	case err != nil:
		return err
	case v.code == nil:
		return failIfIncomplete(st.Problems)
	case v.code(&st) != exitOK:
		return &quietExit{v.code(&st)}
	}
	return nil
}

// failIfIncomplete fails a listing that lacks the parts that problems describe. A script would take them for absent.
func failIfIncomplete(problems []string) error {
	if len(problems) > 0 {
		return &quietExit{exitFailed}
	}
	return nil
}

// alwaysOK is the exit code of a view that shows an unreachable region as such, instead of omitting it.
func alwaysOK(*api.Status) int { return exitOK }

// watch shows v every tick until ctx is cancelled. It retries unreachable nodes, because it is used to watch outages.
func (a *app) watch(ctx context.Context, d *deployment, f viewFlags, v view) error {
	frame, end := a.frames(f.json, v)
	defer end()
	for {
		st, err := v.fetchStatus(ctx, d)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, api.ErrForeign) || errors.Is(err, api.ErrBadRequest) {
			return err // permanent error
		}
		if err != nil {
			d = a.findAnother(ctx, f.connectionFlags, d)
		}
		if err == nil && v.check != nil {
			err = v.check(&st)
		}
		if err := frame(&st, err); err != nil {
			return err
		}
		if !sys.Sleep(ctx, a.tick) {
			return nil
		}
	}
}

// findAnother returns a reachable node, or current if there is none, since it may come back.
func (a *app) findAnother(ctx context.Context, w connectionFlags, current *deployment) *deployment {
	if other, err := a.find(ctx, w); err == nil {
		return other
	}
	return current
}

// frames returns a function that shows one result, and one that cleans up.
func (a *app) frames(asJSON bool, v view) (frame func(*api.Status, error) error, end func()) {
	reportError := func(err error) error {
		a.notice("geomq: %s", explain(err))
		return nil
	}
	switch {
	case asJSON:
		return func(st *api.Status, err error) error {
			if err != nil {
				return reportError(err)
			}
			return a.printJSONLine(v.document(st))
		}, func() {}
	case !a.out.Terminal:
		return func(st *api.Status, err error) error {
			if err != nil {
				return reportError(err)
			}
			return a.printLines(append(v.lines(a.out, st), ""))
		}, func() {}
	}
	return a.screen(v)
}

// screen keeps the last result on the terminal until there is a newer one.
func (a *app) screen(v view) (frame func(*api.Status, error) error, end func()) {
	screen := term.NewScreen(a.out)
	var last []string
	return func(st *api.Status, err error) error {
		head := a.now().Format(time.TimeOnly) + "  press Ctrl-C to stop"
		if err != nil {
			head = a.out.Paint(term.Bad, a.now().Format(time.TimeOnly)+"  showing stale data: "+term.Clean(err.Error()))
		} else {
			last = v.lines(a.out, st)
		}
		screen.Draw(append([]string{head, ""}, last...))
		return nil
	}, screen.Close
}

// orEmpty replaces a nil slice with an empty one, which JSON encodes as [].
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
