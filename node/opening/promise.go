package opening

import (
	"context"
	"slices"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/opening"
	"geomq/node/logs"
	"geomq/node/marks"
)

// ConfigureUncleanBroker tells a clustered broker what its data directory may be missing.
func Strange(cfg *broker.Config, all []configs.Log, folder *marks.Folder) {
	cfg.Strange = slices.ContainsFunc(all, func(l configs.Log) bool { return l.Mode != configs.ModeSync })
	if !cfg.SyncAlways {
		cfg.Noted = func(id geo.CommitLog) (seen, ceiling geo.Offset) {
			note, _ := folder.Notes.Note(id.Stream())
			return note.Seen, note.Ceiling
		}
	}
}

// checkClusterUnclean marks a replicated log as unclean if it may have lost entries that only other brokers had
// acknowledged, and reports whether it did.
func (l *Origin) learnDoubt(ctx context.Context) (bool, error) {
	if l.ID.Control() || l.Pinned {
		return false, nil
	}
	who, err := l.Stored().Doubt(ctx)
	if err != nil || who == "" {
		return false, err
	}
	return true, l.Folder.Mark.Doubt(l.ID.Stream(), who+" and others lost power at the same time, without a clean shutdown")
}

// MustReopen reports whether an open log that this node leads may have lost such entries. If so, Reopens reports it
// too. A log in recovery checks this by itself.
func (l *Origin) MustReopen(ctx context.Context) bool {
	if !l.IsOrigin() || !l.Opened() {
		return false
	}
	doubt, err := l.learnDoubt(ctx)
	if err == nil && doubt {
		l.doubted.Store(true)
	}
	return err == nil && doubt
}

// shareCheckpoint sends the checkpoint to the cluster, if that is due.
func (l *Origin) shareNote(ctx context.Context) {
	if err := l.share(ctx, l.Stored()); err != nil && ctx.Err() == nil {
		l.Logger.Debug("could not send the queue's checkpoint to the cluster, retrying", "error", err)
	}
}

// share sends the cluster the ceiling of a queue that only this broker stores. It doubles the checkpoint's headroom, so
// that the queue can continue while the other brokers are briefly unreachable.
func (l *Origin) share(ctx context.Context, held logs.Stored) error {
	note, known := l.Folder.Notes.Note(l.ID.Stream())
	if !l.Pinned || !known || uint64(note.Ceiling) <= l.shared.Load() {
		return nil
	}
	ceiling := note.Ceiling + (note.Ceiling - note.Seen)
	if err := held.Promised(ctx, note.Seen, ceiling); err != nil {
		return err
	}
	l.shared.Store(uint64(ceiling))
	return nil
}

// recall merges the cluster's knowledge of the log's end into a checkpoint. That replaces a checkpoint that was lost
// with the disk or comes from an older one. For a replicated log, it adds the checkpoints of the brokers that lost
// power.
func (l *Origin) recall(ctx context.Context, held logs.Stored, note *opening.Note) error {
	if !l.keeper.Config.Broker.Clustered() || l.Pinned && note.Known && !note.Stale {
		return nil
	}
	seen, ceiling, err := held.Promise(ctx)
	if err != nil || ceiling == 0 {
		return err
	}
	stale := !l.Pinned && (note.Stale || !note.Known)
	*note = opening.Note{Known: true, Stale: stale, Seen: max(seen, note.Seen), Ceiling: max(ceiling, note.Ceiling), Flushed: note.Flushed && !note.Stale}
	return nil
}
