package controllog

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// Copies provides a node's copies of all control logs, its own region's included.
type Copies struct{ *service.Shared }

// Ends returns the last offset of the copy of each current region's log.
func (c Copies) Ends(ctx context.Context) (map[geo.Region]geo.Offset, error) {
	ends := map[geo.Region]geo.Offset{}
	for _, region := range c.Settings.Current().Sites() {
		_, extent, err := c.lookup(ctx, region)
		if err != nil {
			return nil, fmt.Errorf("look up the control log of %s: %w", region, err)
		}
		ends[region] = extent.Last
	}
	return ends, nil
}

func (c Copies) lookup(ctx context.Context, region geo.Region) (logs.Stored, geo.Extent, error) {
	held, err := c.Store.Lookup(ctx, geo.ControlLog(region))
	if err != nil {
		return held, geo.Extent{}, err
	}
	extent, err := held.Extent(ctx)
	return held, extent, err
}

// Read calls each for the stored records of all current and former regions, with First set.
func (c Copies) Read(ctx context.Context, each func(control.Record)) error {
	for _, region := range slices.Concat(c.Settings.Current().Sites(), c.Membership.Gone()) {
		err := c.read(ctx, region, each)
		if err != nil && !errors.Is(err, mirror.ErrNoLog) {
			return fmt.Errorf("read the control log of %s: %w", region, err)
		}
	}
	return nil
}

func (c Copies) read(ctx context.Context, region geo.Region, each func(control.Record)) error {
	held, extent, err := c.lookup(ctx, region)
	if err != nil || extent.Entries == 0 {
		return err
	}
	for e, err := range logs.Entries(ctx, held, extent.Range()) {
		if err != nil {
			return err
		}
		if r, err := control.Decode(e.Body); err == nil { // the Follower reports an invalid one
			each(r.StoredAt(region, e.Offset))
		}
	}
	return nil
}

// Prune deletes the records of these kinds that are expired, or that a later record with the same key has replaced. Links
// do not replicate the compaction of a control log, so each node prunes its own copies.
func (c Copies) Prune(ctx context.Context, kinds []control.Kind, expired func(control.Record) bool) error {
	for _, region := range slices.Concat(c.Settings.Current().Sites(), c.Membership.Gone()) {
		err := c.prune(ctx, region, kinds, expired)
		if err != nil && !errors.Is(err, mirror.ErrNoLog) {
			return fmt.Errorf("prune the control log of %s: %w", region, err)
		}
	}
	return nil
}

func (c Copies) prune(ctx context.Context, region geo.Region, kinds []control.Kind, expired func(control.Record) bool) error {
	held, extent, err := c.lookup(ctx, region)
	if err != nil || extent.Entries == 0 {
		return err
	}
	var obsolete []geo.Offset
	latest := map[string]geo.Offset{}
	for e, err := range logs.Entries(ctx, held, extent.Range()) {
		if err != nil {
			return err
		}
		r, err := control.Decode(e.Body)
		if err != nil || !slices.Contains(kinds, r.Kind) {
			continue
		}
		if replaced, found := latest[r.Key]; found {
			obsolete = append(obsolete, replaced)
		}
		latest[r.Key] = e.Offset
		// A link resumes from the digest of the last entry.
		resumePoint := e.Offset == extent.Last && slices.Contains(c.Settings.Current().Sites(), region)
		if expired(r.StoredAt(region, e.Offset)) && !resumePoint {
			obsolete = append(obsolete, e.Offset)
		}
	}
	// In ascending order, an interruption cannot leave a record without the one that replaced it.
	slices.Sort(obsolete)
	return held.DeleteEntries(ctx, slices.Compact(obsolete))
}
