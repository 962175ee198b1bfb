package private

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// The JetStream API cannot read the delivery counts and timers of a consumer's pending messages. The state
// file is not sufficient either: it has no redelivery queue, and has a message's storage time instead of its delivery time.

// GroupConsumer names a consumer with explicit acknowledgements.
type GroupConsumer struct {
	Stream Stream
	Name   string
}

// Snapshot returns the state of a consumer. A message that has reached the delivery limit counts as due for redelivery.
// It returns ErrNotLeader if another server leads the consumer, or this one is only just taking over.
func (c GroupConsumer) Snapshot() (group.Snapshot, error) {
	r, err := c.lockLeader()
	if err != nil {
		return group.Snapshot{}, err
	}
	defer r.mu.Unlock()
	// A server marks itself as the leader before it loads the pending messages, and releases the lock in between. It then has
	// its previous position and no pending messages, so a snapshot would count them as acknowledged.
	if *r.running == nil {
		return group.Snapshot{}, ErrNotLeader
	}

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
