package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// storeDeadLetters publishes the messages that have reached MaxDeliver as dead letters. Until the dead letter is
// acknowledged the message stays unacknowledged, so that no region treats it as processed.
//
// A failed message is retried later and does not delay the others. After deadLetterTimeout the rest is left for the
// next round, so that the log's other groups are served in between.
func (w *logWorker) storeDeadLetters(ctx context.Context, g *group.Definition, state *consumer) {
	if len(state.acked.GivenUp) == 0 && len(state.storeFailures) == 0 {
		return
	}
	// Messages that have not failed come first, so that slow failures cannot starve them.
	queue := slices.Clone(state.acked.GivenUp)
	slices.SortStableFunc(queue, func(a, b geo.Offset) int {
		return state.storeFailures[a].retryAt.Compare(state.storeFailures[b].retryAt)
	})
	var left []geo.Offset
	failed, began := storeFailures{}, time.Now()
	for _, o := range queue {
		f := state.storeFailures[o]
		if time.Now().After(f.retryAt) && time.Since(began) < deadLetterTimeout {
			f.err = w.storeDeadLetter(ctx, g, o)
			if f.err == nil {
				continue
			}
			f.retryAt = time.Now().Add(time.Second)
			if f.refused() {
				f.retryAt = time.Now().Add(refusedRetryInterval)
			}
		}
		left = append(left, o)
		if f.err != nil {
			failed[o] = f
		}
	}
	if count := len(queue) - len(left); count > 0 && g.DropAfter == 0 {
		w.Logger.Warn("a consumer group dead-lettered messages: see geomq group dead-letters ls", "group", g.Name, "entries", count)
	}
	slices.Sort(left)
	state.acked.GivenUp, state.storeFailures = left, failed
}

// refusedRetryInterval is the retry interval for a dead letter that the log refused.
const refusedRetryInterval = time.Minute

// storeFailures holds the messages whose dead letters could not be stored. They count as unprocessed.
type storeFailures map[geo.Offset]storeFailure

type storeFailure struct {
	err     error
	retryAt time.Time
}

func (f storeFailure) refused() bool { return errors.Is(f.err, api.ErrRefused) }

// offsets returns, in ascending order, either the refused messages or the others.
func (f storeFailures) offsets(refused bool) []geo.Offset {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f)), func(o geo.Offset) bool { return f[o].refused() != refused })
}

// failure describes the first error that may be transient, or returns "".
func (f storeFailures) failure() string {
	offsets := f.offsets(false)
	if len(offsets) == 0 {
		return ""
	}
	return fmt.Sprintf("the dead letter for offset %d cannot be stored: %v", offsets[0], f[offsets[0]].err)
}

// text describes the refused messages, or returns "".
func (f storeFailures) text(group string, log geo.CommitLog) string {
	offsets := f.offsets(true)
	if len(offsets) == 0 {
		return ""
	}
	return fmt.Sprintf("group %s has %d messages that cannot be dead-lettered and remain unacknowledged; the first is offset %d: %v. Process it manually, then delete it: geomq log delete %s %d",
		group, len(offsets), offsets[0], f[offsets[0]].err, log, offsets[0])
}

// deadLog returns this region's log for the group's dead letters, or nil.
func (w *logWorker) deadLog(g *group.Definition) *logs.Log {
	if g.IsRetry() {
		return w.coord.Dead.Log(deadletters.Source(w.ID.Log))
	}
	return w.coord.Dead.Log(w.ID.Log)
}

// storeDeadLetter stores the dead letter of a message and then acknowledges the message. A group without dead letters
// only acknowledges it.
func (w *logWorker) storeDeadLetter(ctx context.Context, g *group.Definition, o geo.Offset) error {
	if g.Ephemeral() && g.MaxDeliver == 0 {
		return w.discard(ctx, g, o)
	}
	dead := w.deadLog(g)
	if dead == nil {
		return fmt.Errorf("%s has no log %s; geomq group create with the same settings explains why", w.Region, w.ID.Log.DeadLetterLog())
	}
	for e, err := range logs.Entries(ctx, w.held.Checked(), geo.Range{First: o, Last: o}) {
		if err == nil {
			err = w.coord.Dead.Add(ctx, dead, g.Name, fmt.Sprintf("%s/%d", w.ID, o), e, [2]string{deadletters.HeaderDeliveries, strconv.Itoa(g.MaxDeliver)})
		}
		if err != nil {
			return err
		}
		return w.held.AckGivenUp(ctx, g.Name, o)
	}
	return w.discard(ctx, g, o) // retention or an operator has removed the entry
}

// discard completes an exhausted message that has no dead letter. The group must still receive its copies.
func (w *logWorker) discard(ctx context.Context, g *group.Definition, o geo.Offset) error {
	_, err := w.held.Acknowledge(ctx, g.Name, []group.Ack{unprocessedAck(o)})
	return err
}

// DeadLetters implements api.ListDeadLetters.
func (o Operations) DeadLetters(ctx context.Context, name string, limit int) ([]api.DeadLetter, error) {
	all, err := o.Dead.List(ctx, name, limit)
	if err != nil || len(all) > 0 { // name may also be a producer's: see deadletters.Store.StoreExpired
		return all, err
	}
	// An empty list is only true if no replica lags.
	for _, log := range o.Workers.Logs() {
		if deadletters.IsLog(&log.Config) {
			if err := o.awaitReplica(ctx, log); err != nil {
				return nil, err
			}
		}
	}
	if all, err = o.Dead.List(ctx, name, limit); err == nil && len(all) == 0 {
		_, err = o.lookupGroupFor(ctx, name)
	}
	return all, err
}

// RepublishDead handles an api.RepublishDeadRequest.
func (o Operations) RepublishDead(ctx context.Context, op api.RepublishDeadRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	groups := o.Positions.Definitions()
	return o.Dead.Republish(ctx, op, groups, report)
}

// RetryDead handles an api.RetryDeadRequest.
func (o Operations) RetryDead(ctx context.Context, op api.RetryDeadRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	g, err := o.lookupGroupFor(ctx, op.Name)
	if err != nil {
		return api.Outcome{}, err
	}
	n, err := deadletters.Retry(ctx, o.Dead, lifecycle.NewSteps(report, op.DryRun), g, op.Subject)
	verb := "are"
	if op.DryRun {
		verb = "would be"
	}
	return api.Outcome{Entries: n, Text: fmt.Sprintf("%d dead letters in %s %s queued again for group %s only", n, o.Config.Region, verb, g.Name)}, err
}
