package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/archive"
)

// selectionFlags select messages of a log, and the backup or data directory from which they are read.
type selectionFlags struct {
	backup, backupID, backupRegion string
	data                           string

	subject  string
	origins  []string
	from, to string
}

const selectionHelp = `--backup reads the newest backup at ADDRESS, which is a directory, a .tar file
or s3://bucket/prefix. --data reads the data directory of a stopped node, even
if that was killed. Neither changes anything there.

--from and --to are inclusive, and apply to each part. They take an offset, a
time (2026-03-01T12:00:00Z) or a duration before now (90s, 1h30m, 7d). Times
are those at which the origin stored the messages.`

func (f *selectionFlags) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.backup, "backup", "", "read from a backup at `ADDRESS`")
	cmd.Flags().StringVar(&f.backupID, "backup-id", "", "with --backup: read the backup named `BACKUP` (default: the newest)")
	cmd.Flags().StringVar(&f.backupRegion, "backup-region", "", "with --backup: read the newest backup of `REGION`")
	cmd.Flags().StringVar(&f.data, "data", "", "read from `DIR`, the data directory of a stopped node")
	cmd.Flags().StringVar(&f.subject, "subject", "", "only messages whose subject matches `FILTER`")
	cmd.Flags().StringSliceVar(&f.origins, "origin", nil, "only messages from this origin `REGION`; may be repeated")
	cmd.Flags().StringVar(&f.from, "from", "", "where to start: beginning, OFFSET, TIME or DURATION")
	cmd.Flags().StringVar(&f.to, "to", "", "where to stop: end, OFFSET, TIME or DURATION")
	ignoreCase(cmd, "from", "to")
}

// hasSource reports whether a backup or a data directory is named.
func (f *selectionFlags) hasSource() bool { return f.backup != "" || f.data != "" }

// selection validates all flags, and returns the messages that they select of a log, a part or a merged view.
func (f *selectionFlags) selection(log string, now time.Time) (s archive.Selection, err error) {
	switch {
	case f.backup != "" && f.data != "":
		return s, usagef("--backup and --data are mutually exclusive")
	case f.backup == "" && (f.backupID != "" || f.backupRegion != ""):
		return s, usagef("--backup-id and --backup-region need --backup ADDRESS")
	case f.backupID != "" && f.backupRegion != "":
		return s, usagef("specify either --backup-id or --backup-region")
	}
	if s, err = selectParts(log, f.origins); err != nil {
		return s, err
	}
	if f.subject != "" {
		if s.Subject, err = parseFilter(f.subject); err != nil {
			return s, usagef("--subject: %w", err)
		}
	}
	if s.From, err = parseBound(f.from, "beginning", now); err != nil {
		return s, usagef("--from: %w", err)
	}
	if s.To, err = parseBound(f.to, "end", now); err != nil {
		return s, usagef("--to: %w", err)
	}
	offsetsReversed := s.To.Offset > 0 && s.To.Offset < s.From.Offset
	timesReversed := !s.To.Time.IsZero() && s.To.Time.Before(s.From.Time)
	if offsetsReversed || timesReversed {
		return s, usagef("--to %s is before --from %s", f.to, f.from)
	}
	return s, nil
}

func selectParts(log string, origins []string) (s archive.Selection, err error) {
	if part, err := geo.ParseLogOrView(log); err == nil {
		if len(origins) > 0 {
			return s, usagef("%s already includes its origin; omit --origin", log)
		}
		return archive.Selection{Part: part}, nil
	}
	if s.Log, err = geo.ParseLogName(log); err != nil {
		return s, usagef("%w; write a log as ORDERS or ORDERS@us-east", err)
	}
	for _, name := range origins {
		origin, err := geo.ParseRegion(name)
		if err != nil {
			return s, usagef("--origin: %w", err)
		}
		s.Origins = append(s.Origins, origin)
	}
	return s, nil
}

// parseFilter accepts any subject with wildcards. Unlike a topic, it may begin with one.
func parseFilter(text string) (geo.Topic, error) {
	if _, err := geo.ParseTopic("prefix." + text); err != nil {
		return "", fmt.Errorf("%q has white space, an empty token, or a '>' that is not the last token", text)
	}
	return geo.Topic(text), nil
}

// parseBound returns the zero Bound for keyword, and for an empty text.
func parseBound(text, keyword string, now time.Time) (archive.Bound, error) {
	if text == "" || text == keyword {
		return archive.Bound{}, nil
	}
	if offset, err := strconv.ParseUint(text, 10, 63); err == nil {
		if offset == 0 {
			return archive.Bound{}, errors.New("offsets start at 1")
		}
		return archive.Bound{Offset: geo.Offset(offset)}, nil
	}
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return archive.Bound{Time: t}, nil
	}
	if ago, err := configs.ParseDuration(text); err == nil && ago >= 0 {
		return archive.Bound{Time: now.Add(-time.Duration(ago))}, nil
	}
	return archive.Bound{}, fmt.Errorf("%q is invalid; use %s, an offset (1234), a time (2026-03-01T12:00:00Z) or a duration before now (90s)", text, keyword)
}

// open opens the source, which must have some part of the selection, and prints what its reader needs to know.
func (f *selectionFlags) open(ctx context.Context, a *app, selection archive.Selection) (source *archive.Source, err error) {
	if f.data != "" {
		source, err = archive.OpenDirectory(f.data)
	} else {
		source, err = archive.OpenBackup(ctx, f.backup, geo.Region(f.backupRegion), f.backupID)
	}
	if err != nil {
		return nil, err
	}
	if source.Backup != nil {
		a.notice("reading %s, which %s began at %s", term.Clean(source.String()), term.Clean(string(source.Backup.Region.Region)), formatTime(source.Backup.Began))
	}
	for _, warning := range source.Warnings {
		a.notice("%s", term.Clean(warning))
	}
	parts, err := source.Select(ctx, selection)
	if err != nil {
		return nil, errors.Join(err, source.Close())
	}
	for _, p := range parts {
		if p.Uncommitted.Len() > 0 {
			a.notice("the broker did not know yet whether its cluster had committed %s of %s", geo.Ranges{p.Uncommitted}.Offsets(), p.ID)
		}
	}
	return source, nil
}
