package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"geomq/client"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
)

type subFlags struct {
	brokerFlags
	from    string
	subject string
	origins []string
	count   int
	json    bool
	once    bool
	cursor  string
}

func newSub(a *app) *cobra.Command {
	var f subFlags
	cmd := &cobra.Command{
		Use:   "sub LOG",
		Short: "Follow a log, showing the origin, offset and age of each message",
		Long: `sub follows LOG in one region, including the messages replicated from all other
origins. LOG is a log name (ORDERS), one CommitLog (ORDERS@us-east), or the
merged view of a log that has one (ORDERS@all).

Messages of one origin arrive in offset order. The age is the time from when the
origin stored a message until it arrived here. sub reads as an ordinary client
and leaves no consumer behind. Ctrl-C stops it with exit code 0.

--once skips messages whose key (Nats-Msg-Id) was already seen in any region's
log. Such duplicates occur when a producer retries after a lost acknowledgement.

--cursor resumes at the position stored in a file, and keeps the file up to
date. If the file does not exist, --from applies.

--from is "new" (the default), "beginning", an offset, a time
(2026-03-01T12:00:00Z) or a duration before now (90s, 1h30m).`,
		Example: `  geomq sub ORDERS
  geomq sub ORDERS --from beginning --region ap-south --count 10
  geomq sub ORDERS@us-east --from 1234 --json
  geomq sub ORDERS --once --from beginning --cursor orders.cursor
  geomq sub ORDERS --subject 'orders.created.>' --from 1h`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := f.config(a, args[0])
			if err != nil {
				return err
			}
			return a.follow(cmd.Context(), &f, cfg)
		},
	}
	f.brokerFlags.flags(a, cmd)
	cmd.Flags().StringVar(&f.from, "from", "new", "where to start: new, beginning, OFFSET, TIME or DURATION")
	cmd.Flags().StringVar(&f.subject, "subject", "", "only messages whose subject matches `FILTER`")
	cmd.Flags().StringSliceVar(&f.origins, "origin", nil, "only messages from this origin `REGION`; may be repeated")
	cmd.Flags().IntVar(&f.count, "count", 0, "exit after this many messages (default: never)")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object for each message")
	cmd.Flags().BoolVar(&f.once, "once", false, "deduplicate by Nats-Msg-Id across all origins")
	cmd.Flags().StringVar(&f.cursor, "cursor", "", "`FILE` that stores the read position")
	ignoreCase(cmd, "from")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "origin", &f.connectionFlags, regionNames)
	return cmd
}

// config validates the flags and arguments before any node is contacted.
func (f *subFlags) config(a *app, log string) (client.FollowConfig, error) {
	cfg := client.FollowConfig{Filter: f.subject, Max: f.count, Once: f.once}
	if f.count < 0 {
		return cfg, usagef("--count %d is negative", f.count)
	}
	var err error
	if cfg.From, err = client.ParseStart(f.from, a.now()); err != nil {
		return cfg, usagef("--from: %w", err)
	}
	if err := f.choose(&cfg, log); err != nil {
		return cfg, err
	}
	if cfg.Cursor, err = loadCursor(f.cursor); err != nil {
		return cfg, err
	}
	for _, name := range f.origins {
		origin, err := geo.ParseRegion(name)
		if err != nil {
			return cfg, usagef("--origin: %w", err)
		}
		cfg.Origins = append(cfg.Origins, origin)
	}
	return cfg, nil
}

// choose parses a log, CommitLog or view name into cfg.
func (f *subFlags) choose(cfg *client.FollowConfig, log string) error {
	if c, err := geo.ParseCommitLog(log); err == nil {
		if len(f.origins) > 0 {
			return usagef("%s already includes its origin; omit --origin", log)
		}
		cfg.Streams = []string{c.Stream()}
		return nil
	}
	if name, view := strings.CutSuffix(log, "@all"); view && len(f.origins) == 0 {
		if _, err := geo.ParseLogName(name); err == nil {
			cfg.Streams = []string{log}
			return nil
		}
	}
	name, err := geo.ParseLogName(log)
	if err != nil {
		return usagef("%w; write a log as ORDERS or ORDERS@us-east", err)
	}
	cfg.Log = name
	return nil
}

func (a *app) follow(ctx context.Context, f *subFlags, cfg client.FollowConfig) error {
	from, err := f.resolve(ctx, a)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	cfg.URL, cfg.Options = from.url, from.options()
	cfg.Logger = slog.New(slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if a.err.Terminal {
		a.notice("following in %s from %s; press Ctrl-C to stop", from, f.from)
	}
	err = client.Follow(ctx, cfg, func(r client.Received) error {
		if err := a.showEntry(f.json, r); err != nil || f.cursor == "" {
			return err
		}
		return saveCursor(f.cursor, r.Cursor())
	})
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil // the normal way to stop reading
	}
	return err
}

func (a *app) showEntry(asJSON bool, r client.Received) error {
	if !asJSON {
		_, err := fmt.Fprintln(a.out, term.Cut(r.Text(a.out.Width()), a.out.Width()))
		return err
	}
	line, err := r.JSON()
	if err != nil {
		return fmt.Errorf("write offset %d of %s as JSON: %w", r.Offset, r.Stream, err)
	}
	_, err = fmt.Fprintf(a.out, "%s\n", line)
	return err
}
