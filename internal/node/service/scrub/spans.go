package scrub

import (
	"slices"
	"time"

	"geomq/geo"
)

// maxSpan is the longest time that a Span covers. It keeps the list short, even if a round takes days.
const maxSpan = time.Hour

// Span is a range of blocks that were each last found intact between Since and Until.
type Span struct {
	First, Last  geo.Block
	Since, Until time.Time
}

// markScrubbed records in the ascending spans that block was found intact now.
func markScrubbed(spans []Span, block geo.Block, now time.Time) []Span {
	at := slices.IndexFunc(spans, func(s Span) bool { return s.Last >= block })
	if at < 0 {
		at = len(spans)
	} else if old := spans[at]; old.First <= block {
		spans = slices.Delete(spans, at, at+1)
		if block < old.Last {
			spans = slices.Insert(spans, at, Span{block + 1, old.Last, old.Since, old.Until})
		}
		if old.First < block {
			spans = slices.Insert(spans, at, Span{old.First, block - 1, old.Since, old.Until})
			at++
		}
	}
	if at > 0 && spans[at-1].Last+1 == block && now.Sub(spans[at-1].Since) < maxSpan {
		spans[at-1].Last, spans[at-1].Until = block, now
		return spans
	}
	return slices.Insert(spans, at, Span{block, block, now, now})
}
