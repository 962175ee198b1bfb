//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

const (
	// Each of the partConsumers receives firstDeliveries messages before the upgrade, and leaves every third one pending.
	firstDeliveries = 30
	pushSubject     = "deliver.audit"
	sourcingStream  = "COPY"
)

// partConsumers are a durable pull consumer and a durable push consumer that a client has created on us-east's part, and a
// stream that sources the part.
type partConsumers struct {
	// acked has the offsets that each consumer has acknowledged, by its name.
	acked map[string]map[uint64]bool
	// sourced is false for a master and a slave, which refuse clients' streams.
	sourced bool
}

// startPartConsumers creates the consumers, and leaves them with acknowledged and pending messages, and without a client.
func startPartConsumers(t *testing.T, r *Regions) *partConsumers {
	t.Helper()
	js := connectToLeader(t, r)
	defer js.Conn().Close()
	c := &partConsumers{acked: map[string]map[uint64]bool{"pull": {}, "push": {}}}
	legacy := must.Get(js.Conn().JetStream())(t)
	for name, subject := range map[string]string{"pull": "", "push": pushSubject} {
		cfg := &nats.ConsumerConfig{Durable: name, DeliverSubject: subject, AckPolicy: nats.AckExplicitPolicy, AckWait: 5 * time.Second}
		must.Get(legacy.AddConsumer(stream("us-east"), cfg))(t)
		next, stop := receiveFrom(t, js, name)
		for range firstDeliveries {
			m, offset, err := next()
			must.NoError(t, err)
			if offset%3 != 1 {
				must.NoError(t, m.AckSync())
				c.acked[name][offset] = true
			}
		}
		stop()
	}
	c.sourced = len(r.Nodes("us-east")) != 2
	if !c.sourced {
		return c
	}
	must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: sourcingStream, Sources: []*jetstream.StreamSource{{Name: stream("us-east")}}}))(t)
	awaitSourced(t, js, firstDeliveries)
	return c
}

// awaitSourced waits until sourcingStream has at least that many messages. The last of them must have the same offset in the part.
func awaitSourced(t *testing.T, js jetstream.JetStream, count uint64) {
	t.Helper()
	var last *jetstream.RawStreamMsg
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error {
		s, err := js.Stream(ctx, sourcingStream)
		if err == nil {
			last, err = s.GetMsg(ctx, count)
		}
		return err
	})
	if source := last.Header.Get("Nats-Stream-Source"); !strings.HasPrefix(source, fmt.Sprintf("%s %d ", stream("us-east"), count)) {
		t.Errorf("message %d of %s has the source %q", count, sourcingStream, source)
	}
}

// connectToLeader connects to the broker that leads us-east's part.
func connectToLeader(t *testing.T, r *Regions) jetstream.JetStream {
	t.Helper()
	nodes := r.Nodes("us-east")
	leader := nodes[0]
	if len(nodes) > 1 {
		leader = r.Master(t, "us-east")
	}
	return connect(t, r.site(t, leader).Region)
}

// receiveFrom binds to one of the consumers. next returns a message and its offset, or an error after a short wait.
func receiveFrom(t *testing.T, js jetstream.JetStream, name string) (next func() (*nats.Msg, uint64, error), stop func()) {
	t.Helper()
	nc := js.Conn()
	subject := pushSubject
	if name == "pull" {
		subject = nc.NewInbox()
	}
	sub := must.Get(nc.SubscribeSync(subject))(t)
	next = func() (*nats.Msg, uint64, error) {
		if name == "pull" {
			request := fmt.Sprintf("$JS.API.CONSUMER.MSG.NEXT.%s.%s", stream("us-east"), name)
			must.NoError(t, nc.PublishRequest(request, subject, []byte(`{"batch":1,"expires":9000000000}`)))
		}
		m, err := sub.NextMsg(10 * time.Second)
		if err != nil {
			return nil, 0, err
		}
		meta, err := m.Metadata()
		if err != nil {
			return nil, 0, fmt.Errorf("%w: %v", err, m.Header)
		}
		return m, meta.Sequence.Stream, nil
	}
	return next, func() { must.NoError(t, sub.Unsubscribe()) }
}

// check reads the rest of the part, which must no longer grow. Each consumer must deliver exactly the messages that it has not
// acknowledged.
func (c *partConsumers) check(t *testing.T, r *Regions) {
	t.Helper()
	js := connectToLeader(t, r)
	part := must.Get(js.Stream(t.Context(), stream("us-east")))(t)
	stored := part.CachedInfo().State.Msgs
	if c.sourced {
		awaitSourced(t, js, stored)
	}
	for name, acked := range c.acked {
		next, stop := receiveFrom(t, js, name)
		received := map[uint64]bool{}
		testkit.Await(t, 2*time.Minute, func(context.Context) error {
			for uint64(len(acked)+len(received)) < stored {
				m, offset, err := next()
				if err != nil {
					return fmt.Errorf("the consumer %s has delivered %d of %d messages: %w", name, len(acked)+len(received), stored, err)
				}
				if acked[offset] {
					t.Errorf("the consumer %s repeats offset %d, which was acknowledged before the upgrade", name, offset)
				} else {
					received[offset] = true
				}
				if err := m.Ack(); err != nil {
					return err
				}
			}
			return nil
		})
		stop()
	}
}
