//go:build slow

package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
)

// awaitDefinition waits until a broker has read the definition of a group that another broker created. Until then, it
// answers with an error that clients retry.
func (w *deployment) awaitDefinition(broker geo.Region, group string) {
	w.t.Helper()
	js := w.client(broker)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		_, err := js.Consumer(ctx, "ORDERS", group)
		return err
	})
}

// Routes name one listener per region, but clients with an older route may still use another.
func TestSlowRocketMQKeepsOrderAcrossListeners(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withRocketMQ)
	first, second := w.remoting(brokers[0]), w.remoting(brokers[1])
	first.send("1", "")
	one, two := first.consume("ledger", true), second.consume("ledger", true)
	one.receive("1")
	w.awaitDefinition(brokers[1], "ledger--orders")
	// The first listener's pull request expires meanwhile, so the second one receives the later messages.
	for began, sent := time.Now(), false; time.Since(began) < 9*time.Second; <-time.After(50 * time.Millisecond) {
		if !sent && time.Since(began) > 7*time.Second {
			first.send("2", "")
			first.send("3", "")
			sent = true
		}
		if got, _ := two.pull(10); len(got) > 0 {
			t.Fatalf("I13: the second listener delivered %q while the first had an earlier message", got)
		}
	}
	one.commit()
	two.receive("2", "3")
}

// After its route has changed, a client sends its commits to the new listener, and its heartbeat up to 30 s later.
func TestSlowRocketMQConsumerMovesToAnotherListenerWithItsMessages(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withRocketMQ)
	first := w.remoting(brokers[0])
	first.send("1", "")
	first.send("2", "")
	consumer := first.startPushConsumer("FIRST", true)
	received := consumer.receive(2)

	w.awaitDefinition(brokers[1], "billing--orders")
	consumer.remotingClient = w.remoting(brokers[1])
	consumer.committed = received[1].number
	first.send("3", "")
	if got := consumer.receive(1)[0].body; got != "3" {
		t.Fatalf("after the move, the consumer has received %q", got)
	}
	consumer.sendBack(received[1], remoting.Success)
	if got := consumer.receive(1)[0].body; got != "2" {
		t.Errorf("the consumer has received %q instead of the message that it sent back", got)
	}
}

// After a route refresh, a handler can fail before the client's next pull has moved its lane.
func TestSlowRocketMQMessageIsSentBackToAnotherListener(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withRocketMQ)
	first := w.remoting(brokers[0])
	first.send("1", "")
	consumer := first.startPushConsumer("FIRST", false)
	received := consumer.receive(1)[0]

	w.awaitDefinition(brokers[1], "billing--orders")
	consumer.remotingClient = w.remoting(brokers[1])
	consumer.sendBack(received, remoting.Success)
	if got := consumer.receive(1)[0]; got.body != "1" {
		t.Errorf("the consumer has received %+v instead of the message that it sent back", got)
	}
	consumer.sendBack(pushedMessage{location: received.location + 1}, remoting.SystemError)
}

// Links do not replicate the compaction of a control log, so a replica would keep every commit for 30 days.
func TestSlowRocketMQCommitsAreLimitedAndPruned(t *testing.T) {
	t.Parallel()
	const groups, rounds = 1000, 6
	w := newDeployment(t, withRocketMQ, "us-east", "eu-west")
	east, west := w.remoting("us-east"), w.remoting("eu-west")
	last := fmt.Sprint("job", groups-1)
	for offset := int64(1); offset <= rounds; offset++ {
		for i := range groups {
			(&remotingQueue{remotingClient: east, group: fmt.Sprint("job", i), next: offset}).commit()
		}
		(&remotingQueue{remotingClient: west, group: last, broker: "us-east"}).awaitCommit(offset)
	}
	extra := &remotingQueue{remotingClient: east, group: "extra"}
	if got := extra.call(remoting.QueryOffset, extra.fields(), "", remoting.SystemError).Remark; !strings.Contains(got, "deleteSubGroup") {
		t.Errorf("a group beyond the limit was refused with %q", got)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		records, err := w.nodes["eu-west"].Held(ctx, geo.ControlLog("us-east"))
		if err == nil && len(records) > 3*groups {
			err = fmt.Errorf("the replica has %d records", len(records))
		}
		return err
	})

	w.stop("us-east")
	w.stop("eu-west")
	w.up("eu-west")
	(&remotingQueue{remotingClient: w.remoting("eu-west"), group: last, broker: "us-east"}).awaitCommit(rounds)
}
