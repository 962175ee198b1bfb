package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"geomq/client"
	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/archive"
)

type subFlags struct {
	brokerFlags
	selectionFlags
	count  int
	json   bool
	once   bool
	cursor string
}

func newSub(a *app) *cobra.Command {
	var f subFlags
	cmd := &cobra.Command{
		Use:   "sub LOG",
		Short: "Read a log in a region, a backup or a data directory",
		Long: `sub follows LOG in one region, including the messages replicated from all other
origins. LOG is a log name (ORDERS), one CommitLog (ORDERS@us-east), or the
merged view of a log that has one (ORDERS@all).

Messages of one origin arrive in offset order. The age is the time from when the
origin stored a message until it arrived here. sub reads as an ordinary client
and leaves no consumer behind.

By default, sub starts with new messages, and Ctrl-C stops it with exit code 0.
With --to, --backup or --data it starts at the beginning, and exits at the end
of the log at the latest.

` + selectionHelp + `

If messages in a backup or directory are corrupt, sub lists their offsets,
prints the others, and exits with code 1.

--once skips messages whose key (Nats-Msg-Id) was already seen in any region's
log. Such duplicates occur when a producer retries after a lost acknowledgement.

--cursor resumes at the position stored in a file, and keeps the file up to
date. If the file does not exist, --from applies.`,
		Example: `  geomq sub ORDERS
  geomq sub ORDERS --from beginning --region ap-south --count 10
  geomq sub ORDERS@us-east --from 1234 --to 1300 --json
  geomq sub ORDERS --once --from beginning --cursor orders.cursor
  geomq sub ORDERS --subject 'orders.created.>' --from 1h --to end
  geomq sub ORDERS --backup /backups/us-east --subject 'orders.*.42'
  geomq sub ORDERS@us-east --data /mnt/old-disk/geomq --from 1234`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.count < 0 {
				return usagef("--count %d is negative", f.count)
			}
			if f.hasSource() {
				return a.readSource(cmd.Context(), &f, args[0])
			}
			cfg, err := f.config(a, args[0])
			if err != nil {
				return err
			}
			return a.follow(cmd.Context(), &f, cfg)
		},
	}
	f.brokerFlags.flags(a, cmd)
	f.selectionFlags.flags(cmd)
	cmd.Flags().Lookup("from").Usage = "where to start: new, beginning, OFFSET, TIME or DURATION"
	cmd.Flags().IntVar(&f.count, "count", 0, "exit after this many messages (default: never)")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object for each message")
	cmd.Flags().BoolVar(&f.once, "once", false, "deduplicate by Nats-Msg-Id across all origins")
	cmd.Flags().StringVar(&f.cursor, "cursor", "", "`FILE` that stores the read position")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "origin", &f.connectionFlags, regionNames)
	return cmd
}

// config validates the flags and arguments before any node is contacted.
func (f *subFlags) config(a *app, log string) (client.FollowConfig, error) {
	if f.from == "" && f.to == "" {
		f.from = "new"
	}
	stored := f.selectionFlags
	if f.from == "new" {
		if f.to != "" {
			return client.FollowConfig{}, usagef("--to waits for no new messages, so --from new would select none")
		}
		stored.from = ""
	}
	s, err := stored.selection(log, a.now())
	if err != nil {
		return client.FollowConfig{}, err
	}
	cfg := client.FollowConfig{Log: s.Log, Origins: s.Origins, Filter: string(s.Subject), Max: f.count, Once: f.once}
	if s.Log == "" {
		cfg.Streams = []string{s.Part.Stream()}
	}
	switch {
	case f.from == "new":
		cfg.From = client.FromNew()
	case s.From.Offset > 0:
		cfg.From = client.FromOffset(s.From.Offset)
	case !s.From.Time.IsZero():
		cfg.From = client.FromTime(s.From.Time)
	}
	switch {
	case s.To.Offset > 0:
		cfg.To = client.ToOffset(s.To.Offset)
	case !s.To.Time.IsZero():
		cfg.To = client.ToTime(s.To.Time)
	case f.to != "":
		cfg.To = client.ToEnd()
	}
	cfg.Cursor, err = loadCursor(f.cursor)
	return cfg, err
}

// readSource prints the selected messages of a backup or a data directory.
func (a *app) readSource(ctx context.Context, f *subFlags, log string) error {
	switch {
	case f.once || f.cursor != "" || f.nats != "":
		return usagef("--once, --cursor and --nats are for a running region; omit them with --backup or --data")
	case f.region != "":
		return usagef("--region names a running region; choose a region's backup with --backup-region, or its messages with --origin")
	}
	selection, err := f.selection(log, a.now())
	if err != nil {
		return err
	}
	source, err := f.open(ctx, a, selection)
	if err != nil {
		return err
	}
	defer source.Close()
	shown, damaged := 0, 0
	for e, err := range source.Entries(ctx, selection) {
		if _, isDamage := errors.AsType[*archive.DamageError](err); isDamage {
			a.notice("%s", term.Clean(err.Error()))
			damaged++
			continue
		}
		if err == nil {
			err = a.showEntry(f.json, e.Received(a.now()))
		}
		if err != nil {
			return err
		}
		shown++
		if shown == f.count {
			break
		}
	}
	if damaged > 0 {
		return fmt.Errorf("%s is damaged in %s, so messages may be missing above; look for them in another backup, broker or region", source, plural(damaged, "place"))
	}
	return nil
}

func (a *app) follow(ctx context.Context, f *subFlags, cfg client.FollowConfig) error {
	from, err := f.resolve(ctx, a)
	if ctx.Err() != nil && f.to == "" {
		return nil
	}
	if err != nil {
		return err
	}
	cfg.URL, cfg.Options = from.url, from.options()
	cfg.Logger = slog.New(slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if a.err.Terminal && f.to == "" {
		a.notice("following in %s from %s; press Ctrl-C to stop", from, f.from)
	}
	err = client.Follow(ctx, cfg, func(r client.Received) error {
		if err := a.showEntry(f.json, r); err != nil || f.cursor == "" {
			return err
		}
		return saveCursor(f.cursor, r.Cursor())
	})
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) && f.to == "" {
		return nil // the normal way to stop following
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
