package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// packedDeliveries are the reply subjects of a group's deliveries from ORDERS@us-east.
type packedDeliveries struct {
	consumer, broker string
	replies          []string
}

// pullPacked creates a durable consumer of ORDERS, and receives n messages in packs.
func pullPacked(t *testing.T, js jetstream.JetStream, consumer string, n int) packedDeliveries {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		return withShortTimeout(ctx, func(ctx context.Context) error {
			_, err := js.CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: consumer, AckWait: time.Hour})
			return err
		})
	})
	inbox := must.Get(js.Conn().SubscribeSync(nats.NewInbox()))(t)
	request := fmt.Appendf(nil, `{"batch":%d,"geomq_packed":true}`, n)
	must.Get(0, js.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS."+consumer, inbox.Subject, request))(t)
	got := packedDeliveries{consumer: consumer}
	for len(got.replies) < n {
		m := must.Get(inbox.NextMsg(startTimeout))(t)
		var isPack bool
		got.broker, isPack = group.ParsePackReply(m.Reply)
		if !isPack {
			t.Fatalf("received %+v instead of a pack", m)
		}
		for rest := m.Data; len(rest) > 0; {
			packed, next, err := group.CutPacked(rest)
			must.Get(0, err)(t)
			got.replies = append(got.replies, string(packed.Reply))
			rest = next
		}
	}
	return got
}

// acknowledge sends the deliveries with these indexes as one batch for a consumer.
func (d packedDeliveries) acknowledge(t *testing.T, js jetstream.JetStream, consumer string, indexes ...int) {
	t.Helper()
	var lines []string
	for _, i := range indexes {
		lines = append(lines, d.replies[i])
	}
	must.Get(0, js.Conn().Publish(group.AckBatchSubject("ORDERS@us-east", consumer, d.broker), []byte(strings.Join(lines, "\n"))))(t)
	must.Get(0, js.Conn().Flush())(t)
}

// awaitAcknowledged waits for the ack floor and the number of pending messages of a consumer on ORDERS@us-east.
func awaitAcknowledged(t *testing.T, js jetstream.JetStream, consumer string, floor uint64, pending int) {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		c, err := js.Consumer(ctx, "ORDERS@us-east", consumer)
		if err != nil {
			return err
		}
		if info := c.CachedInfo(); info.AckFloor.Stream != floor || info.NumAckPending != pending {
			return fmt.Errorf("%s has the ack floor %d and %d pending messages, want %d and %d", consumer, info.AckFloor.Stream, info.NumAckPending, floor, pending)
		}
		return nil
	})
}

func TestBatchAcknowledgesExactlyItsMessagesWithinTheTeam(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withTeams(t), "us-east")
	w.send("us-east", numbers(1, 6))
	must.Get(0, w.createGroup("us-east", api.CreateGroupRequest{Name: "audited", Topic: "orders.>", Scope: group.Once}))(t)
	all, shop := w.client("us-east"), w.login("us-east", "shop")
	got := pullPacked(t, shop, "consume", 6)
	for _, team := range []string{"audit", "hr"} {
		other := w.login("us-east", team)
		got.acknowledge(t, other, "consume", 0, 1, 2, 3, 4, 5)
		got.acknowledge(t, other, "audited", 0, 1, 2, 3, 4, 5)
	}
	got.acknowledge(t, shop, "consume", 0, 2, 5)
	awaitAcknowledged(t, all, "consume", 1, 3)
	got.acknowledge(t, shop, "consume", 1, 3)
	awaitAcknowledged(t, all, "consume", 4, 1)
	w.awaitGroup(t, "us-east", "consume", hasProcessed(4))
}

// Only one of the three brokers leads the consumer.
func TestClusterAcceptsBatchedAcknowledgementsAtEveryBroker(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withTeams(t))
	w.send(brokers[0], numbers(1, 12))
	var acknowledged uint64
	for _, broker := range brokers {
		for _, js := range []jetstream.JetStream{w.login(broker, "shop"), w.client(broker)} {
			pullPacked(t, js, "consume", 2).acknowledge(t, js, "consume", 0, 1)
			acknowledged += 2
			awaitAcknowledged(t, w.client(broker), "consume", acknowledged, 0)
		}
	}
}

func TestBatchedAcknowledgementsFollowAHandover(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.send("us-east", numbers(1, 3))
	js := w.client("us-east")
	got := pullPacked(t, js, "billing", 3)
	js.Conn().Close()
	w.send("us-east", []string{"4"})
	pullPacked(t, w.client("eu-west"), "billing", 1) // the handover is complete
	got.acknowledge(t, w.client("us-east"), "billing", 0, 1)
	awaitAcknowledged(t, w.client("eu-west"), "billing", 2, 2)
}

func TestRocketMQCommitAcknowledgesOnlyItsOwnLane(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	w.send("us-east", numbers(1, 9))
	first := w.remoting("us-east").startPushConsumer("FIRST", false)
	second := w.remoting("us-east").startPushConsumer("FIRST", false)
	first.receive(3)
	second.receive(3)
	first.receive(3)
	first.committed = first.next
	first.pull(1)
	awaitAcknowledged(t, w.client("us-east"), "billing--orders", 3, 3)
}

func TestRocketMQReaderSkipsMessageDeletedSinceItsLastPull(t *testing.T) {
	t.Parallel()
	want := numbers(1, 300)
	w := newDeployment(t, withRocketMQ, "us-east")
	w.send("us-east", want)
	q := &remotingQueue{remotingClient: w.remoting("us-east"), group: "reader"}
	read := func(bodies []string) {
		t.Helper()
		for some := range slices.Chunk(bodies, 5) {
			q.receive(some...)
		}
	}
	read(want[:100])
	q.next -= 5 // the last response was lost
	read(want[95:200])

	if out, code := w.command("us-east", "log", "delete", orders.Stream(), "201", "--yes"); code != 0 {
		t.Fatal(out)
	}
	read(want[201:])
}

func TestRocketMQGroupsBypassTheListenersConnection(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		c.UsersFile = filepath.Join(t.TempDir(), "users.yaml")
		c.Gossip.Key = "MDEyMzQ1Njc4OWFiY2RlZg=="
		must.NoError(t, os.WriteFile(c.UsersFile, fmt.Appendf(nil, `unlisted: allow
teams: [{name: shop, read: [ORDERS], groups: [shop--orders], create_groups: true}]
users: [{name: shop, password: %s, team: shop}, {name: all, password: %[1]s}]
`, quickHash(t, "secret")), 0o600))
		c.RocketMQ.AccessKeys = []configs.AccessKey{{Key: "shop", Secret: "secret", User: "shop"}, {Key: "all", Secret: "secret", User: "all"}}
	}, "us-east")
	bodies := sequenceOf(2000, "%100d")
	var queues []*remotingQueue
	for _, user := range []string{"shop", "all"} {
		c := w.remoting("us-east")
		c.key = user
		q := c.consume(user, false)
		q.pull(1) // creates the group
		queues = append(queues, q)
	}
	queues[1].call(remoting.SendBatch, remoting.Fields{"b": "orders"}, batchOf(bodies...), remoting.Success)
	for _, q := range queues {
		q.receive(bodies...)
		q.commit()
		awaitAcknowledged(t, w.client("us-east"), q.group+"--orders", uint64(len(bodies)), 0)
	}
	listeners := 0
	for _, c := range must.Get(w.nodes["us-east"].Broker().Connections())(t) {
		if c.Name == rocketmq.ConnectionName {
			listeners++
			if limit := int64(20 * len(bodies)); c.InBytes > limit || c.OutBytes > limit {
				t.Errorf("the connection of %s has sent %d bytes, and received %d", c.AuthorizedUser, c.InBytes, c.OutBytes)
			}
		}
	}
	if listeners == 0 {
		t.Error("the listener has no connection")
	}
}
