package copies

import (
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror/verify"
)

// States of a ScrubbedRange.
const (
	ScrubDone  = "scrubbed"
	ScrubNever = "never" // since the node started
	ScrubOff   = "off"
)

// ScrubbedRange says when a region last scrubbed a range of blocks.
type ScrubbedRange struct {
	Region geo.Region `json:"region"`
	State  string     `json:"state"`
	api.ScrubbedBlocks
}

// scrubbed returns the scrub times of the whole blocks that r has compared, for each holder that could be read.
func (l *Log) scrubbed(r *verify.Report) (all []ScrubbedRange) {
	for _, holder := range r.Holders {
		if holder.Problem != "" {
			continue
		}
		var scrub *api.Scrub
		for i := range l.copies {
			if c := &l.copies[i]; c.Region == holder.Region && c.Scrub != nil {
				scrub = c.Scrub
			}
		}
		for _, part := range holder.Extent.Epochs.Skipped().Without(r.Compared) {
			first, end := geo.BlockOf(part.First+geo.BlockSize-1), geo.BlockOf(part.Last+1)
			all = append(all, scrubbedIn(holder.Region, scrub, first, end)...)
		}
	}
	return all
}

// scrubbedIn returns the scrub times of the blocks [first, end). scrub is nil if the scrubber is off.
func scrubbedIn(region geo.Region, scrub *api.Scrub, first, end geo.Block) (all []ScrubbedRange) {
	add := func(state string, before geo.Block, times api.ScrubbedBlocks) {
		before = min(before, end)
		if first < before {
			times.First, times.Last = first, before-1
			all = append(all, ScrubbedRange{region, state, times})
			first = before
		}
	}
	if scrub == nil {
		add(ScrubOff, end, api.ScrubbedBlocks{})
		return all
	}
	for _, span := range scrub.Scrubbed {
		add(ScrubNever, span.First, api.ScrubbedBlocks{})
		add(ScrubDone, span.Last+1, span)
	}
	add(ScrubNever, end, api.ScrubbedBlocks{})
	return all
}
