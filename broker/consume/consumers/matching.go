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
	offsets, err := findMatching(store, topics, r, limit)
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("search %s for %s: %w", l.id, topics, err)
	case len(offsets) == limit:
		return geo.RangesOf(offsets), offsets[limit-1], nil
	}
	return geo.RangesOf(offsets), r.Last, nil
}

func findMatching(store part.Store, topics geo.Topics, r geo.Range, limit int) (offsets []geo.Offset, _ error) {
	collect := func(offset geo.Offset, subject string) bool {
		if topics.Matches(subject) {
			offsets = append(offsets, offset)
		}
		return len(offsets) < limit
	}
	r.Last = min(r.Last, store.Extent().Last) // a busy log must not prolong the search
	for span := store.NextSpan(topics, r); span.Len() > 0; {
		err := store.Subjects(span, collect)
		hole, isHole := errors.AsType[*part.HoleError](err)
		switch {
		case isHole && hole.Offsets.Last < span.Last:
			span.First = hole.Offsets.Last + 1
		case err != nil && !isHole:
			return nil, err
		case len(offsets) == limit:
			return offsets, nil
		default:
			r.First = span.Last + 1
			span = store.NextSpan(topics, r)
		}
	}
	return offsets, nil
}
