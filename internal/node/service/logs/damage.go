package logs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// controlRepairTime is how long the node's readers of a control log wait for a repair. The node cannot work without that log, so they
// then continue without the damaged records.
const controlRepairTime = 10 * time.Second

// Damaged returns the offsets that are known to be damaged in the leader's copy. Unlike Unexplained, it also serves compacted logs.
func (s Stored) Damaged(ctx context.Context) (geo.Ranges, error) {
	return s.Store.Broker.Store().Damaged(ctx, s.ID())
}

// Restore stores entries in place of missing or damaged ones, or with replace of any. It leaves out those that have been deleted.
func (s Stored) Restore(ctx context.Context, entries []entry.Entry, replace bool) error {
	store := s.Store.Broker.Store()
	restore := store.Restore
	if replace {
		restore = store.Replace
	}
	if err := restore(ctx, s.ID(), entries); err != nil {
		return err
	}
	// An entry may have been deleted since it was fetched. A replica records that only afterwards, so wait for it.
	s.Store.deleting.Lock()
	deletions, err := s.Store.Records.Provisional.WithNumbered(ctx, s.ID())
	s.Store.deleting.Unlock()
	if err != nil {
		return err
	}
	return store.Discard(ctx, s.ID(), geo.Common(geo.Deleted(deletions), OffsetsOf(entries)))
}

// OffsetsOf returns the offsets of entries, which must ascend.
func OffsetsOf(entries []entry.Entry) geo.Ranges {
	offsets := make([]geo.Offset, len(entries))
	for i := range entries {
		offsets[i] = entries[i].Offset
	}
	return geo.RangesOf(offsets)
}

// controlDamage has the damage that readers have met in control logs. The zero value is empty.
type controlDamage struct {
	mu     sync.Mutex
	found  map[geo.CommitLog]foundDamage
	passed map[geo.CommitLog]geo.Ranges
}

type foundDamage struct {
	offsets geo.Ranges
	at      time.Time
}

// mayPass reports whether readers have waited long enough at the damage of a control log, and then remembers it.
func (d *controlDamage) mayPass(id geo.CommitLog, damaged geo.Ranges) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.found == nil {
		d.found = map[geo.CommitLog]foundDamage{}
		d.passed = map[geo.CommitLog]geo.Ranges{}
	}
	if !slices.Equal(d.found[id].offsets, damaged) {
		d.found[id] = foundDamage{damaged, time.Now()}
	}
	if time.Since(d.found[id].at) < controlRepairTime {
		return false
	}
	d.passed[id] = geo.Union(d.passed[id], damaged)
	return true
}

// controlReasons implements part.Reasons for the node's readers of a control log.
type controlReasons struct{ holeReasons }

func (c controlReasons) Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	damaged, err := c.log.Damaged(ctx)
	if err != nil || !c.log.Store.controlDamage.mayPass(id, damaged) {
		return nil, err
	}
	return damaged, nil
}

// MissedRecords returns a control log in which readers have passed records that have been restored since.
func (s *Store) MissedRecords(ctx context.Context) (id geo.CommitLog, missed bool) {
	s.controlDamage.mu.Lock()
	passed := maps.Clone(s.controlDamage.passed)
	s.controlDamage.mu.Unlock()
	for id, offsets := range passed {
		held, err := s.Lookup(ctx, id)
		if err != nil { // the next call asks again
			continue
		}
		for _, r := range offsets {
			if present, err := held.Present(ctx, r); err == nil && len(present) > 0 {
				return id, true
			}
		}
	}
	return geo.CommitLog{}, false
}

// LastReadable returns the offset after which an extent of the log has only holes and damage.
func (s Stored) LastReadable(ctx context.Context, extent geo.Extent) (geo.Offset, error) {
	missing, err := s.Missing(ctx, extent.Range())
	if n := len(missing); n > 0 && missing[n-1].Last == extent.Last {
		return missing[n-1].First - 1, err
	}
	return extent.Last, err
}
