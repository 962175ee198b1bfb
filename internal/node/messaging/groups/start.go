package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

// startNow starts a new group with the messages that are published from now on.
func startNow(ctx context.Context, g *group.Definition, on []*logs.Log, silent []geo.Region) {
	var regions []geo.Region
	for _, log := range on {
		regions = append(regions, log.ConsumerRegions()...)
	}
	slices.Sort(regions)
	g.StartAt(logs.Now(ctx, on, silent), slices.Compact(regions))
}

// locateStart continues the search for the start of a part that is assigned to this region, if the origin could not
// report it when it was requested. The older messages that have been replicated since then count as done.
func locateStart(ctx context.Context, w *logWorker, g *group.Definition, state *consumer) error {
	share := w.share(g)
	floor := share.Began(g.Start(share.Part))
	if floor.Exact() || share.Turn.Region != w.Region {
		return nil
	}
	if state.seekLife != share.Life {
		state.seekLife, state.seekBegan = share.Life, time.Now()
	}
	located, err := w.Locate(ctx, floor, state.seekBegan)
	if err != nil {
		return fmt.Errorf("search for the group's first message: %w", err)
	}
	if located != floor {
		w.coord.Positions.AddProgress(share.PositionKey, share.Locate(located))
	}
	return nil
}
