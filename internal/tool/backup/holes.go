package backup

import (
	"context"
	"fmt"

	"geomq/broker/log/snapshot"
	"geomq/geo"
	"geomq/internal/tool/backup/store"
)

// Hole is damage that a log had when it was backed up.
type Hole struct {
	Log geo.CommitLog
	// Offsets have no entry, and no recorded reason for that.
	Offsets geo.Ranges
}

func (h Hole) String() string {
	return fmt.Sprintf("offsets %s were missing when the backup was made", h.Offsets.Brief())
}

// Holes returns the holes of a backup's logs. It reads only the deletion records.
func Holes(ctx context.Context, from store.Store, x *Index) ([]Hole, error) {
	c := &checker{from: from, index: x}
	if err := c.loadDeletions(ctx); err != nil {
		return nil, err
	}
	return c.holes(ctx)
}

func (c *checker) holes(ctx context.Context) (holes []Hole, err error) {
	for i := range c.index.Streams {
		s := &c.index.Streams[i]
		offsets, err := c.deletions.unexplained(ctx, s, geo.Union(s.LostFront, s.Gaps))
		if err != nil {
			return nil, err
		}
		if id, _ := s.Log(); len(offsets) > 0 {
			holes = append(holes, Hole{id, offsets})
		}
	}
	return holes, nil
}

// unexplained returns those of a stream's absent offsets that need a recorded reason, and have none.
func (d *Deletions) unexplained(ctx context.Context, s *Stream, absent geo.Ranges) (geo.Ranges, error) {
	id, isLog := s.Log()
	if !isLog || id.Compacted() {
		return nil, nil
	}
	form, err := snapshot.FormOf(s.Stream)
	if err != nil {
		return nil, err
	}
	deleted, err := d.Offsets(ctx, id)
	if err != nil {
		return nil, err
	}
	return geo.Classify(absent, 1, geo.Reasons{Epochs: form.Extent.Epochs, Deleted: deleted, Accepted: form.Gaps}), nil
}
