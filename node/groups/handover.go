package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/node/groups/positions"
)

const (
	// handOverTimeout limits a departing region's wait for its groups. It exceeds finishTimeout, and keeps a broken
	// consumer from blocking the departure.
	handOverPatience = 3 * finishPatience
	handOverPause    = 50 * time.Millisecond
)

// HandOver blocks until this region's assignments have moved to other regions, and those have its positions. The error
// names a group that did not move in time.
func (k *Keeper) HandOver(ctx context.Context) error {
	late := time.Now().Add(handOverPatience)
	for {
		heirs, err := k.heirs()
		if err == nil {
			err = k.tellHeirs(ctx, heirs)
		}
		switch {
		case err == nil:
			return nil
		case time.Now().After(late):
			return err
		case !sleep.For(ctx, handOverPause):
			return context.Cause(ctx)
		}
	}
}

// successors returns the reachable regions that are assigned replicated logs. The error names a group that is still
// assigned to this region.
func (k *Keeper) heirs() (heirs []geo.Region, err error) {
	definitions, _ := k.Positions.Definitions()
	for _, name := range TakeTurns(definitions) {
		g := k.Positions.Definition(name)
		for _, log := range k.activeLogs(g) {
			if !slices.ContainsFunc(log.Workers(), func(r geo.Region) bool { return r != k.Config.Region }) {
				continue
			}
			part := g.PartOf(log.ID, k.Config.Region)
			worker := k.Positions.Share(positions.Key{Group: name, Part: part}, g.Start(part), log.ID.Origin).Turn.Region
			if worker == k.Config.Region {
				return nil, fmt.Errorf("group %s is still consuming %s here", name, log.ID)
			}
			if !slices.Contains(heirs, worker) && !slices.Contains(k.Regions.Silent(), worker) {
				heirs = append(heirs, worker)
			}
		}
	}
	return heirs, nil
}

func (k *Keeper) tellHeirs(ctx context.Context, heirs []geo.Region) error {
	messages, _ := k.Positions.News(positions.Cursor{}, true)
	for _, heir := range heirs {
		if err := k.tellAll(ctx, heir, messages); err != nil {
			return fmt.Errorf("%s has not received the consumer groups' positions: %w", heir, err)
		}
	}
	return nil
}
