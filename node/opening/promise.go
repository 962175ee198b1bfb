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

// Strange tells a broker of several what its folder may lack.
func Strange(cfg *broker.Config, all []configs.Log, folder *marks.Folder) {
	cfg.Strange = slices.ContainsFunc(all, func(l configs.Log) bool { return l.Mode != configs.ModeSync })
	if !cfg.SyncAlways {
		cfg.Noted = func(id geo.CommitLog) (seen, ceiling geo.Offset) {
			note, _ := folder.Notes.Note(id.Stream())
			return note.Seen, note.Ceiling
		}
	}
}

// learnDoubt writes down that a log of several copies may have lost entries which only
// others had acknowledged. It tells whether that is so.
func (l *Origin) learnDoubt(ctx context.Context) (bool, error) {
	if l.ID.Control() || l.Pinned {
		return false, nil
	}
	who, err := l.Stored().Doubt(ctx)
	if err != nil || who == "" {
		return false, err
	}
	return true, l.Folder.Mark.Doubt(l.ID.Stream(), who+" and others lost power at once, without an orderly end")
}

// MustReopen tells whether a log that this node leads and has open may have lost such entries:
// Reopens says so then, too. A log that is being opened learns it by itself.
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

// shareNote has the cluster know what the note says, if that is due.
func (l *Origin) shareNote(ctx context.Context) {
	if err := l.share(ctx, l.Stored()); err != nil && ctx.Err() == nil {
		l.Logger.Debug("could not tell the cluster how far the queue is, trying again", "error", err)
	}
}

// share has the cluster know how far a queue may be that this broker keeps alone, as its
// own note says. There is as much room again above the note's, so that the queue
// can go on while the others are out of reach for a moment.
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

// recall adds to a note what the cluster knows of the log's end: in its place where it was
// lost with the disk or is from an older one; and of a log of several copies what those
// had written down that lost power.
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
