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
	// handOverPatience bounds how long a region that goes waits for its groups: members have
	// finishPatience, and a consumer that can't be looked after keeps nobody from going.
	handOverPatience = 3 * finishPatience
	// handOverPause is how often it looks.
	handOverPause = 50 * time.Millisecond
)

// HandOver waits until the regions that do this one's work now have its turns, and know how far
// its members came. The error names a group that has not gone in time.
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

// heirs are the regions whose turn it is to work on logs that others have, too, and that answer.
// The error names a group whose turn is still here.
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
				return nil, fmt.Errorf("group %s still works on %s here", name, log.ID)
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
			return fmt.Errorf("%s has yet to hear how far consumer groups are: %w", heir, err)
		}
	}
	return nil
}
