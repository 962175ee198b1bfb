package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// downgradeTimeout limits the wait for the conversion of one more cursor, or of the seals of one more log.
const downgradeTimeout = time.Minute

// DowngradeGroups implements api.GroupDowngrader. The broker announces that it does not support cursors, and the leader of each
// log then converts them, and its seals.
func (o Operations) DowngradeGroups(ctx context.Context, op api.DowngradeGroupsRequest, report api.Report) (api.Outcome, error) {
	if err := o.Role.CheckLeader(); err != nil {
		return api.Outcome{}, err
	}
	total, err := countCursors(ctx, o.Workers)
	if err != nil {
		return api.Outcome{}, err
	}
	steps := lifecycle.NewSteps(report, op.DryRun)
	const detail = "in a cluster, each becomes a Raft group"
	err = steps.Do(ctx, "convert cursors to JetStream consumers", total, detail, func(ctx context.Context, done func(uint64)) error {
		o.downgrading.Store(true)
		return awaitNone(ctx, "cursors", total, done, func() (uint64, error) { return countCursors(ctx, o.Workers) })
	})
	if err == nil && o.Role.SharesStreams() {
		total := uint64(len(o.Workers.Logs()))
		err = steps.Do(ctx, "copy the seals of each log to a stream of its own", total, detail, func(ctx context.Context, done func(uint64)) error {
			return awaitNone(ctx, "logs", total, done, func() (uint64, error) { return countSharedSeals(ctx, o.Broker, o.Workers) })
		})
	}
	verb := "are"
	if op.DryRun {
		verb = "would be"
	}
	return api.Outcome{Text: fmt.Sprintf("the groups in %s %s ready for 0.4.0, until %s restarts with this release", op.Region, verb, o.Config.Node)}, err
}

// awaitNone waits until count returns 0, for as long as its result keeps falling.
func awaitNone(ctx context.Context, unit string, total uint64, done func(uint64), count func() (uint64, error)) error {
	left, progressed := total, time.Now()
	for sys.Sleep(ctx, time.Second) {
		n, err := count()
		switch {
		case err == nil && n == 0:
			return nil
		case err == nil && n < left:
			left = n
			progressed = time.Now()
			done(total - left)
		case time.Since(progressed) > downgradeTimeout:
			return errors.Join(fmt.Errorf("%w: %d %s are left, and their conversion continues; see geomq status", api.ErrNotReady, left, unit), err)
		}
	}
	return context.Cause(ctx)
}

func countCursors(ctx context.Context, set logs.Set) (n uint64, err error) {
	for _, log := range set.Logs() {
		if log.ID.Log.Internal() {
			continue
		}
		held, err := log.Lookup(ctx)
		if errors.Is(err, broker.ErrNoLog) {
			continue
		}
		if err != nil {
			return 0, err
		}
		consumers, err := held.Consumers(ctx)
		if err != nil {
			return 0, err
		}
		for _, c := range consumers {
			if c.Cursor {
				n++
			}
		}
	}
	return n, nil
}

// countSharedSeals counts the logs whose seals 0.4.0 would have to compute again.
func countSharedSeals(ctx context.Context, b *broker.Broker, set logs.Set) (n uint64, err error) {
	for _, log := range set.Logs() {
		shared, err := b.Archives().Seals.OnlyShared(ctx, log.ID)
		if err != nil {
			return 0, fmt.Errorf("read the seals of %s: %w", log.ID, err)
		}
		if shared {
			n++
		}
	}
	return n, nil
}
