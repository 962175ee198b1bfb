package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// ErrDoubt is returned by Unfence if the log may have lost its newest entries. Recover it as after a power failure,
// then call Trust.
var ErrDoubt = errors.New("acknowledged entries may be lost")

// ErrHoles is returned by Unfence if the newest epoch starts beyond the log's end, so that producers would write before
// it.
var ErrHoles = errors.New("the offsets before the newest epoch have not been skipped yet")

// FencerConfig identifies the log to fence.
type FencerConfig struct {
	*Ingest
	// Hidden reports whether a queue's subject is hidden from the cluster.
	Hidden func(subject string) bool
}

// Fencer fences and unfences a CommitLog.
type Fencer struct{ cfg FencerConfig }

// NewFencer returns the Fencer for cfg.
func NewFencer(cfg FencerConfig) Fencer { return Fencer{cfg} }

// Fence removes an origin's topics from its stream, so that only an Appender can write it. It returns the log's exact
// end, after all messages that the server had accepted. Retention by size and count is suspended while the log is
// fenced. The fence survives restarts and OpenOrigin, until Unfence.
//
// For a replica, Fence only returns the exact end.
func (f *Fencer) Fence(ctx context.Context) (geo.Offset, error) {
	if !f.cfg.Replica {
		err := f.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			if streams.IsFenced(&info.Config) && slices.Equal(info.Config.Subjects, []string{f.prefix() + ">"}) {
				return info.Config, nil
			}
			return streams.Fence(info.Config, f.cfg.ID, f.cfg.Secret), nil
		})
		if err != nil {
			return 0, fmt.Errorf("fence %s: %w", f.cfg.ID, err)
		}
	}
	prefix, err := f.cfg.Prefix(ctx)
	if err != nil {
		return 0, fmt.Errorf("fence %s: %w", f.cfg.ID, err)
	}
	end, err := f.cfg.ExactEnd(ctx, prefix)
	if err != nil {
		return 0, fmt.Errorf("fence %s: %w", f.cfg.ID, err)
	}
	return end, nil
}

// Unfence restores the stream's topics and retention limits, and cuts the ranges announced by BeginRestore at the log's
// end. It fails with ErrDoubt if entries may be lost, and with ErrHoles if the offsets before the newest epoch have not
// been skipped.
func (f *Fencer) Unfence(ctx context.Context, topics []geo.Topic) error {
	if f.cfg.Replica {
		return fmt.Errorf("unfence %s: %w: a replica has no topics", f.cfg.ID, streams.ErrRole)
	}
	fenced, err := f.Fenced(ctx)
	if err == nil && fenced {
		err = f.EndRestore(ctx)
	}
	if err != nil {
		return err
	}
	err = f.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		if who := info.Config.Metadata[streams.DoubtKey]; who != "" {
			return info.Config, fmt.Errorf("%w by %s", ErrDoubt, who)
		}
		if own := streams.Extent(info); own.Epochs.Latest().First > own.Last+1 { // the previous leader may have just started the epoch
			return info.Config, fmt.Errorf("%w: it begins at %d, and the log ends at %d", ErrHoles, own.Epochs.Latest().First, own.Last)
		}
		next := streams.Unfence(info.Config)
		spread, err := streams.SpreadOf(&info.Config)
		if err != nil {
			return next, err
		}
		next.Subjects = streams.Subjects(f.cfg.ID, topics, spread, f.openEntrance(spread), f.cfg.Secret)
		next.SubjectTransform = streams.OriginTransform(f.cfg.ID, next.Replicas, f.cfg.Secret)
		if spread.Several() {
			next = streams.WithMetadata(next, streams.TopicsKey, streams.Joined(topics))
		}
		return next, nil
	})
	if jsapi.HasCode(err, jsapi.CodeSubjectOverlap) {
		err = jsapi.Overlap(f.cfg.ID.Stream(), topics)
	}
	if err != nil {
		return fmt.Errorf("unfence %s: %w", f.cfg.ID, err)
	}
	return nil
}

// Fenced reports whether only an Appender can write the stream, which is always true for a replica.
func (f *Fencer) Fenced(ctx context.Context) (bool, error) {
	if f.cfg.Replica {
		return true, nil
	}
	info, err := f.cfg.Info(ctx)
	if err != nil {
		return false, err
	}
	return streams.IsFenced(&info.Config), nil
}
