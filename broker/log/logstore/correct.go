package logstore

import (
	"context"
	"slices"

	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
)

// Correct replaces some entries of an imported log, and turns other offsets into holes. It ignores the offsets outside the log.
//
// An entry may have been deleted after its correction was recorded. A node repeats the recorded deletions whenever it opens an origin,
// but those of a replica only if that is unclean, so Correct marks it.
func (s *Store) Correct(ctx context.Context, id geo.CommitLog, entries []entry.Entry, holes geo.Ranges) error {
	return retry(ctx, func() error {
		have, err := s.read(ctx, engine.Query{Part: id})
		if err != nil {
			return err
		}
		extent := geo.Range{First: have.Extent.First, Last: have.Extent.Last}
		r := engine.Request{Part: id, Delete: holes.Intersect(extent), Unclean: have.Config.Replica}
		if err := s.do(ctx, r); err != nil {
			return err
		}
		isOutside := func(e entry.Entry) bool { return !extent.Contains(e.Offset) }
		return s.Replace(ctx, id, slices.DeleteFunc(slices.Clone(entries), isOutside))
	})
}
