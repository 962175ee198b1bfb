package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

const (
	// handOverTimeout limits a departing region's wait for its groups. It exceeds finishTimeout, and keeps a broken
	// consumer from blocking the departure.
	handOverTimeout      = 3 * finishTimeout
	handOverPollInterval = 50 * time.Millisecond
)

// HandOver blocks until this region's assignments have moved to other regions, and those have its positions. Members that
// are still connected here get finishTimeout to acknowledge their messages. The error names a group that did not move in time.
func (c *Coordinator) HandOver(ctx context.Context) error {
	began := time.Now()
	deadline := began.Add(handOverTimeout)
	for {
		successors, err := c.successors()
		if err == nil && time.Since(began) < finishTimeout && c.hasUnfinished(ctx) {
			err = errUnfinished
		}
		if err == nil {
			err = c.syncSuccessors(ctx, successors)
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

var errUnfinished = errors.New("members have yet to acknowledge messages")

// hasUnfinished reports whether a local consumer has delivered a message that has not been acknowledged in any region.
func (c *Coordinator) hasUnfinished(ctx context.Context) bool {
	definitions := c.Positions.Definitions()
	for _, log := range c.Workers.Logs() {
		held, err := log.Lookup(ctx)
		if err != nil {
			continue
		}
		for _, g := range definitions {
			if g.Deleted || g.Scope != group.Once || c.consumes(log, g) == nil {
				continue
			}
			part := g.PartOf(log.ID, c.Config.Region)
			share := c.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), log.ID.Origin)
			acked, _ := held.Acked(g.Name) // the log's worker reports an error
			if slices.ContainsFunc(acked.Open, func(o geo.Offset) bool { return !share.Done.Contains(o) }) {
				return true
			}
		}
	}
	return false
}

// successors returns the reachable regions that are assigned replicated logs. The error names a group that is still
// assigned to this region.
func (c *Coordinator) successors() (successors []geo.Region, err error) {
	definitions := c.Positions.Definitions()
	for _, name := range ScopeOnce(definitions) {
		g := c.Positions.Definition(name)
		for _, log := range c.activeLogs(g) {
			if !slices.ContainsFunc(log.ConsumerRegions(), func(r geo.Region) bool { return r != c.Config.Region }) {
				continue
			}
			part := g.PartOf(log.ID, c.Config.Region)
			worker := c.Positions.Share(PositionKey{Group: name, Part: part}, g.Start(part), log.ID.Origin).Turn.Region
			if worker == c.Config.Region {
				return nil, fmt.Errorf("group %s is still consuming %s here", name, log.ID)
			}
			if !slices.Contains(successors, worker) && !slices.Contains(c.Regions.Silent(), worker) {
				successors = append(successors, worker)
			}
		}
	}
	return successors, nil
}

func (c *Coordinator) syncSuccessors(ctx context.Context, successors []geo.Region) error {
	messages, _ := c.Positions.Update(Cursor{}, true)
	for _, successor := range successors {
		if err := c.sync.sendAll(ctx, successor, messages); err != nil {
			return fmt.Errorf("%s has not received the consumer groups' positions: %w", successor, err)
		}
	}
	return nil
}
