package status

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Name implements lifecycle.Feature.
func (c *ClientStreams) Name() string { return "client-streams" }

// HandOver implements lifecycle.Feature. Clients' streams never leave their region.
func (c *ClientStreams) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature. JetStream reads a source from its beginning when it was recreated.
func (c *ClientStreams) Recovery(log *logs.Log) string {
	ctx, cancel := context.WithTimeout(context.Background(), logs.QueryTimeout)
	defer cancel()
	streams, _ := c.Broker.OwnStreams(ctx) // the plan lists what is known
	var names []string
	for _, s := range streams {
		if slices.Contains(s.Sources, log.ID.Stream()) {
			names = append(names, s.String())
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("all entries are stored a second time in %s, which has the log as a source", strings.Join(names, ", "))
}

// Assess implements lifecycle.Feature.
func (c *ClientStreams) Assess(ctx context.Context, op lifecycle.Operation) ([]lifecycle.Consequence, error) {
	if !slices.Contains([]lifecycle.Kind{lifecycle.RegionRemove, lifecycle.RegionRebuild, lifecycle.RegionDrain}, op.Kind) {
		return nil, nil
	}
	names, total, err := c.streamsIn(ctx, op.Region)
	if err != nil || total == 0 {
		return nil, err
	}
	const maxListed = 10
	consequence := lifecycle.Noticef("only %s has %s", op.Region, strings.Join(names[:min(len(names), maxListed)], ", "))
	if total > maxListed {
		consequence.Text += fmt.Sprintf(" and %d more", total-maxListed)
	}
	if op.Kind != lifecycle.RegionDrain && !op.DisksLost { // --lost accepts the loss of whatever only those disks had
		consequence.Severity, consequence.Remedy = lifecycle.Loss, "copy what is needed, then delete the streams"
	}
	return []lifecycle.Consequence{consequence}, nil
}

// streamsIn asks the broker about the local region, and returns the last report of any other.
func (c *ClientStreams) streamsIn(ctx context.Context, region geo.Region) (names []string, total int, err error) {
	if region != c.Config.Region {
		c.mu.Lock()
		defer c.mu.Unlock()
		last := c.reported[region]
		return last.Streams, len(last.Streams) + last.More, nil
	}
	streams, err := c.Broker.OwnStreams(ctx)
	for _, s := range streams {
		names = append(names, s.String())
	}
	return names, len(names), err
}
