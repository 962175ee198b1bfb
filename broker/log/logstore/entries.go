package logstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
)

// Entry returns the entry at an offset. The error wraps ErrNoEntry if there is none, or if it is damaged.
func (s *Store) Entry(ctx context.Context, id geo.CommitLog, offset geo.Offset) (entry.Entry, error) {
	result, err := s.read(ctx, engine.Query{Part: id, From: offset})
	if err != nil {
		return entry.Entry{}, err
	}
	if len(result.Entries) == 0 || result.Entries[0].Offset != offset {
		return entry.Entry{}, fmt.Errorf("read offset %d of %s: %w", offset, id, ErrNoEntry)
	}
	return result.Entries[0].Clone(), nil // the caller could otherwise modify the cache, or keep a whole chunk alive
}

// OriginTime returns the origin's timestamp of an entry. Unlike Entry it also uses a follower's copy, so it may succeed for an entry
// that has just been deleted.
func (s *Store) OriginTime(ctx context.Context, id geo.CommitLog, offset geo.Offset) (when time.Time, _ error) {
	if local, err := s.Open(id); err == nil && ctx.Err() == nil {
		_ = local.Read(geo.Range{First: offset, Last: offset}, part.Canonical, func(e *entry.Entry) bool { // otherwise the leader decides
			when = e.When()
			return false
		})
	}
	if !when.IsZero() {
		return when, nil
	}
	e, err := s.Entry(ctx, id, offset)
	return e.When(), err
}

// Newest returns the offset of the newest entry that matches any of the topics, or 0.
func (s *Store) Newest(ctx context.Context, id geo.CommitLog, topics geo.Topics) (geo.Offset, error) {
	result, err := s.read(ctx, engine.Query{Part: id, Topics: topics})
	return result.Newest, err
}

// Flush syncs everything that a log has acknowledged, also if the log is lazy.
func (s *Store) Flush(ctx context.Context, id geo.CommitLog) error {
	if state, leads := s.ledState(id); leads && !state.Config.Lazy {
		return nil
	}
	return s.do(ctx, engine.Request{Part: id, Sync: true})
}

// Trim removes the entries before first.
func (s *Store) Trim(ctx context.Context, id geo.CommitLog, first geo.Offset) error {
	if err := s.do(ctx, engine.Request{Part: id, Trim: first}); err != nil {
		return err
	}
	return s.trimHole(ctx, id)
}

// trimHole removes the hole with which a part begins, if there is one.
func (s *Store) trimHole(ctx context.Context, id geo.CommitLog) error {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	front, err := s.read(ctx, engine.Query{Part: id, From: 1})
	if err != nil || len(front.Passed) == 0 {
		return err
	}
	if hole := front.Passed[0]; hole.Offsets.First == front.Extent.First && !hole.Corrupt {
		return s.do(ctx, engine.Request{Part: id, Trim: hole.Offsets.Last + 1})
	}
	return nil
}

// Holes creates and finds the offsets of a log that have no entry.
type Holes struct {
	store *Store
	id    geo.CommitLog
}

// Holes returns the Holes of a log.
func (s *Store) Holes(id geo.CommitLog) Holes { return Holes{s, id} }

// DeleteEntries deletes individual entries, whose offsets are not reused. It ignores offsets without an entry, so it is idempotent.
// The caller must record the reason first.
func (h Holes) DeleteEntries(ctx context.Context, offsets []geo.Offset) error {
	offsets = slices.DeleteFunc(slices.Clone(offsets), func(offset geo.Offset) bool { return offset == 0 })
	slices.Sort(offsets)
	return h.store.Discard(ctx, h.id, geo.RangesOf(slices.Compact(offsets)))
}

// Missing returns the offsets in r, within the log's extent, that have no entry or are known to be damaged.
func (h Holes) Missing(ctx context.Context, r geo.Range) (geo.Ranges, error) {
	r.First = max(r.First, 1)
	result, err := h.store.read(ctx, engine.Query{Part: h.id, Holes: r})
	return result.Holes, err
}
