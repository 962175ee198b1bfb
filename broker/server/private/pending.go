package private

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/group"
)

// The JetStream API can neither read nor set the delivery counts and timers of a consumer's pending messages. The state
// file is not sufficient either: it has no redelivery queue, and has a message's storage time instead of its delivery time.

// ErrHeld is returned by Restore for a consumer that waits for a repair of its stream.
var ErrHeld = errors.New("the consumer is held for a repair")

// GroupConsumer names a consumer with explicit acknowledgements.
type GroupConsumer struct {
	Stream Stream
	Name   string
}

// Snapshot returns the state of a consumer. A message that has reached the delivery limit counts as due for redelivery.
// It returns ErrNotLeader if another server leads the consumer.
func (c GroupConsumer) Snapshot() (group.Snapshot, error) {
	r, err := c.lockLeader()
	if err != nil {
		return group.Snapshot{}, err
	}
	defer r.mu.Unlock()

	snapshot := group.Snapshot{Last: geo.Offset(*r.next - 1), Sequence: *r.sequence - 1}
	for offset, pending := range *r.pending {
		p := group.Pending{Offset: geo.Offset(offset), Deliveries: (*r.redeliveries)[offset] + 1}
		switch {
		case r.offsets[offset]:
			p.Deliveries = 0
		case !awaitsRedelivery(r.at, offset):
			p.Since = time.Unix(0, pending.Timestamp)
		}
		snapshot.Pending = append(snapshot.Pending, p)
	}
	for offset, deliveries := range *r.redeliveries {
		if (*r.pending)[offset] == nil { // the consumer has given up, and has counted that as a redelivery
			snapshot.Pending = append(snapshot.Pending, group.Pending{Offset: geo.Offset(offset), Deliveries: deliveries})
		}
	}
	slices.SortFunc(snapshot.Pending, func(a, b group.Pending) int { return cmp.Compare(a.Offset, b.Offset) })
	return snapshot, nil
}

// Restore gives a state to a paused consumer that has just been reset to an offset before the pending ones. It records the messages
// as deliveries, in ascending order, so a crash in between causes redeliveries but skips nothing. In a cluster they are
// committed later. It returns ErrNotLeader if another server leads the consumer.
//
// If MaxDeliver is 1, every message must have had a delivery: see Return.
func (c GroupConsumer) Restore(state group.Snapshot) error {
	store, err := c.Stream.Store()
	if err != nil {
		return err
	}
	if end := EndOf(store); end < state.Last {
		return fmt.Errorf("the copy at the consumer's leader ends at offset %d, before %d", end, state.Last)
	}
	r, err := c.lockLeader()
	if err != nil {
		return err
	}
	defer r.mu.Unlock()
	switch {
	case r.isHeld(holdKey):
		return ErrHeld
	case *r.sequence != 1:
		return errors.New("the consumer has delivered messages since it was reset")
	}

	for offset := range r.offsets { // from before the reset
		r.forget(offset)
	}
	*r.pending = map[uint64]*server.Pending{}
	*r.redeliveries = map[uint64]uint64{}
	for _, p := range state.Pending {
		if uint64(p.Offset) >= *r.next { // otherwise it has been purged
			r.restore(p)
		}
	}
	r.skipThrough(uint64(state.Last))
	r.continueSequence(state.Sequence)
	r.keepCorrections()
	enforceLimit(r.at)
	resetAckTimer(r.at, time.Millisecond)
	_, err = countUndelivered(r.at)
	return err
}

// restore makes a message pending.
func (r *returns) restore(p group.Pending) {
	offset := uint64(p.Offset)
	count := max(p.Deliveries, 1)
	if limit := r.cfg.MaxDeliver; limit > 0 {
		count = min(count, uint64(limit))
	}
	since := p.Since
	if since.IsZero() {
		since = time.Now().Add(-r.cfg.AckWait) // the redelivery queue is lost in a restart
		queueRedeliveries(r.at, offset)
	}
	if p.Deliveries == 0 {
		r.offsets[offset] = true
	}
	if count > 1 {
		(*r.redeliveries)[offset] = count - 1
	}
	(*r.pending)[offset] = &server.Pending{Sequence: *r.sequence, Timestamp: since.UnixNano()}
	recordDelivery(r.at, *r.sequence, offset, count, since.UnixNano())
	*r.sequence++
	*r.next = offset + 1
}

// skipThrough records the offsets from the next one through last as acknowledged.
func (r *returns) skipThrough(last uint64) {
	if last < *r.next {
		return
	}
	recordDelivery(r.at, *r.sequence, last, 1, time.Now().UnixNano())
	recordAck(r.at, *r.sequence, last)
	*r.sequence++
	*r.next = last + 1
}

// continueSequence raises the consumer sequence to last. It repeats the record of any pending message with that sequence,
// which changes nothing else.
func (r *returns) continueSequence(last uint64) {
	if last < *r.sequence {
		return
	}
	for offset, pending := range *r.pending {
		recordDelivery(r.at, last, offset, 1, pending.Timestamp)
		*r.sequence = last + 1
		return
	}
}

// Acknowledge applies replies that members have sent to another consumer of their group. It ignores those to messages that
// are not pending, and a NAK or in-progress ack if the message has been redelivered since. It returns the highest offset
// that the consumer has passed, or ErrNotLeader if another server leads the consumer.
func (c GroupConsumer) Acknowledge(acks []group.Ack) (last geo.Offset, err error) {
	r, err := c.lockLeader()
	if err != nil {
		return 0, err
	}
	last = geo.Offset(*r.next - 1)
	var subjects, bodies []string
	for _, ack := range acks {
		offset := uint64(ack.Offset)
		count := (*r.redeliveries)[offset] + 1
		pending := (*r.pending)[offset]
		final := !strings.HasPrefix(ack.Body, string(server.AckNak)) && ack.Body != string(server.AckProgress)
		sequence := uint64(1) // for a message that has reached the delivery limit
		if pending != nil {
			sequence = pending.Sequence
		}
		switch {
		case ack.Kind == group.AckReturn && r.cfg.MaxDeliver != 1:
			r.takeBack(Delivery{Offset: offset, Count: ack.Deliveries})
		case ack.Kind != group.AckReply:
		case pending == nil && count == 1: // neither pending nor given up
		case final || ack.Deliveries >= count:
			subjects = append(subjects, fmt.Sprintf("$JS.ACK.stream.consumer.%d.%d.%d.0.0", count, offset, sequence))
			bodies = append(bodies, ack.Body)
		}
	}
	r.keepCorrections()
	r.signal()
	r.mu.Unlock()

	for i, subject := range subjects {
		atomic.AddInt64(r.queuedAcks, 1) // processAck decrements it
		processAck(r.at, subject, "", 0, []byte(bodies[i]))
	}
	return last, nil
}
