package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// handOverTimeout limits a departing region's wait for its groups. It exceeds finishTimeout, and keeps a broken
	// consumer from blocking the departure.
	handOverTimeout      = 3 * finishTimeout
	handOverPollInterval = 50 * time.Millisecond
)

// HandOver blocks until this region's assignments have moved to other regions, and those have its positions. The error
// names a group that did not move in time.
func (k *Coordinator) HandOver(ctx context.Context) error {
	deadline := time.Now().Add(handOverTimeout)
	for {
		successors, err := k.successors()
		if err == nil {
			err = k.syncSuccessors(ctx, successors)
		}
		switch {
		case err == nil:
			return nil
		case time.Now().After(deadline):
			return err
		case !sys.Sleep(ctx, handOverPollInterval):
			return context.Cause(ctx)
		}
	}
}

// successors returns the reachable regions that are assigned replicated logs. The error names a group that is still
// assigned to this region.
func (k *Coordinator) successors() (successors []geo.Region, err error) {
	definitions, _ := k.Positions.Definitions()
	for _, name := range ScopeOnce(definitions) {
		g := k.Positions.Definition(name)
		for _, log := range k.activeLogs(g) {
			if !slices.ContainsFunc(log.Workers(), func(r geo.Region) bool { return r != k.Config.Region }) {
				continue
			}
			part := g.PartOf(log.ID, k.Config.Region)
			worker := k.Positions.Share(PositionKey{Group: name, Part: part}, g.Start(part), log.ID.Origin).Turn.Region
			if worker == k.Config.Region {
				return nil, fmt.Errorf("group %s is still consuming %s here", name, log.ID)
			}
			if !slices.Contains(successors, worker) && !slices.Contains(k.Regions.Silent(), worker) {
				successors = append(successors, worker)
			}
		}
	}
	return successors, nil
}

func (k *Coordinator) syncSuccessors(ctx context.Context, successors []geo.Region) error {
	messages, _ := k.Positions.Update(Cursor{}, true)
	for _, successor := range successors {
		if err := k.sendAll(ctx, successor, messages); err != nil {
			return fmt.Errorf("%s has not received the consumer groups' positions: %w", successor, err)
		}
	}
	return nil
}
