package node_test

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// movingMember consumes the durable consumer "billing" of ORDERS, and leaves the replies to the test.
type movingMember struct {
	w        *deployment
	conn     *nats.Conn
	mu       sync.Mutex
	received map[string]jetstream.Msg // keyed by body and delivery count, as in "7#2"
	counts   map[string]int           // how often each key was received
}

func newMovingMember(w *deployment) *movingMember {
	return &movingMember{w: w, received: map[string]jetstream.Msg{}, counts: map[string]int{}}
}

// moveTo closes the member's connection, and consumes at another node.
func (m *movingMember) moveTo(node geo.Region) {
	m.w.t.Helper()
	if m.conn != nil {
		m.conn.Close()
	}
	js := m.w.client(node)
	m.conn = js.Conn()
	testkit.Await(m.w.t, startTimeout, func(ctx context.Context) error {
		return withShortTimeout(ctx, func(ctx context.Context) error {
			c, err := js.CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Hour, MaxDeliver: 3})
			if err == nil {
				_, err = c.Consume(m.record)
			}
			return err
		})
	})
}

func (m *movingMember) record(msg jetstream.Msg) {
	meta, _ := msg.Metadata() // a group's messages have it
	key := fmt.Sprintf("%s#%d", msg.Data(), meta.NumDelivered)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.received[key] = msg
	m.counts[key]++
}

// await waits until a delivery has been received n times.
func (m *movingMember) await(key string, n int) jetstream.Msg {
	m.w.t.Helper()
	var msg jetstream.Msg
	testkit.Await(m.w.t, startTimeout, func(context.Context) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.counts[key] < n {
			return fmt.Errorf("waiting for %s; received %v", key, m.counts)
		}
		msg = m.received[key]
		return nil
	})
	return msg
}

// reply replies to a delivery on a connection, and waits for the confirmation.
func (m *movingMember) reply(conn *nats.Conn, key, body string) {
	m.w.t.Helper()
	if _, err := conn.Request(m.await(key, 1).Reply(), []byte(body), startTimeout); err != nil {
		m.w.t.Fatalf("%s to %s: %v", body, key, err)
	}
}

// giveBack returns a delivery on a connection.
func (m *movingMember) giveBack(conn *nats.Conn, key string) {
	m.w.t.Helper()
	response, err := conn.Request(group.ReturnSubject("ORDERS@us-east", "billing"), []byte(m.await(key, 1).Reply()), startTimeout)
	if err != nil || len(response.Data) > 0 {
		m.w.t.Fatalf("returning %s: %v, %v", key, response, err)
	}
}

// checkPendingMessagesMove moves a member from a node of us-east to one of eu-west and back, with messages in every state.
// The ack wait is an hour, so a reply that does not count keeps the group from finishing.
func checkPendingMessagesMove(t *testing.T, w *deployment, at, remote geo.Region) {
	m := newMovingMember(w)
	m.moveTo(at)
	w.send(at, numbers(1, 9))
	here := w.client(at).Conn()
	m.reply(here, "1#1", "-NAK")
	m.reply(here, "1#2", `-NAK 1h`)
	m.reply(here, "2#1", "+ACK")
	m.await("9#1", 1)

	there := w.client(remote).Conn()
	testkit.Await(t, startTimeout, func(context.Context) error { // until that region observes its consumer
		_, err := there.Request(m.await("3#1", 1).Reply(), []byte("+WPI"), time.Second)
		return err
	})
	m.reply(there, "3#1", "+ACK") // before the handover
	m.reply(there, "4#1", "-NAK")
	m.await("4#2", 1)

	m.moveTo(remote)
	w.send(at, []string{"10"})
	m.reply(there, "10#1", "+ACK") // the handover is complete
	m.reply(there, "5#1", "+ACK")
	m.reply(here, "6#1", "+ACK")
	m.reply(there, "4#2", "-NAK")
	m.reply(there, "4#3", "-NAK") // its last delivery
	m.reply(here, "7#1", "-NAK")
	m.reply(there, "7#2", "+ACK")
	m.giveBack(here, "8#1")
	m.await("8#1", 2)
	m.reply(there, "8#1", "+ACK")

	m.moveTo(at)
	m.reply(there, "9#1", "-NAK 2s")
	w.send(at, []string{"11"})
	m.reply(here, "11#1", "+ACK")
	m.reply(here, "9#2", "+ACK")
	m.reply(here, "1#2", "+ACK")
	w.awaitGroup(t, at, "billing", func(g api.Group) bool {
		for _, part := range g.Parts {
			if part.Log == "ORDERS@us-east" {
				return part.Floor >= 11
			}
		}
		return false
	})

	want := map[string]int{"1#2": 1, "4#2": 1, "4#3": 1, "7#2": 1, "9#2": 1}
	for n := 1; n <= 11; n++ {
		want[strconv.Itoa(n)+"#1"] = 1
	}
	want["8#1"] = 2
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.Equal(m.counts, want) {
		t.Errorf("received %v, want %v", m.counts, want)
	}
}

func TestHandoverKeepsPendingMessages(t *testing.T) {
	t.Parallel()
	checkPendingMessagesMove(t, newDeployment(t, nil, "us-east", "eu-west"), "us-east", "eu-west")
}

// A member with the ack policy all moves to another region. It needs more messages before it acknowledges any, so the
// handover must not wait for the ack wait.
func TestGroupFollowsAMemberThatAcknowledgesCumulatively(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	producer := w.client("us-east")
	cfg := jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckAllPolicy, AckWait: time.Hour}
	received := make(chan jetstream.Msg, 10)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		member := w.client(region)
		consumer := must.Get(member.CreateOrUpdateConsumer(t.Context(), "ORDERS", cfg))(t)
		must.Get(consumer.Consume(func(m jetstream.Msg) { received <- m }))(t)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			part, err := member.Consumer(ctx, orders.Stream(), "billing")
			if err == nil && part.CachedInfo().Paused {
				return fmt.Errorf("the group is not active in %s", region)
			}
			return err
		})
		w.publish(producer, 1)
		select {
		case <-received:
		case <-time.After(startTimeout):
			t.Fatalf("the member has received no message in %s", region)
		}
		member.Conn().Close()
	}
}

// A slow member gets a new session for each fetch. Each origin must get its turns, also one whose messages exceed a batch.
func TestInfrequentFetchesStarveNoOrigin(t *testing.T) {
	t.Parallel()
	for _, size := range []int{10, 600 << 10} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			t.Parallel()
			testInfrequentFetches(t, size)
		})
	}
}

func testInfrequentFetches(t *testing.T, localSize int) {
	const fetches, minShare = 40, 6
	w := newDeployment(t, nil, "us-east", "eu-west")
	for region, size := range map[geo.Region]int{"us-east": localSize, "eu-west": 10} {
		producer := w.client(region)
		for range fetches {
			must.Get(producer.Publish(t.Context(), "orders."+string(region), make([]byte, size)))(t)
		}
	}
	w.holds("us-east", "ORDERS@eu-west", fetches)
	must.Get(w.client("us-east").CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"}))(t)
	received := map[string]int{}
	for range fetches {
		member := w.client("us-east")
		consumer := must.Get(member.Consumer(t.Context(), "ORDERS", "billing"))(t)
		m := must.Get(consumer.Next())(t)
		must.NoError(t, m.DoubleAck(t.Context()))
		received[m.Subject()]++
		if min(received["orders.us-east"], received["orders.eu-west"]) == minShare {
			return
		}
		member.Conn().Close() // this ends the session sooner than a timeout
		time.Sleep(500 * time.Millisecond)
	}
	t.Errorf("both origins have a backlog, but the member has received %v", received)
}
