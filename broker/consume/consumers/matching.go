package consumers

import (
	"context"
	"fmt"

	"geomq/broker/log/part"
	"geomq/geo"
)

// Matching is part.Store.Matching for this broker's copy of the log.
func (l *Log) Matching(topics geo.Topics, r geo.Range, limit int) (found part.Matches, err error) {
	store, err := l.manager.cfg.Stores.Open(l.id)
	if err == nil {
		found, err = store.Matching(topics, r, limit)
	}
	if err != nil {
		return part.Matches{}, fmt.Errorf("search %s for %s: %w", l.id, topics, err)
	}
	return found, nil
}

// FirstMatching returns the first offset in r whose subject matches topics, or 0. It passes holes.
func (l *Log) FirstMatching(ctx context.Context, topics geo.Topics, r geo.Range) (geo.Offset, error) {
	for ctx.Err() == nil {
		found, err := l.Matching(topics, r, 1)
		switch {
		case err != nil || found.Through < r.First:
			return 0, err
		case len(found.Offsets) > 0:
			return found.Through, nil
		}
		r.First = found.Through + 1
	}
	return 0, context.Cause(ctx)
}
