package sequences

import (
	"context"
	"slices"
	"time"

	"geomq/broker/consume/sequence"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/sys"
)

// copyInterval is how often a node looks for segments of removed regions.
const copyInterval = 500 * time.Millisecond

// copyRemoved copies the segments of removed regions to the local control log until ctx is cancelled. The control log of
// a removed region is no longer replicated, so a new region or disk could not decode its numbers otherwise.
func (reg *Registry) copyRemoved(ctx context.Context) {
	copied := map[orderID][]sequence.Segment{}
	for sys.Tick(ctx, copyInterval) {
		for id, segments := range reg.segmentsOf(reg.shared.Membership.Gone()) {
			if slices.Equal(segments, copied[id]) {
				continue
			}
			for _, s := range segments {
				select { // one at a time, because votes use the same queue
				case <-reg.copySegment(id, s):
				case <-ctx.Done():
					return
				}
			}
			copied[id] = segments
		}
	}
}

// segmentsOf returns the segments that some regions have issued.
func (reg *Registry) segmentsOf(regions []geo.Region) map[orderID][]sequence.Segment {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	found := map[orderID][]sequence.Segment{}
	for id, segments := range reg.segments {
		if slices.Contains(regions, id.region) {
			found[id] = segments
		}
	}
	return found
}

// copySegment writes another region's segment unless the control log has it already. The record keeps the issuer as its
// region, by which a segment is attributed.
func (reg *Registry) copySegment(id orderID, s sequence.Segment) (done <-chan struct{}) {
	r := reg.newRecord(id, s)
	r.Key += "/" + string(id.region)
	return reg.shared.ControlLog.PutReliable(r, func(last control.Record, _ geo.Offset) bool {
		existing, err := decodeSegment(last) // an unused key has no payload
		return err != nil || compareSegments(existing.Segment, s) < 0
	})
}
