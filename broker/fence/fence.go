package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/ingest"
	"geomq/broker/jsapi"
	"geomq/broker/metadata"
	"geomq/broker/streams"
	"geomq/geo"
)

// ErrDoubt goes to who unfences a log whose newest entries may be lost. Open it as one
// after a power cut, then Trust it.
var ErrDoubt = errors.New("acknowledged entries may be lost")

// ErrHoles goes to who unfences a log in which a new epoch has begun further on: producers would write in front of it.
var ErrHoles = errors.New("offsets in front of the newest epoch are not skipped yet")

// Config says which log is fenced.
type Config struct {
	*ingest.Log
	// Hidden tells whether the cluster isn't told of a subject that a queue takes.
	Hidden func(subject string) bool
}

// Log is a CommitLog whose producers can be kept out.
type Log struct{ cfg Config }

// Of is the log of a Config.
func Of(cfg Config) Log { return Log{cfg} }

// Fence takes an origin's topics away from its stream, so that nothing enters it
// but what an Appender writes, and returns the log's exact end: behind everything
// that the server had let in. While it is fenced, retention by size and number
// rests. The fence outlives restarts and OpenOrigin; only Unfence lifts it.
//
// Of a replica, which nobody but an Appender writes, it returns the exact end.
func (l *Log) Fence(ctx context.Context) (geo.Offset, error) {
	if !l.cfg.Replica {
		err := l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			if streams.IsFenced(&info.Config) && slices.Equal(info.Config.Subjects, []string{l.prefix() + ">"}) {
				return info.Config, nil
			}
			return streams.Fence(info.Config, l.cfg.ID, l.cfg.Secret), nil
		})
		if err != nil {
			return 0, fmt.Errorf("fence %s: %w", l.cfg.ID, err)
		}
	}
	prefix, err := l.cfg.Prefix(ctx)
	if err != nil {
		return 0, fmt.Errorf("fence %s: %w", l.cfg.ID, err)
	}
	end, err := l.cfg.ExactEnd(ctx, prefix)
	if err != nil {
		return 0, fmt.Errorf("fence %s: %w", l.cfg.ID, err)
	}
	return end, nil
}

// Unfence gives the stream its topics back, and retention its limits. Ranges
// that were announced by BeginRestore end where the log ends now. A log in doubt stays
// as it is (ErrDoubt), and one whose newest epoch lacks its holes (ErrHoles).
func (l *Log) Unfence(ctx context.Context, topics []geo.Topic) error {
	if l.cfg.Replica {
		return fmt.Errorf("unfence %s: %w: a replica has no topics", l.cfg.ID, streams.ErrRole)
	}
	fenced, err := l.Fenced(ctx)
	if err == nil && fenced {
		err = l.EndRestore(ctx)
	}
	if err != nil {
		return err
	}
	err = l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		if who := info.Config.Metadata[metadata.DoubtKey]; who != "" {
			return info.Config, fmt.Errorf("%w by %s", ErrDoubt, who)
		}
		if own := streams.Extent(info); own.Epochs.Latest().First > own.Last+1 { // who led the log before may have begun it just now
			return info.Config, fmt.Errorf("%w: it begins at %d, and the log ends at %d", ErrHoles, own.Epochs.Latest().First, own.Last)
		}
		next := streams.Unfence(info.Config)
		spread, err := streams.SpreadOf(&info.Config)
		if err != nil {
			return next, err
		}
		next.Subjects = streams.Subjects(l.cfg.ID, topics, spread, l.openEntrance(spread), l.cfg.Secret)
		next.SubjectTransform = streams.OriginTransform(l.cfg.ID, next.Replicas, l.cfg.Secret)
		if spread.Several() {
			next = metadata.With(next, metadata.TopicsKey, streams.Joined(topics))
		}
		return next, nil
	})
	if jsapi.HasCode(err, jsapi.CodeSubjectOverlap) {
		err = jsapi.Overlap(l.cfg.ID.Stream(), topics)
	}
	if err != nil {
		return fmt.Errorf("unfence %s: %w", l.cfg.ID, err)
	}
	return nil
}

// Fenced tells whether nobody but an Appender can write the stream, as is always
// so for a replica.
func (l *Log) Fenced(ctx context.Context) (bool, error) {
	if l.cfg.Replica {
		return true, nil
	}
	info, err := l.cfg.Info(ctx)
	if err != nil {
		return false, err
	}
	return streams.IsFenced(&info.Config), nil
}
