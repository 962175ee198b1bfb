package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

// OpenBackup opens the backup with an ID at an address. If id is empty, that is the newest backup of a region, or of any region if
// that is empty too. If there is none, the error wraps backup.ErrNone.
func OpenBackup(ctx context.Context, address string, region geo.Region, id string) (*Source, error) {
	from, index, err := backup.Find(ctx, address, region, id)
	if err != nil {
		return nil, err
	}
	return &Source{Backup: index, name: "backup " + index.ID, storage: &backupStorage{from: from, index: index}}, nil
}

type backupStorage struct {
	from  store.Store
	index *backup.Index
}

func (b *backupStorage) close() error { return store.Discard(b.from) }

func (b *backupStorage) streams() (names []string) {
	for _, s := range b.index.Streams {
		if isOwn(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

// isOwn reports whether a stream is geomq's, and not that of a client or a slave.
func isOwn(s backup.Stream) bool { return s.Role != "" && s.Team == "" && s.Slave == "" }

func (b *backupStorage) open(_ context.Context, name string) (*stream, error) {
	at := slices.IndexFunc(b.index.Streams, func(s backup.Stream) bool { return isOwn(s) && s.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("%w: %s", ErrNoLog, name)
	}
	s := b.index.Streams[at]
	opened := &stream{Stream: s.Stream}
	if len(s.LostFront) > 0 {
		opened.First = s.LostFront[0].First
	}
	opened.read = func(ctx context.Context, r geo.Range) logstore.Messages {
		return decoded(s.Stream, b.messages(ctx, s, r.Intersect(s.Range())))
	}
	return opened, nil
}

// messages reads only the segments that overlap r, and continues after a corrupt one.
func (b *backupStorage) messages(ctx context.Context, s backup.Stream, r geo.Range) logstore.Messages {
	return func(yield func(*entry.Entry, error) bool) {
		for _, segment := range s.Segments {
			wanted := r.Intersect(geo.Range{First: segment.First, Last: segment.Last})
			if wanted.Len() > 0 && !b.yieldSegment(ctx, s, segment, wanted, yield) {
				return
			}
		}
	}
}

func (b *backupStorage) yieldSegment(ctx context.Context, s backup.Stream, segment backup.Segment, wanted geo.Range, yield func(*entry.Entry, error) bool) bool {
	s.Segments = []backup.Segment{segment}
	unread := wanted
	for m, err := range backup.Messages(ctx, b.from, &s) {
		switch {
		case errors.Is(err, backup.ErrDamaged):
			if unread.Len() == 0 { // all frames are valid, but they are not those that the index names
				unread = wanted
			}
			return yield(nil, damageAt(unread, fmt.Errorf("object %s: %w", segment.Object, errors.Unwrap(err))))
		case err != nil:
			yield(nil, err)
			return false
		case m.Offset > wanted.Last:
			return true
		case m.Offset >= wanted.First:
			unread.First = m.Offset + 1
			if !yield(m, nil) {
				return false
			}
		}
	}
	return true
}
