package virtual

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"geomq/broker/consume/partapi"
	"geomq/broker/consume/sequence"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

// partCopy reads single messages of a stream. It uses this broker's copy as far as that goes, and otherwise asks the
// stream's leader. It is meant for one task, because it does not notice that the copy grows.
type partCopy struct {
	parts        *partReader
	id           geo.CommitLog
	store        *partapi.Copy // nil if this broker has no copy
	oldest, last geo.Offset    // the offsets of store
	// leaderLast is the last offset that the leader has reported, or 0.
	leaderLast geo.Offset
}

func (r *partReader) copyOf(id geo.CommitLog) *partCopy {
	c := &partCopy{parts: r, id: id}
	store, err := r.leaders.Local(id)
	if err != nil {
		return c
	}
	extent := store.Extent()
	c.store = store
	c.oldest = extent.First
	c.last = extent.Last
	return c
}

// end returns a last offset of the stream, which is current if it is less than needed.
func (c *partCopy) end(ctx context.Context, needed geo.Offset) (geo.Offset, error) {
	known := max(c.last, c.leaderLast)
	if known >= needed && (c.store != nil || known > 0) {
		return known, nil
	}
	extent, err := c.parts.extent(ctx, c.id)
	c.leaderLast = extent.Last
	return extent.Last, err
}

// first returns the first entry that a search finds, or nil, and the offset through which none precedes it. That offset is also
// valid with an error.
func (c *partCopy) first(ctx context.Context, s partapi.Search) (*entry.Entry, geo.Offset, error) {
	s.Limit = 1
	for {
		page, err := c.search(ctx, s)
		s.After = max(s.After, page.Through)
		switch {
		case len(page.Entries) > 0:
			return &page.Entries[0], page.Entries[0].Offset - 1, nil
		case err != nil || page.Complete:
			return nil, s.After, err
		case ctx.Err() != nil:
			return nil, s.After, ctx.Err()
		}
	}
}

// search returns the next page of a search.
func (c *partCopy) search(ctx context.Context, s partapi.Search) (partapi.Page, error) {
	if c.store != nil && s.After < c.last {
		page, err := c.store.Search(s)
		if err == nil && page.Through > s.After { // a truncated copy makes no progress
			page.Complete = s.Through > 0 && page.Through >= s.Through // otherwise the leader may have more
			return page, nil
		}
		// The damage of a follower's copy need not be in the leader's.
	}
	page, err := c.parts.leaders.Search(ctx, c.id, s)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return partapi.Page{Complete: true}, nil
	}
	return page, err
}

// These limit the timestamps that one extension of the order reads, from this broker's copies and by requests.
const localExactLimit, remoteExactLimit = 250_000, 2000

// logMessages implements sequence.Messages for one task.
type logMessages struct {
	copies map[geo.CommitLog]*partCopy
	// fetched are the messages that a session already has, by ascending offset.
	fetched map[geo.CommitLog][]sequence.Stamp
}

func (r *partReader) messagesOf(log geo.LogName, fetched map[geo.CommitLog][]sequence.Stamp) *logMessages {
	m := &logMessages{copies: map[geo.CommitLog]*partCopy{}, fetched: fetched}
	for _, part := range r.catalog.Parts(log) {
		m.copies[part] = r.copyOf(part)
	}
	for part := range fetched {
		if m.copies[part] == nil {
			m.copies[part] = r.copyOf(part)
		}
	}
	return m
}

// askLeaders includes the messages that this broker's copies are still missing. A follower can be far behind, and its
// older messages would otherwise be ordered after the newer ones of other parts.
func (m *logMessages) askLeaders(ctx context.Context) error {
	copies := slices.Collect(maps.Values(m.copies))
	return errors.Join(parallel(len(copies), func(i int) error {
		_, err := copies[i].end(ctx, math.MaxUint64)
		return err
	})...)
}

func (m *logMessages) Ends(ctx context.Context) (sequence.Position, error) {
	ends := sequence.Position{}
	for part, c := range m.copies {
		end, err := c.end(ctx, 0)
		if err != nil {
			return nil, err
		}
		ends.Advance(part, end)
		if fetched := m.fetched[part]; len(fetched) > 0 {
			ends.Advance(part, fetched[len(fetched)-1].Offset)
		}
	}
	return ends, nil
}

func (m *logMessages) Next(ctx context.Context, part geo.CommitLog, after geo.Offset) (sequence.Stamp, bool, error) {
	fetched := m.fetched[part]
	i, found := slices.BinarySearchFunc(fetched, after+1, func(s sequence.Stamp, offset geo.Offset) int { return cmp.Compare(s.Offset, offset) })
	if found {
		return fetched[i], true, nil
	}
	// A damaged message is numbered like a deleted one, and its readers wait at its number.
	next, _, err := m.copies[part].first(ctx, partapi.Search{After: after, StampsOnly: true, PassDamage: true})
	if err != nil || next == nil {
		return sequence.Stamp{}, false, err
	}
	return sequence.Stamp{Offset: next.Offset, Time: next.Kept}, true, nil
}

func (m *logMessages) ExactLimit() int {
	for _, c := range m.copies {
		if c.store == nil && !c.parts.api.Standalone {
			return remoteExactLimit
		}
	}
	return localExactLimit
}
