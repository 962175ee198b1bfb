package replication

import (
	"context"
	"errors"
	"time"

	"geomq/geo/states"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// minRetentionInterval and maxRetentionInterval bound the time between two passes of runLocalRetention.
	minRetentionInterval = time.Second
	maxRetentionInterval = time.Minute
	// retentionSlack is how far an origin's retention may be behind max_age.
	retentionSlack = time.Minute
)

// runLocalRetention applies max_age to a replica while no origin does, until ctx is cancelled. A replica normally follows its
// origin's first offset. The limits on size need no enforcement meanwhile, because the log does not grow.
func (c *Copy) runLocalRetention(ctx context.Context) {
	if c.IsOwn() || c.ID.Compacted() {
		return
	}
	task := c.Task("remove expired entries")
	for ctx.Err() == nil {
		reconfigured := c.Reconfigured()
		table, decided := c.manager.Tuning.Decisions.Now()
		var due <-chan time.Time
		if origin := table.Of(c.ID.Origin); c.needsLocalRetention(origin) {
			next, err := c.trimExpired(ctx, origin)
			task.Report(ctx, err)
			due = time.After(min(max(next, minRetentionInterval), maxRetentionInterval))
		} else {
			task.Report(ctx, nil)
		}
		select {
		case <-due:
		case <-decided:
		case <-reconfigured:
		case <-ctx.Done():
		}
	}
}

// needsLocalRetention reports whether the replica must apply max_age itself, given the state of its origin.
func (c *Copy) needsLocalRetention(origin states.Decision) bool {
	if c.Current().Retention.MaxAge == 0 {
		return false
	}
	if c.NoOrigin() {
		return true
	}
	if _, delays := c.Config.Awaited(); delays {
		return false // the failover region is delivering these messages, however late
	}
	return origin.State == states.Down || origin.State == states.Drained
}

// trimExpired removes the expired entries, and returns the time until the next one expires.
func (c *Copy) trimExpired(ctx context.Context, origin states.Decision) (next time.Duration, err error) {
	if !c.Store.Configured.MayDelete(c.ID.Log) {
		return 0, nil
	}
	if link := c.Link.Status(); link.State == mirror.StateStreaming && link.Origin {
		return 0, nil // a drained origin that is still running
	}
	held, err := c.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	maxAge := c.Current().Retention.MaxAge
	if maxAge == 0 { // it has just been removed
		return 0, nil
	}
	oldest, when, err := logs.FirstFrom(ctx, held, extent.Range())
	if err != nil || oldest > extent.Last {
		return maxRetentionInterval, err
	}
	// Regions may have different limits. An origin that kept older entries than this region would has a longer one, or was held.
	if !c.NoOrigin() && origin.Since.Sub(when) > maxAge+retentionSlack {
		return maxRetentionInterval, nil
	}
	if left := maxAge - time.Since(when); left > 0 {
		return left, nil
	}
	expired, err := logs.Before(ctx, held, extent, time.Now().Add(-maxAge))
	if err != nil {
		return 0, err
	}
	first := min(expired+1, c.manager.Retention.Permit(c.ID, expired+1))
	if first <= extent.First {
		return 0, nil
	}
	return 0, held.Trim(ctx, first)
}
