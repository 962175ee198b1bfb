package consumers

import (
	"errors"
	"fmt"

	"geomq/broker/log/part"
	"geomq/geo"
)

// Matching returns the first offsets in r whose subjects match topics, at most limit, and the offset through which it has searched.
// It reads this broker's copy of the log, and passes its holes.
func (l *Log) Matching(topics geo.Topics, r geo.Range, limit int) (found geo.Ranges, through geo.Offset, err error) {
	found, known := l.cursors.Matching(topics, r)
	if known && found.Len() < uint64(limit) {
		return found, r.Last, nil
	}
	store, err := l.manager.cfg.Stores.Open(l.id)
	if err != nil {
		return nil, 0, fmt.Errorf("search %s for %s: %w", l.id, topics, err)
	}
	var offsets []geo.Offset
	collect := func(offset geo.Offset, subject string) bool {
		if topics.Matches(subject) {
			offsets = append(offsets, offset)
		}
		return len(offsets) < limit
	}
	for rest := r.Intersect(store.Span(topics)); ; {
		err := store.Subjects(rest, collect)
		hole, isHole := errors.AsType[*part.HoleError](err)
		switch {
		case isHole:
			rest.First = hole.Offsets.Last + 1
		case err != nil:
			return nil, 0, fmt.Errorf("search %s for %s: %w", l.id, topics, err)
		case len(offsets) == limit:
			return geo.RangesOf(offsets), offsets[limit-1], nil
		default:
			return geo.RangesOf(offsets), r.Last, nil
		}
	}
}
