package private

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/group"
)

// The JetStream API cannot read the delivery counts and timers of a consumer's pending messages. The state
// file is not sufficient either: it has no redelivery queue, and has a message's storage time instead of its delivery time.

// StoredConsumer names a JetStream consumer that is about to be imported.
type StoredConsumer struct {
	Stream Stream
	Name   string
}

// consumerState has the fields of a consumer that an import reads. All but leader are guarded by the consumer's lock.
type consumerState struct {
	*consumer
	at           unsafe.Pointer
	leader       *atomic.Bool
	sequence     *uint64 // the consumer sequence of the next delivery
	redeliveries *map[uint64]uint64
	running      *chan struct{} // nil unless the consumer is the leader, and has loaded its state
}

// lockLeader returns a consumer with its lock held, or ErrNotLeader if another server leads it.
func (c StoredConsumer) lockLeader() (*consumerState, error) {
	v, err := lockedField(c.Stream.at, "consumers", c.Name)
	if err != nil {
		return nil, err
	}
	s := &consumerState{at: v.UnsafePointer()}
	s.consumer, err = consumerOf(v)
	fields := v.Elem()
	err = errors.Join(err, fieldPtr(fields, "leader", &s.leader), fieldPtr(fields, "rdc", &s.redeliveries), fieldPtr(fields, "qch", &s.running),
		fieldPtr(fields, "dseq", &s.sequence))
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	// A server marks itself as the leader before it loads the pending messages, and releases the lock in between. It then has
	// its previous position and no pending messages, so a snapshot would count them as acknowledged.
	if !s.leader.Load() || *s.running == nil {
		s.mu.Unlock()
		return nil, ErrNotLeader
	}
	return s, nil
}

// PauseIf pauses a consumer whose configuration matches, on this server and in memory only. It need not be the leader yet.
func (c StoredConsumer) PauseIf(matches func(*server.ConsumerConfig) bool, until time.Time) error {
	v, err := lockedField(c.Stream.at, "consumers", c.Name)
	if err != nil {
		return err
	}
	running, err := consumerOf(v)
	if err != nil {
		return err
	}
	running.mu.Lock()
	defer running.mu.Unlock()
	if matches(running.cfg) {
		running.cfg.PauseUntil = &until
	}
	return nil
}

// Snapshot returns the state of a consumer. A message that has reached the delivery limit counts as due for redelivery.
// It returns ErrNotLeader if another server leads the consumer, or this one is only just taking over.
func (c StoredConsumer) Snapshot() (group.Snapshot, error) {
	s, err := c.lockLeader()
	if err != nil {
		return group.Snapshot{}, err
	}
	defer s.mu.Unlock()
	snapshot := group.Snapshot{Last: geo.Offset(*s.next - 1), Sequence: *s.sequence - 1}
	for offset, pending := range *s.pending {
		p := group.Pending{Offset: geo.Offset(offset), Deliveries: (*s.redeliveries)[offset] + 1}
		if !awaitsRedelivery(s.at, offset) {
			p.Since = time.Unix(0, pending.Timestamp)
		}
		snapshot.Pending = append(snapshot.Pending, p)
	}
	for offset, deliveries := range *s.redeliveries {
		if (*s.pending)[offset] == nil { // the consumer has given up, and has counted that as a redelivery
			snapshot.Pending = append(snapshot.Pending, group.Pending{Offset: geo.Offset(offset), Deliveries: deliveries})
		}
	}
	slices.SortFunc(snapshot.Pending, func(a, b group.Pending) int { return cmp.Compare(a.Offset, b.Offset) })
	return snapshot, nil
}
