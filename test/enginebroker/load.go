package main

import (
	"context"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// Producers are busy if they add more than busyEntries within loadInterval. These are the values of package checkpoint.
const (
	loadInterval = 100 * time.Millisecond
	busyEntries  = 3000
)

// watchLoad reports bursts as a standalone node does, so that the sealer waits for up to five seconds while they last.
func (b *broker) watchLoad(ctx context.Context) {
	var last geo.Offset
	for sys.Tick(ctx, loadInterval) {
		extent, _ := sealedLog{broker: b}.Extent(ctx) // it is zero while the shard is closed
		if extent.Last > last+busyEntries {
			sys.NoteProducerWrite(loadInterval)
		}
		last = extent.Last
	}
}
