package broker

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/geo"
)

// Fence removes an origin's topics from its definition, so that only an Appender can write it. It returns the log's exact
// end, after all messages that had been accepted. Retention by size and count is suspended while the log is
// fenced. The fence survives restarts and OpenOrigin, until Unfence.
//
// For a replica, Fence only returns the exact end.
func (l *CommitLog) Fence(ctx context.Context) (geo.Offset, error) {
	if l.role == logdef.Origin {
		err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			return logdef.Fence(info.Config), nil
		})
		if err != nil {
			return 0, fmt.Errorf("fence %s: %w", l.id, err)
		}
	}
	end, err := l.broker.store.End(ctx, l.id)
	if err != nil {
		return 0, fmt.Errorf("fence %s: %w", l.id, err)
	}
	return end, nil
}

// Unfence restores the log's topics and retention limits, and cuts the ranges announced by BeginRestore at the log's
// end. It fails with ErrDoubt if entries may be lost, and with ErrHoles if the offsets before the newest epoch have not
// been skipped. It returns a *jsapi.ConflictError if a client's stream or another log captures any of the topics.
func (l *CommitLog) Unfence(ctx context.Context, topics []geo.Topic) error {
	if l.role == logdef.Replica {
		return fmt.Errorf("unfence %s: %w: a replica has no topics", l.id, logdef.ErrRole)
	}
	if err := l.broker.claim(ctx, l.id, topics); err != nil {
		return fmt.Errorf("unfence %s: %w", l.id, err)
	}
	fenced, err := l.Fenced(ctx)
	if err == nil && fenced {
		err = l.EndRestore(ctx)
	}
	if err != nil {
		return err
	}
	err = l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		if who := info.Config.Metadata[logdef.DoubtKey]; who != "" {
			return info.Config, fmt.Errorf("%w by %s", ErrDoubt, who)
		}
		if own := logdef.Extent(info); own.Epochs.Latest().First > own.Last+1 { // the previous leader may have just started the epoch
			return info.Config, fmt.Errorf("%w: it begins at %d, and the log ends at %d", ErrHoles, own.Epochs.Latest().First, own.Last)
		}
		next := logdef.Unfence(info.Config)
		spread, err := logdef.SpreadOf(&info.Config)
		if err != nil {
			return next, err
		}
		next.Subjects = logdef.Subjects(l.id, topics, spread, l.broker.cfg.Secret)
		if spread.Several() {
			next = logdef.WithMetadata(next, logdef.TopicsKey, logdef.Joined(topics))
		}
		return next, nil
	})
	if err != nil {
		return fmt.Errorf("unfence %s: %w", l.id, err)
	}
	return nil
}

// Fenced reports whether only an Appender can write the log, which is always true for a replica.
func (l *CommitLog) Fenced(ctx context.Context) (bool, error) {
	if l.role == logdef.Replica {
		return true, nil
	}
	info, err := l.info(ctx)
	if err != nil {
		return false, err
	}
	return logdef.IsFenced(&info.Config), nil
}

// A backup has an origin's entries as producers sent them, except that restored entries are escaped as in a replica, because they
// have two times. The content cannot distinguish the two, since a producer could send the same bytes. The escaped offsets are therefore
// recorded before the first such entry is written, and corrected before producers resume.

// BeginRestore announces that an Appender will write a fenced origin from its end up to through. It can be repeated,
// including after a crash.
func (l *CommitLog) BeginRestore(ctx context.Context, through geo.Offset) error {
	last, err := l.fencedEnd(ctx)
	if err != nil {
		return fmt.Errorf("restore %s up to %d: %w", l.id, through, err)
	}
	err = l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		escaped, err := logdef.Escaped(&info.Config)
		if err != nil {
			return info.Config, err
		}
		escaped = escaped.Add(geo.Range{First: last + 1, Last: through})
		escaped = escaped.Intersect(geo.Range{First: geo.Offset(info.State.FirstSeq), Last: max(through, last)})
		return logdef.WithMetadata(info.Config, logdef.EscapedKey, logdef.FormatRanges(escaped)), nil
	})
	if err != nil {
		return fmt.Errorf("restore %s up to %d: %w", l.id, through, err)
	}
	return nil
}

// fencedEnd returns the exact end of a fenced origin.
func (l *CommitLog) fencedEnd(ctx context.Context) (geo.Offset, error) {
	if fenced, err := l.Fenced(ctx); err != nil {
		return 0, err
	} else if l.role == logdef.Replica || !fenced {
		return 0, fmt.Errorf("%w: it is not a fenced origin", logdef.ErrRole)
	}
	return l.broker.store.End(ctx, l.id)
}

// EndRestore drops the announced offsets that were not written or that retention has removed. No Appender may be
// active.
func (l *CommitLog) EndRestore(ctx context.Context) error {
	end, err := l.fencedEnd(ctx)
	if err != nil {
		return fmt.Errorf("finish restoring %s: %w", l.id, err)
	}
	err = l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithRangesCut(info.Config, logdef.EscapedKey, geo.Range{First: geo.Offset(info.State.FirstSeq), Last: end})
	})
	if err != nil {
		return fmt.Errorf("finish restoring %s: %w", l.id, err)
	}
	return nil
}

// Announced returns the last offset announced by BeginRestore, or 0.
func (l *CommitLog) Announced(ctx context.Context) (geo.Offset, error) {
	info, err := l.info(ctx)
	if err != nil {
		return 0, err
	}
	escaped, err := logdef.Escaped(&info.Config)
	if err != nil || len(escaped) == 0 {
		return 0, err
	}
	return escaped[len(escaped)-1].Last, nil
}

// Respread durably records a new queue assignment for a fenced origin, starting with the epoch that epochs adds.
// Unfence applies it.
func (l *CommitLog) Respread(ctx context.Context, epochs geo.Epochs, s geo.Spread, topics []geo.Topic) error {
	if err := epochs.Validate(); err != nil {
		return fmt.Errorf("change the queue assignment of %s: %w", l.id, err)
	}
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		if l.role == logdef.Replica || !logdef.IsFenced(&info.Config) {
			return info.Config, fmt.Errorf("%w: it is not a fenced origin", logdef.ErrRole)
		}
		if known := logdef.Extent(info).Epochs; !epochs.Extends(known) {
			return info.Config, fmt.Errorf("%w: %s does not extend %s", geo.ErrEpochs, epochs.Describe(), known.Describe())
		}
		var spread, topicList string
		if s.Several() {
			spread, topicList = s.String(), logdef.Joined(topics)
		}
		next := logdef.WithMetadata(info.Config, logdef.EpochsKey, epochs.String())
		next = logdef.WithMetadata(next, logdef.SpreadKey, spread)
		next = logdef.WithMetadata(next, logdef.TopicsKey, topicList)
		return next, nil
	})
	if err != nil {
		return fmt.Errorf("change the queue assignment of %s: %w", l.id, err)
	}
	return nil
}
