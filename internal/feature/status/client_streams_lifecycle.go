package status

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/service/lifecycle"
	"geomq/internal/service/logs"
)

// ClientStreamLifecycle implements lifecycle.Feature for clients' streams.
type ClientStreamLifecycle struct{ *ClientStreams }

// Name implements lifecycle.Feature.
func (ClientStreamLifecycle) Name() string { return "client-streams" }

// HandOver implements lifecycle.Feature. Clients' streams never leave their region.
func (ClientStreamLifecycle) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature. JetStream reads a source from its beginning when it was recreated.
func (l ClientStreamLifecycle) Recovery(log *logs.Log) string {
	ctx, cancel := context.WithTimeout(context.Background(), logs.QueryTimeout)
	defer cancel()
	streams, _ := l.Broker.OwnStreams(ctx) // the plan lists what is known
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
func (l ClientStreamLifecycle) Assess(ctx context.Context, op lifecycle.Operation) ([]lifecycle.Consequence, error) {
	if !slices.Contains([]lifecycle.Kind{lifecycle.RegionRemove, lifecycle.RegionRebuild, lifecycle.RegionDrain}, op.Kind) {
		return nil, nil
	}
	names, total, err := l.streamsIn(ctx, op.Region)
	if err != nil || total == 0 {
		return nil, err
	}
	const maxListed = 10
	c := lifecycle.Noticef("only %s has %s", op.Region, strings.Join(names[:min(len(names), maxListed)], ", "))
	if total > maxListed {
		c.Text += fmt.Sprintf(" and %d more", total-maxListed)
	}
	if op.Kind != lifecycle.RegionDrain && !op.DisksLost { // --lost accepts the loss of whatever only those disks had
		c.Severity, c.Remedy = lifecycle.Loss, "copy what is needed, then delete the streams"
	}
	return []lifecycle.Consequence{c}, nil
}

// streamsIn asks the broker about the local region, and returns the last report of any other.
func (l ClientStreamLifecycle) streamsIn(ctx context.Context, region geo.Region) (names []string, total int, err error) {
	if region != l.Config.Region {
		l.mu.Lock()
		defer l.mu.Unlock()
		last := l.reported[region]
		return last.Streams, len(last.Streams) + last.More, nil
	}
	streams, err := l.Broker.OwnStreams(ctx)
	for _, s := range streams {
		names = append(names, s.String())
	}
	return names, len(names), err
}
