package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
)

const (
	// eventPage is the number of events per request, and eventWait the long-poll timeout.
	eventPage = 500
	eventWait = 10 * time.Second
)

type eventFlags struct {
	connectionFlags
	kinds  []string
	log    string
	region string
	after  string
	tail   int
	follow bool
	json   bool
}

func newEvents(a *app) *cobra.Command {
	var f eventFlags
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show or follow the events recorded by all regions",
		Long: `events shows the control logs of all regions, as replicated to the node that is
contacted: node starts and stops, new epochs, deletions, halted links and full
disks. Control logs are compacted: only the latest event with each key is kept
permanently. Events about deleted groups, deleted buckets and removed dead
letters expire.

With --follow it runs until Ctrl-C, and fails over to another node if necessary.
With --json it prints one object per line. Pass an event's cursor to --after to
resume after that event.`,
		Example: `  geomq events --tail 20
  geomq events --follow --log ORDERS@us-east
  geomq events --kind log.epoch,disk --json
  geomq events --after us-east:17,eu-west:3 --follow --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			q, err := f.query()
			if err != nil {
				return err
			}
			return a.showEvents(cmd.Context(), &f, q)
		},
	}
	f.connectionFlags.flags(cmd)
	cmd.Flags().StringSliceVar(&f.kinds, "kind", nil, "only events of this `KIND`, such as log.epoch, or log for all log events; may be repeated")
	cmd.Flags().StringVar(&f.log, "log", "", "only events about this `LOG`: ORDERS or ORDERS@us-east")
	cmd.Flags().StringVar(&f.region, "region", "", "only events recorded by this `REGION`")
	cmd.Flags().StringVar(&f.after, "after", "", "resume after this `CURSOR`")
	cmd.Flags().IntVar(&f.tail, "tail", -1, "show only the last `N` existing events (default: all)")
	cmd.Flags().BoolVar(&f.follow, "follow", false, "keep printing new events until Ctrl-C")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object for each event")
	ignoreCase(cmd, "kind")
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "log", &f.connectionFlags, logNames)
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions(kindNames(), cobra.ShellCompDirectiveNoFileComp)) // as in completeFlag
	return cmd
}

func (f *eventFlags) query() (api.EventQuery, error) {
	q := api.EventQuery{Kinds: f.kinds, Log: f.log, Region: geo.Region(f.region), Limit: eventPage}
	if f.log != "" {
		if err := checkLogName(f.log); err != nil {
			return q, err
		}
	}
	for _, kind := range f.kinds {
		if !isKind(kind) {
			return q, usagef("--kind %s: unknown event kind; use one of %s, or a prefix such as log", kind, strings.Join(kindNames(), ", "))
		}
	}
	var err error
	if q.After, err = api.ParseEventCursor(f.after); err != nil {
		return q, usagef("--after: %w", err)
	}
	if f.tail < -1 {
		return q, usagef("--tail %d is negative", f.tail)
	}
	return q, nil
}

// isKind reports whether kind is an event kind or the first token of one.
func isKind(kind string) bool {
	return slices.ContainsFunc(kindNames(), func(name string) bool { return name == kind || strings.HasPrefix(name, kind+".") })
}

func kindNames() (names []string) {
	for _, kind := range control.Kinds() {
		names = append(names, string(kind))
	}
	return names
}

func (a *app) showEvents(ctx context.Context, f *eventFlags, q api.EventQuery) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	if q.After, err = a.pastEvents(ctx, d, f, q); err != nil {
		return err
	}
	if _, known := q.After[q.Region]; q.Region != "" && !known { // a removed region may still have events
		st, err := fetchStatus(ctx, d, api.ScopeLocal, requestTimeout)
		if err != nil {
			return err
		}
		if _, err := regionOf(&st, q.Region); err != nil {
			return err
		}
	}
	if !f.follow {
		return nil
	}
	q.Wait = eventWait
	return a.followEvents(ctx, d, f, q)
}

// pastEvents prints the existing events and returns the cursor after them.
func (a *app) pastEvents(ctx context.Context, d *deployment, f *eventFlags, q api.EventQuery) (api.EventCursor, error) {
	var last []shownEvent
	for {
		page, err := queryAny(ctx, d, func(n *apiclient.Client) (api.EventPage, error) { return n.Events(ctx, q) })
		if err != nil {
			return nil, err
		}
		last = append(last, withCursors(q.After, page)...)
		if keep := f.tail; keep >= 0 && len(last) > keep {
			last = last[len(last)-keep:]
		}
		q.After = page.Next
		if f.tail < 0 || !page.More {
			if err := a.printEvents(f, last); err != nil {
				return nil, err
			}
			last = nil
		}
		if !page.More {
			return q.After, nil
		}
	}
}

// followEvents prints new events until ctx is cancelled. Offsets are the same everywhere, so it can resume on another
// node.
func (a *app) followEvents(ctx context.Context, d *deployment, f *eventFlags, q api.EventQuery) error {
	for unreachable := false; ; {
		page, err := d.node.Events(ctx, q)
		switch {
		case ctx.Err() != nil:
			return nil // the normal way to stop following
		case errors.Is(err, api.ErrNoAnswer) || errors.Is(err, api.ErrNotReady):
			if !unreachable {
				a.notice("geomq: %s", explain(err))
			}
			unreachable = true
			d = a.findAnother(ctx, f.connectionFlags, d)
			sys.Sleep(ctx, a.tick)
			continue
		case err != nil:
			return err
		}
		unreachable = false
		if err := a.printEvents(f, withCursors(q.After, page)); err != nil {
			return err
		}
		q.After = page.Next
	}
}

// shownEvent is an event and the cursor after it.
type shownEvent struct {
	api.Event
	Cursor string `json:"cursor"`
}

// withCursors computes the cursor after each event of a page.
func withCursors(after api.EventCursor, page api.EventPage) []shownEvent {
	at := api.EventCursor{}
	maps.Copy(at, after)
	var shown []shownEvent
	for _, e := range page.Events {
		at[e.Region] = max(at[e.Region], e.Offset)
		shown = append(shown, shownEvent{e, at.String()})
	}
	return shown
}

func (a *app) printEvents(f *eventFlags, events []shownEvent) error {
	for _, e := range events {
		if f.json {
			if err := a.printJSONLine(e); err != nil {
				return err
			}
			continue
		}
		text := fmt.Sprintf("%s  %s  %s", e.Time.UTC().Format(time.RFC3339), e.Region, e.Kind)
		if e.Log != "" {
			text += "  " + e.Log
		}
		if _, err := fmt.Fprintln(a.out, term.Cut(term.Clean(text+"  "+e.Text), a.out.Width())); err != nil {
			return err
		}
	}
	return nil
}
