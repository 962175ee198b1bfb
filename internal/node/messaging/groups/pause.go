package groups

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/consume/consumers"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// ScopeOnce returns the names of the groups with scope once, which consume each log in one region at a time.
func ScopeOnce(known []*group.Definition) (names []string) {
	for _, g := range known {
		if !g.Deleted && g.Scope == group.Once {
			names = append(names, g.Name)
		}
	}
	return names
}

// PauseAll pauses the consumers of all groups with scope once, because their logs may have been assigned to another
// region while the node was down. The node has started at that time.
func (c *Coordinator) PauseAll(ctx context.Context, started time.Time) {
	known := c.Positions.Definitions()
	for _, log := range c.Workers.Logs() {
		if len(known) == 0 || c.ledElsewhereSince(ctx, log, started) {
			continue
		}
		Pause(ctx, log, ScopeOnce(slices.DeleteFunc(slices.Clone(known), func(g *group.Definition) bool { return c.consumes(log, g) == nil })))
	}
}

// ledElsewhereSince reports whether another broker of the cluster has led a log since before t. That broker has followed
// the assignments, and its members must not be interrupted.
func (c *Coordinator) ledElsewhereSince(ctx context.Context, log *logs.Log, t time.Time) bool {
	if !c.Role.SharesStreams() {
		return false
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return false
	}
	leader, leaderErr := held.Leader(ctx)
	ledFor, err := held.LedFor(ctx)
	return leaderErr == nil && err == nil && leader != c.Config.Node && ledFor > time.Since(t)
}

// Pause pauses the existing consumers of the named groups on a log.
func Pause(ctx context.Context, log *logs.Log, groups []string) {
	if len(groups) == 0 {
		return
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		if !errors.Is(err, broker.ErrNoLog) && ctx.Err() == nil {
			log.Logger.Warn(notPaused, "groups", len(groups), "error", err)
		}
		return
	}
	consumers, _ := held.Consumers(ctx) // unlisted consumers are paused unconditionally
	var running []string
	for _, group := range groups {
		c, listed := consumers[group]
		if c.Paused {
			continue
		}
		if !listed {
			if _, err := held.Durable(ctx, "", group); err == nil { // a client's consumer, which nothing would resume
				continue
			}
		}
		running = append(running, group)
	}
	pauseConsumers(ctx, log, held, running)
}

const notPaused = "could not pause consumer groups; their members here may receive messages that are also processed elsewhere"

// pauseConsumers pauses those of the named consumers that exist. Its callers are starting or giving up the log and cannot
// wait long, so it retries for pauseTimeout and then logs a warning.
func pauseConsumers(ctx context.Context, log *logs.Log, held logs.Stored, names []string) {
	retrying, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	var failure error
	paused := sys.Poll(retrying, pauseTimeout/10, func() bool {
		names, failure = pauseConcurrently(ctx, held, names)
		return len(names) == 0
	})
	if !paused {
		log.Logger.Warn(notPaused, "groups", len(names), "error", failure)
	}
}

// concurrentPauses is the number of pauses that can share one write in a cluster.
const concurrentPauses = 64

// pauseConcurrently returns the consumers that it could not pause, and one of their errors.
func pauseConcurrently(ctx context.Context, held logs.Stored, names []string) (failed []string, failure error) {
	for batch := range slices.Chunk(names, concurrentPauses) {
		errs := make([]error, len(batch))
		var pausing sync.WaitGroup
		for i, name := range batch {
			pausing.Go(func() { errs[i] = held.PauseConsumer(ctx, name) })
		}
		pausing.Wait()
		for i, err := range errs {
			if err != nil && !errors.Is(err, consumers.ErrNoConsumer) {
				failed = append(failed, batch[i])
				failure = err
			}
		}
	}
	return failed, failure
}
