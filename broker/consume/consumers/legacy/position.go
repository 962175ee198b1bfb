package legacy

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/group"
)

// Position implements driver.Driver. It applies only the floor if the log is being repaired, or if the consumer's leader runs
// a release before 0.4.0.
func (d Driver) Position(ctx context.Context, name string, to driver.Target) (geo.Offset, error) {
	info, err := d.Info(ctx, name)
	if err != nil {
		return 0, err
	}
	floor := group.Position(to.Done).Floor()
	if err := d.resetConsumer(ctx, name, floor); err != nil {
		return 0, err
	}
	maxPending := info.Config.MaxAckPending
	if info.Config.MaxDeliver == 1 { // a pending message would have no delivery left
		maxPending = 0
	}
	state, err := to.Plan(maxPending, func(gaps group.Position, limit int) ([]geo.Offset, error) {
		return d.firstMatching(jsapi.Filters(info.Config), gaps, limit)
	})
	if err != nil || state.Last <= floor {
		return floor, err
	}
	if restored, err := d.restore(ctx, name, state); !restored || err != nil {
		return floor, err
	}
	return state.Last, nil
}

// resetConsumer repeats the reset until the state file reflects it. The server drops the write of a new state while it
// is writing an older one.
func (d Driver) resetConsumer(ctx context.Context, name string, floor geo.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	return jsapi.Retry(ctx, func() error {
		if err := d.api.Call(ctx, "CONSUMER.RESET."+d.id.Stream()+"."+name, server.JSApiConsumerResetRequest{Seq: uint64(floor) + 1}, nil); err != nil {
			return err
		}
		acked, err := d.Acked(name)
		if err == nil && (acked.Last != floor || len(acked.Open) > 0) {
			err = fmt.Errorf("%w: consumer %s is at offset %d", jsapi.ErrNotYet, name, acked.Last)
		}
		return err
	})
}

// firstMatching returns the first offsets in ranges whose subjects match topics, at most limit.
func (d Driver) firstMatching(topics geo.Topics, ranges group.Position, limit int) (offsets []geo.Offset, err error) {
	if len(topics) == 0 {
		topics = geo.Topics{">"}
	}
	for _, r := range ranges {
		found, _, err := driver.Matching(d.api, d.id, topics, r, limit-len(offsets))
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
func (d Driver) restore(ctx context.Context, name string, state group.Snapshot) (restored bool, err error) {
	if len(state.Pending) == 0 { // the gaps have only other topics
		return true, d.resetConsumer(ctx, name, state.Last)
	}
	response, err := atLeader(ctx, d, request{Verb: verbRestore, Consumer: name, State: state})
	if errors.Is(err, rpc.ErrNoResponder) || response.Held {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	return true, jsapi.Retry(ctx, func() error {
		acked, err := d.Acked(name)
		if err == nil && acked.Last < state.Last {
			err = fmt.Errorf("%w: consumer %s is at offset %d", jsapi.ErrNotYet, name, acked.Last)
		}
		return err
	})
}

// Snapshot implements driver.Driver.
func (d Driver) Snapshot(ctx context.Context, name string) (group.Snapshot, error) {
	response, err := atLeader(ctx, d, request{Verb: verbSnapshot, Consumer: name})
	return response.State, err
}

// Acknowledge implements driver.Driver.
func (d Driver) Acknowledge(ctx context.Context, name string, acks []group.Ack) (last geo.Offset, err error) {
	response, err := atLeader(ctx, d, request{Verb: verbAcknowledge, Consumer: name, Acks: acks})
	if errors.Is(err, rpc.ErrNoResponder) { // an earlier release has restored no pending messages
		return 0, nil
	}
	return response.State.Last, err
}

// Limit implements driver.Driver. A replicated consumer can exceed the limit by MaxAckPending-1 messages. It has no effect if the
// consumer's leader runs a release before 0.4.0.
func (d Driver) Limit(ctx context.Context, name string, through geo.Offset) error {
	_, err := atLeader(ctx, d, request{Verb: verbLimit, Consumer: name, Through: through})
	if errors.Is(err, rpc.ErrNoResponder) {
		return nil
	}
	return err
}
