package scrub

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
)

func TestSpansBoundEachBlocksLastScrub(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var spans []Span
		now, scrubbed := time.Unix(0, 0), map[geo.Block]time.Time{}
		for _, block := range rapid.SliceOf(rapid.IntRange(0, 8)).Draw(t, "blocks") {
			now = now.Add(25 * time.Minute)
			spans, scrubbed[geo.Block(block)] = markScrubbed(spans, geo.Block(block), now), now
		}
		next, covered := geo.Block(0), 0
		for _, s := range spans {
			for block := s.First; block <= s.Last; block++ {
				if at := scrubbed[block]; block < next || at.Before(s.Since) || at.After(s.Until) || s.Until.Sub(s.Since) > maxSpan {
					t.Fatalf("block %d was scrubbed at %v, but the spans are %v", block, at, spans)
				}
				next, covered = block+1, covered+1
			}
		}
		if covered != len(scrubbed) {
			t.Fatalf("%v cover %d of %d blocks", spans, covered, len(scrubbed))
		}
	})
}
