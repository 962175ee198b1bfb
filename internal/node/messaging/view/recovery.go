package view

import (
	"context"

	"geomq/geo"
	"geomq/geo/entry"
)

// survivors holds the view's newest entries that survived a power failure, which may have removed any that were not
// synced. Merging restarts from a synced position and skips them.
type survivors struct {
	logs map[geo.CommitLog]geo.Ranges
	keys map[string]bool
	// until is the merge position before the failure.
	until Vector
}

// has reports whether an entry, or a duplicate of it, is in the view.
func (s *survivors) has(log geo.CommitLog, e *entry.Entry) bool {
	if len(s.logs) == 0 {
		return false
	}
	key := entry.Value(e.Header, entry.MessageID)
	if s.logs[log].Contains(e.Offset) {
		return true
	}
	return len(key) > 0 && s.keys[string(key)]
}

// passed reports whether merging has reached its old position, and then resets t.
func (s *survivors) passed(v Vector) bool {
	for log, at := range s.until {
		if v[log].Offset < at.Offset {
			return false
		}
	}
	*s = survivors{}
	return true
}

// rewind restarts merging at a synced position, and collects the survivors after it.
func (m *merger) rewind(ctx context.Context, extent geo.Extent) error {
	from, vector, err := m.syncedPoint(ctx, extent)
	if err != nil {
		return err
	}
	found := survivors{logs: map[geo.CommitLog]geo.Ranges{}, keys: map[string]bool{}, until: Vector{}}
	for e, err := range m.Entries(ctx, m.View, geo.Range{First: from + 1, Last: extent.Last}) {
		if err != nil {
			return err
		}
		v, log, err := of(e)
		if err != nil {
			return err
		}
		for log, at := range v {
			if at.Offset > found.until[log].Offset { // vectors go backwards after an earlier rewind
				found.until[log] = at
			}
		}
		found.logs[log] = append(found.logs[log], geo.Range{First: v[log].Offset, Last: v[log].Offset})
		if key := entry.Value(e.Header, entry.MessageID); len(key) > 0 {
			found.keys[string(key)] = true
		}
	}
	for log, offsets := range found.logs {
		found.logs[log] = geo.Union(offsets)
	}
	m.survivors, m.vector = found, vector
	return nil
}

// syncedPoint returns an offset up to which the view was on disk, and its vector. Without a checkpoint it uses the
// view's first entry, or the position of the last removed one.
func (m *merger) syncedPoint(ctx context.Context, extent geo.Extent) (geo.Offset, Vector, error) {
	if n := len(m.checkpoints); n > 0 {
		// The power failure came after the newest checkpoint.
		if p := m.checkpoints[0]; m.checkpoints[n-1].At.Sub(p.At) >= syncDelay && p.Last >= extent.First {
			v, _, err := ParseVector(p.Vector)
			return p.Last, v, err
		}
	}
	for e, err := range m.Entries(ctx, m.View, extent.Range()) {
		if err != nil {
			return 0, nil, err
		}
		v, _, err := of(e)
		return e.Offset, v, err
	}
	v, err := m.lastVector(ctx, extent)
	return extent.Last, v, err
}
