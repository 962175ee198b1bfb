package view

import (
	"context"
	"time"

	"geomq/geo"
)

// trim removes entries older than MaxAge. prune alone is not enough, because the replicas of an unreachable region
// are not always trimmed.
func (m *merger) trim(ctx context.Context) error {
	extent, err := m.view.Extent(ctx)
	if err != nil || extent.Entries < 2 || m.MaxAge == nil {
		return err
	}
	age := m.MaxAge()
	if age == 0 {
		return nil
	}
	since, first := time.Now().Add(-age), extent.First
	for e, err := range m.Entries(ctx, m.View, geo.Range{First: first, Last: extent.Last}) {
		if err != nil {
			return err
		}
		first = e.Offset
		if !e.When().Before(since) {
			break
		}
	}
	if first <= extent.First {
		return nil
	}
	// A failed inspection is reported by prune. Lost entries before first may be younger than the limit.
	if in, err := m.Inspect(ctx); err != nil || len(in.losses) > 0 {
		return nil
	}
	return m.view.Trim(ctx, first) // the last entry stays, because merging resumes from it
}
