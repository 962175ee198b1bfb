package scrub

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
)

const (
	// minRecent is the minimum number of blocks that count as recent. A replica that was catching up wrote in seconds
	// what its origin wrote in hours.
	minRecent = 256
	// lookupTimeout limits the search for one entry.
	lookupTimeout = 2 * time.Second
)

// recent returns the first of the recent blocks, which are read first at startup.
func (s *Scrubber) recent(ctx context.Context, oldest, sealed geo.Block) (geo.Block, error) {
	first := max(oldest, sealed-min(minRecent, sealed))
	newest, err := s.timeOf(ctx, sealed-1)
	if err != nil {
		return oldest, ctx.Err() // a full pass will find the cause
	}
	since := newest.Add(-s.cfg.Recent)
	for low := oldest; low < first; { // blocks before low are older, first is recent
		middle := low + (first-low)/2
		when, err := s.timeOf(ctx, middle)
		if err != nil {
			return oldest, ctx.Err()
		}
		if when.Before(since) {
			low = middle + 1
		} else {
			first = middle
		}
	}
	return first, nil
}

// timeOf returns the origin time of the first entry in or after block.
func (s *Scrubber) timeOf(ctx context.Context, block geo.Block) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	reader, err := s.cfg.Held.Read(ctx, block.Range().First)
	if err != nil {
		return time.Time{}, fmt.Errorf("read block %d: %w", block, err)
	}
	defer reader.Close()
	entries, err := reader.Next(ctx)
	if err != nil || len(entries) == 0 {
		return time.Time{}, fmt.Errorf("read block %d: %w", block, err)
	}
	return entries[0].When(), nil
}
