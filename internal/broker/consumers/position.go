package consumers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/broker/jsapi"
)

// PositionConsumer sets a paused consumer's state so that exactly the offsets in done are acknowledged. The messages in
// previous that are not done stay pending, with their delivery counts and timers.
//
// It returns the number of offsets in done that will be redelivered. That is 0 unless other messages between them exceed
// MaxAckPending, MaxDeliver is 1, the log is being repaired, or the consumer's leader runs an earlier release. A floor
// beyond the log's end is rejected with ErrBeyondEnd. An interrupted call can be repeated.
func (l *Log) PositionConsumer(ctx context.Context, name string, done group.Position, previous group.Snapshot) (redelivered uint64, err error) {
	floor := done.Floor()
	if err := l.ResetConsumer(ctx, name, floor); err != nil {
		return 0, err
	}
	if done.Last() == floor && len(previous.Pending) == 0 {
		return 0, nil
	}
	state, err := l.plan(ctx, name, done, previous)
	restored := false
	if err == nil && state.Last > floor {
		restored, err = l.restore(ctx, name, state)
	}
	if err != nil {
		return 0, fmt.Errorf("set the position of the consumer %s of %s: %w", name, l.id, err)
	}
	if !restored {
		state.Last = floor
	}
	return geo.Ranges(done.Without(group.UpTo(state.Last))).Len(), nil
}

// PrimeConsumer is PositionConsumer without pending messages.
//
// Deprecated: Use PositionConsumer.
func (l *Log) PrimeConsumer(ctx context.Context, name string, done geo.Ranges) (redelivered uint64, err error) {
	return l.PositionConsumer(ctx, name, group.Position(done), group.Snapshot{})
}

// plan returns the state that PositionConsumer restores.
func (l *Log) plan(ctx context.Context, name string, done group.Position, previous group.Snapshot) (group.Snapshot, error) {
	info, err := l.consumerInfo(ctx, name)
	if err != nil {
		return group.Snapshot{}, err
	}
	end, err := l.end(ctx)
	if err != nil {
		return group.Snapshot{}, err
	}
	state := group.Snapshot{Last: done.Within(end).Last(), Sequence: previous.Sequence}
	for _, p := range previous.Pending {
		if p.Deliveries > 0 && p.Offset <= end && !done.Contains(p.Offset) {
			state.Pending = append(state.Pending, p)
			state.Last = max(state.Last, p.Offset)
		}
	}

	// The other messages up to there await their first delivery. They must be pending too, and so count against the limit.
	room := max(info.Config.MaxAckPending-len(state.Pending), 0)
	if info.Config.MaxDeliver == 1 { // a pending message would have no delivery left
		room = 0
	}
	known := done.Union(group.Position(geo.RangesOf(state.Pending.Offsets())))
	gaps := group.UpTo(state.Last).Without(known)
	undelivered, err := l.firstMatching(jsapi.Filters(info.Config), gaps, room+1)
	if err != nil {
		return group.Snapshot{}, err
	}
	if len(undelivered) > room {
		state.Last = undelivered[room] - 1
	}
	for _, offset := range undelivered {
		state.Pending = append(state.Pending, group.Pending{Offset: offset})
	}
	state.Pending = slices.DeleteFunc(state.Pending, func(p group.Pending) bool { return p.Offset > state.Last })
	slices.SortFunc(state.Pending, func(a, b group.Pending) int { return cmp.Compare(a.Offset, b.Offset) })
	return state, nil
}

// firstMatching returns the first offsets in ranges whose subjects match topics, at most limit.
func (l *Log) firstMatching(topics geo.Topics, ranges group.Position, limit int) (offsets []geo.Offset, err error) {
	if len(topics) == 0 {
		topics = geo.Topics{">"}
	}
	for _, r := range ranges {
		found, _, err := l.Matching(topics, r, limit-len(offsets))
		if err != nil {
			return nil, err
		}
		for _, matching := range found {
			for o := matching.First; o <= matching.Last; o++ {
				offsets = append(offsets, o)
			}
		}
		if len(offsets) >= limit {
			return offsets[:limit], nil
		}
	}
	return offsets, nil
}

// restore gives a state to a consumer that has been reset, and waits until Acked reflects it. It reports false if the
// consumer cannot take the state, and remains as it is.
func (l *Log) restore(ctx context.Context, name string, state group.Snapshot) (restored bool, err error) {
	if len(state.Pending) == 0 { // the gaps have only other topics
		return true, l.ResetConsumer(ctx, name, state.Last)
	}
	response, err := atLeader(ctx, l, request{Verb: verbRestore, Consumer: name, State: state})
	if errors.Is(err, errEarlierRelease) || response.Held {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	return true, jsapi.Retry(ctx, func() error {
		acked, err := l.Acked(name)
		if err == nil && acked.Last < state.Last {
			err = fmt.Errorf("%w: consumer %s is at offset %d", jsapi.ErrNotYet, name, acked.Last)
		}
		return err
	})
}

// SnapshotConsumer returns the current state of a consumer.
func (l *Log) SnapshotConsumer(ctx context.Context, name string) (group.Snapshot, error) {
	response, err := atLeader(ctx, l, request{Verb: verbSnapshot, Consumer: name})
	if err != nil {
		return group.Snapshot{}, fmt.Errorf("read the pending messages of the consumer %s of %s: %w", name, l.id, err)
	}
	return response.State, nil
}

// Acknowledge applies replies that members have sent to another consumer of the group. It returns the highest offset that
// the consumer has passed. Replies to later offsets have no effect.
func (l *Log) Acknowledge(ctx context.Context, name string, acks []group.Ack) (last geo.Offset, err error) {
	response, err := atLeader(ctx, l, request{Verb: verbAcknowledge, Consumer: name, Acks: acks})
	if err != nil && !errors.Is(err, errEarlierRelease) { // such a leader has restored no pending messages
		return 0, fmt.Errorf("acknowledge messages at the consumer %s of %s: %w", name, l.id, err)
	}
	return response.State.Last, nil
}

// LimitConsumer keeps a consumer from delivering messages after an offset, or removes that limit if the offset is 0. A limit
// must be renewed at least once a second. A replicated consumer can exceed it by MaxAckPending-1 messages. It has no effect
// if the consumer's leader runs an earlier release.
func (l *Log) LimitConsumer(ctx context.Context, name string, through geo.Offset) error {
	_, err := atLeader(ctx, l, request{Verb: verbLimit, Consumer: name, Through: through})
	if err != nil && !errors.Is(err, errEarlierRelease) {
		return fmt.Errorf("limit the consumer %s of %s to offset %d: %w", name, l.id, through, err)
	}
	return nil
}
