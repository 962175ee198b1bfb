package storage

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/geo"
)

// An origin stores entries as producers sent them, except that restored entries are escaped as in a replica. The
// content cannot distinguish the two, since a producer could send the same bytes. The escaped offsets are therefore
// recorded before the first such entry is written, and corrected before producers resume.

// BeginRestore announces that an Appender will write a fenced origin from its end up to through. It can be repeated,
// including after a crash.
func (f *Fencer) BeginRestore(ctx context.Context, through geo.Offset) error {
	last, err := f.fencedEnd(ctx)
	if err != nil {
		return fmt.Errorf("restore %s up to %d: %w", f.cfg.ID, through, err)
	}
	err = f.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		escaped, err := streams.Escaped(&info.Config)
		if err != nil {
			return info.Config, err
		}
		escaped = escaped.Add(geo.Range{First: last + 1, Last: through})
		escaped = escaped.Intersect(geo.Range{First: geo.Offset(info.State.FirstSeq), Last: max(through, last)})
		return streams.WithMetadata(info.Config, streams.EscapedKey, streams.FormatRanges(escaped)), nil
	})
	if err != nil {
		return fmt.Errorf("restore %s up to %d: %w", f.cfg.ID, through, err)
	}
	return nil
}

// prefix returns the subject prefix at which Appenders write a fenced origin.
func (f *Fencer) prefix() string { return streams.FencePrefix(f.cfg.ID, f.cfg.Secret) }

// fencedEnd returns the exact end of a fenced origin.
func (f *Fencer) fencedEnd(ctx context.Context) (geo.Offset, error) {
	if fenced, err := f.Fenced(ctx); err != nil {
		return 0, err
	} else if f.cfg.Replica || !fenced {
		return 0, fmt.Errorf("%w: it is not a fenced origin", streams.ErrRole)
	}
	return f.cfg.ExactEnd(ctx, f.prefix())
}

// EndRestore drops the announced offsets that were not written or that retention has removed. No Appender may be
// active.
func (f *Fencer) EndRestore(ctx context.Context) error {
	end, err := f.fencedEnd(ctx)
	if err != nil {
		return fmt.Errorf("finish restoring %s: %w", f.cfg.ID, err)
	}
	err = f.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return streams.WithRangesCut(info.Config, streams.EscapedKey, geo.Range{First: geo.Offset(info.State.FirstSeq), Last: end})
	})
	if err != nil {
		return fmt.Errorf("finish restoring %s: %w", f.cfg.ID, err)
	}
	return nil
}

// Announced returns the last offset announced by BeginRestore, or 0.
func (f *Fencer) Announced(ctx context.Context) (geo.Offset, error) {
	info, err := f.cfg.Info(ctx)
	if err != nil {
		return 0, err
	}
	escaped, err := streams.Escaped(&info.Config)
	if err != nil || len(escaped) == 0 {
		return 0, err
	}
	return escaped[len(escaped)-1].Last, nil
}
