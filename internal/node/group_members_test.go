package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit/must"
)

// awaitMembers waits until a user sees exactly these members of a group, as "protocol name team".
func (w *teamDeployment) awaitMembers(user, group string, want ...string) {
	w.t.Helper()
	w.eventually(func(context.Context) error {
		_, response := w.send(user, "/api/v1/groups/"+group+"/members", "")
		var list struct{ Members []api.Member }
		if err := json.Unmarshal([]byte(response), &list); err != nil || list.Members == nil {
			return fmt.Errorf("the response is %s", response)
		}
		var got []string
		for _, m := range list.Members {
			got = append(got, fmt.Sprintf("%s %s %s", m.Protocol, m.Name, m.Team))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s sees the members %q, want %q", user, got, want)
		}
		return nil
	})
}

func TestGroupListsItsNATSAndRocketMQMembers(t *testing.T) {
	t.Parallel()
	const group = "billing--orders"
	w := newTeamDeployment(t)
	w.awaitMembers("ann", group)
	must.Get(w.login("ann", "observer").Conn().Subscribe("_INBOX.>", func(*nats.Msg) {}))(t)

	// The first member is busy with its message, and has neither a request nor an inbox. The second is waiting.
	busy := w.login("ann", "busy")
	w.nextMessage(busy, "ORDERS", group)
	waiting := must.Get(w.durable(w.login("ann", "waiting"), "ORDERS", group).Consume(func(m jetstream.Msg) { _ = m.Ack() }))(t)
	defer waiting.Stop()
	rocket := w.rocketMQ("ann")
	rocket.request(remoting.Heartbeat, nil, pushHeartbeat("billing"))
	next := rocket.request(remoting.QueryOffset, billingOnOrders, "").Fields["offset"]
	rocket.request(remoting.PullMessage, remoting.Fields{"consumerGroup": "billing", "topic": "orders", "queueOffset": next}, "")

	w.awaitMembers("ann", group, "NATS busy shop", "NATS waiting shop", "RocketMQ 10.0.0.7@shop shop")
	w.awaitMembers("bob", group) // pay lists the same name
	w.awaitMembers("ann", "worker")

	busy.Conn().Close()
	rocket.conn.Close()
	w.awaitMembers("ann", group, "NATS waiting shop")
}

func TestGroupListsItsPushSubscribers(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	if err := w.ann.DeleteConsumer(t.Context(), "ORDERS", "confidential"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"one", "two"} {
		js := must.Get(w.login("ann", name).Conn().JetStream())(t)
		must.Get(js.QueueSubscribe("orders.>", "confidential", func(*nats.Msg) {}, nats.BindStream("ORDERS")))(t)
	}
	w.awaitMembers("ann", "confidential", "NATS one shop", "NATS two shop")
}
