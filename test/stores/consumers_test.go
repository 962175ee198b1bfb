//go:build slow && stores

package stores

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// members receive and acknowledge the messages of a stored consumer, with one member in each of its regions.
type members struct {
	consumer
	handles []jetstream.Consumer
	// For a JetStream consumer, the backup of a cluster has no delivery counts, and only the ack floor.
	lostCounts, lostAcks bool

	mu          sync.Mutex
	received    offsets
	receivedNew bool
	wrong       []error // deliveries that contradict the fixture
}

func (c consumer) isGroup() bool { return c.Stream == "ORDERS" }

func (c consumer) hasPendingBefore(stream string, offset uint64) bool {
	return slices.ContainsFunc(c.Pending[stream], func(pending uint64) bool { return pending < offset })
}

func (c consumer) String() string {
	return fmt.Sprintf("%s on %s in %s", c.Name, c.Stream, strings.Join(c.Regions, " and "))
}

// join starts the members of a consumer, which must exist. They run until the test ends.
func (c *contents) join(d *deployment, stored consumer) *members {
	d.t.Helper()
	m := &members{consumer: stored, received: offsets{}}
	m.lostCounts = d.restored && len(d.nodesOf(stored.Regions[0])) == cluster
	m.lostAcks = m.lostCounts && (!stored.isGroup() || c.BackupLacksGroupAcks)
	for _, region := range stored.Regions {
		d.await("join "+stored.String(), func(ctx context.Context) error {
			js := d.client(region, stored.User)
			handle, err := js.Consumer(ctx, stored.Stream, stored.Name)
			if err != nil {
				return err
			}
			// Info and Consume must not share a handle, because it has no lock.
			member, err := js.Consumer(ctx, stored.Stream, stored.Name)
			if err != nil {
				return err
			}
			running, err := member.Consume(m.receive, jetstream.PullExpiry(5*time.Second))
			if err != nil {
				return err
			}
			d.t.Cleanup(running.Stop)
			m.handles = append(m.handles, handle)
			return nil
		})
	}
	return m
}

func (m *members) receive(msg jetstream.Msg) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.record(msg); err != nil {
		m.wrong = append(m.wrong, err)
	}
	_ = msg.Ack() // otherwise it is redelivered
}

func (m *members) record(msg jetstream.Msg) error {
	meta, err := msg.Metadata()
	if err != nil {
		return err
	}
	stream, offset := meta.Stream, meta.Sequence.Stream
	m.received.add(stream, offset)
	switch {
	case m.Acknowledged.has(stream, offset) && m.lostAcks && m.hasPendingBefore(stream, offset):
	case m.Acknowledged.has(stream, offset), m.DeadLettered.has(stream, offset):
		return fmt.Errorf("delivered %s/%d, which was acknowledged or dead-lettered", stream, offset)
	case m.Pending.has(stream, offset):
		if meta.NumDelivered == 1 && !m.lostCounts {
			return fmt.Errorf("delivered the pending message %s/%d as if for the first time", stream, offset)
		}
	case m.Undelivered.has(stream, offset):
	case strings.HasPrefix(string(msg.Data()), newBody):
		m.receivedNew = true
	default:
		return fmt.Errorf("delivered %s/%d on %s, which is not among its messages", stream, offset, msg.Subject())
	}
	return nil
}

// checkDeliveries verifies that the members have received all unacknowledged messages of the fixture, and none of the others.
func (m *members) checkDeliveries() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	missing := offsets{}
	for _, set := range []offsets{m.Pending, m.Undelivered} {
		for stream, list := range set {
			for _, offset := range list {
				if !m.received.has(stream, offset) {
					missing.add(stream, offset)
				}
			}
		}
	}
	if len(m.wrong) == 0 && len(missing) > 0 {
		return fmt.Errorf("did not deliver %v", missing)
	}
	return errors.Join(m.wrong...)
}

// checkDrained verifies the deliveries, and that no more will follow.
func (m *members) checkDrained(ctx context.Context) error {
	if err := m.checkDeliveries(); err != nil {
		return err
	}
	for _, handle := range m.handles {
		info, err := handle.Info(ctx)
		if err != nil {
			return err
		}
		if info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("%d messages are undelivered, and %d unacknowledged", info.NumPending, info.NumAckPending)
		}
	}
	return m.checkDeliveries() // a wrong message may have arrived meanwhile
}

// checkContinues verifies that the consumer also delivers messages that were published after the fixture was opened.
func (m *members) checkContinues(ctx context.Context) error {
	m.mu.Lock()
	receivedNew := m.receivedNew
	m.mu.Unlock()
	if !receivedNew {
		return errors.New("delivered no new message")
	}
	return m.checkDrained(ctx)
}
