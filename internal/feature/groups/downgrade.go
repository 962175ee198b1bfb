package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker"
	"geomq/internal/admin/api"
	"geomq/internal/base/sys"
	"geomq/internal/service/lifecycle"
	"geomq/internal/service/logs"
)

// downgradeTimeout limits the wait for the conversion of one more cursor.
const downgradeTimeout = time.Minute

// DowngradeGroups implements api.GroupDowngrader. The broker announces that it does not support cursors, and the leader of each
// log then converts them.
func (ad Adopter) DowngradeGroups(ctx context.Context, op api.DowngradeGroupsRequest, report api.Report) (api.Outcome, error) {
	if err := ad.Role.CheckLeader(); err != nil {
		return api.Outcome{}, err
	}
	total, err := countCursors(ctx, ad.Workers)
	if err != nil {
		return api.Outcome{}, err
	}
	steps := lifecycle.NewSteps(report, op.DryRun)
	const detail = "in a cluster, each becomes a Raft group"
	err = steps.Do(ctx, "convert cursors to JetStream consumers", total, detail, func(ctx context.Context, done func(uint64)) error {
		ad.downgrading.Store(true)
		return awaitNoCursors(ctx, ad.Workers, total, done)
	})
	verb := "are"
	if op.DryRun {
		verb = "would be"
	}
	return api.Outcome{Text: fmt.Sprintf("the groups in %s %s ready for 0.4.0, until %s restarts with this release", op.Region, verb, ad.Config.Node)}, err
}

func awaitNoCursors(ctx context.Context, set logs.Set, total uint64, done func(uint64)) error {
	left, progressed := total, time.Now()
	for sys.Sleep(ctx, time.Second) {
		n, err := countCursors(ctx, set)
		switch {
		case err == nil && n == 0:
			return nil
		case err == nil && n < left:
			left = n
			progressed = time.Now()
			done(total - left)
		case time.Since(progressed) > downgradeTimeout:
			return errors.Join(fmt.Errorf("%w: %d cursors are left, and their conversion continues; see geomq status", api.ErrNotReady, left), err)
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
