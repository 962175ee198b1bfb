package node_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
)

// pushConsumer consumes a queue of the topic orders in the group billing, with the requests of a Java push consumer.
type pushConsumer struct {
	*remotingClient
	queue           int
	next, committed int64
}

// pushedMessage is a message that a pushConsumer has received.
type pushedMessage struct {
	body             string
	number, location int64
	retries          int
}

// startPushConsumer starts a consumer. from is FIRST or LAST.
func (c *remotingClient) startPushConsumer(from string, orderly bool) *pushConsumer {
	c.t.Helper()
	heartbeat := `{"clientID":"client","consumerDataSet":[{"groupName":"billing","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",` +
		`"consumeFromWhere":"CONSUME_FROM_` + from + `_OFFSET","subscriptionDataSet":[{"topic":"orders","subString":"*"}]}]}`
	c.call(remoting.Heartbeat, nil, heartbeat, remoting.Success)
	if orderly {
		c.call(remoting.LockQueues, nil, `{"consumerGroup":"billing","mqSet":[]}`, remoting.Success)
	}
	var start *remoting.Command
	testkit.Await(c.t, startTimeout, func(context.Context) error { // a node that has restarted may not serve its groups yet
		start = c.call(remoting.QueryOffset, remoting.Fields{"consumerGroup": "billing", "topic": "orders"}, "", remoting.Success, remoting.NoOffset, remoting.SystemError)
		if start.Code == remoting.SystemError {
			return errors.New(start.Remark)
		}
		return nil
	})
	if start.Code == remoting.NoOffset {
		start = c.call(remoting.MaxOffset, remoting.Fields{"topic": "orders"}, "", remoting.Success)
	}
	offset := start.Fields.Int("offset")
	return &pushConsumer{remotingClient: c, next: offset, committed: offset}
}

// pull commits p.committed, and returns up to limit messages.
func (p *pushConsumer) pull(limit int) (messages []pushedMessage) {
	p.t.Helper()
	response := p.call(remoting.PullMessage, remoting.Fields{
		"consumerGroup": "billing", "topic": "orders", "queueId": fmt.Sprint(p.queue), "sysFlag": "1",
		"queueOffset": fmt.Sprint(p.next), "commitOffset": fmt.Sprint(p.committed), "maxMsgNums": fmt.Sprint(limit),
	}, "", remoting.Success, remoting.NoNewMessage)
	p.next = response.Fields.Int("nextBeginOffset")
	for b := response.Body; len(b) > 0; b = b[binary.BigEndian.Uint32(b):] {
		messages = append(messages, pushedMessage{
			body:     string(b[88:][:binary.BigEndian.Uint32(b[84:])]),
			number:   int64(binary.BigEndian.Uint64(b[20:])),
			location: int64(binary.BigEndian.Uint64(b[28:])),
			retries:  int(binary.BigEndian.Uint32(b[72:])),
		})
	}
	return messages
}

// receive pulls until it has n messages.
func (p *pushConsumer) receive(n int) (messages []pushedMessage) {
	p.t.Helper()
	testkit.Await(p.t, startTimeout, func(context.Context) error {
		messages = append(messages, p.pull(n-len(messages))...)
		if len(messages) < n {
			return fmt.Errorf("received %d of %d messages", len(messages), n)
		}
		return nil
	})
	return messages
}

func (p *pushConsumer) sendBack(m pushedMessage, want int) {
	p.t.Helper()
	fields := remoting.Fields{"group": "billing", "offset": fmt.Sprint(m.location), "delayLevel": "1", "maxReconsumeTimes": "2"}
	p.call(remoting.SendBack, fields, "", want)
	p.committed = p.next
}

func TestRocketMQDefaultConsumerStartsAtTheBeginningOfANewTopic(t *testing.T) {
	t.Parallel()
	c := newDeployment(t, withRocketMQ, "us-east").remoting("us-east")
	c.send("before", "")
	pullGroup := remoting.Fields{"consumerGroup": "audit", "topic": "orders"}
	if got := c.call(remoting.QueryOffset, pullGroup, "", remoting.Success).Fields["offset"]; got != "1" {
		t.Errorf("a pull consumer starts at offset %s", got)
	}
	consumer := c.startPushConsumer("LAST", false)
	c.send("after", "")
	if got := consumer.receive(1)[0].body; got != "before" {
		t.Errorf("the first message is %q", got)
	}
}

func TestRocketMQDefaultConsumerStartsAtTheEndOfAnOldTopic(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	const expired = 20
	for range expired {
		c.send("expired", "")
	}
	c.send("before", "")
	wantOutcome(t, expired)(w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: expired + 1}, ignoreSteps))
	c.call(remoting.QueryOffset, remoting.Fields{"consumerGroup": "audit", "topic": "orders"}, "", remoting.NoOffset)
	consumer := c.startPushConsumer("LAST", false)
	c.send("after", "")
	if got := consumer.receive(1)[0].body; got != "after" {
		t.Errorf("the first message is %q", got)
	}
}

func TestRocketMQRestartOfANodeIsNoRetry(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	c.send("1", "")
	c.startPushConsumer("FIRST", false).receive(1)
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")

	consumer := w.remoting("us-east").startPushConsumer("FIRST", false)
	for failures := range 3 {
		m := consumer.receive(1)[0]
		if m.retries != failures {
			t.Fatalf("after %d failures, the reconsume count is %d", failures, m.retries)
		}
		consumer.sendBack(m, remoting.Success)
	}
	w.awaitDeadLetters("billing--orders", 1)
}

func TestRocketMQRetriesSurviveARestartAndAHandover(t *testing.T) {
	t.Parallel()
	w := newRocketMQRegions(t)
	c := w.remoting("us-east")
	c.send("1", "")
	fail := func(c *remotingClient, failures int) {
		t.Helper()
		consumer := c.startPushConsumer("FIRST", false)
		m := consumer.receive(1)[0]
		if m.retries != failures {
			t.Fatalf("after %d failures, the reconsume count is %d", failures, m.retries)
		}
		consumer.call(remoting.SendBack, remoting.Fields{"group": "billing", "offset": fmt.Sprint(m.location), "delayLevel": "1"}, "", remoting.Success)
		consumer.conn.Close()
	}
	fail(c, 0)
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitState("us-east", states.Up, "us-east")
	fail(w.remoting("us-east"), 1)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		log, err := w.nodes["eu-west"].Broker().Lookup(ctx, geo.ControlLog("us-east"))
		if err != nil {
			return err
		}
		extent, err := log.Extent(ctx)
		if err != nil {
			return err
		}
		for offset := extent.First; offset <= extent.Last; offset++ {
			e, err := log.Entry(ctx, offset)
			if err == nil && bytes.Contains(e.Body, []byte(`billing--orders":{"1":2}`)) {
				return nil
			}
		}
		return errors.New("eu-west has not replicated the second failure")
	})
	w.drainUSEast()
	fail(w.remoting("eu-west"), 2)
}

func TestRocketMQAddedConsumerSharesTheBacklog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withRocketMQ, "us-east")
	c := w.remoting("us-east")
	for i := range 250 {
		c.send(fmt.Sprint(i), "")
	}
	slow := c.startPushConsumer("FIRST", false)
	prefetched := len(slow.receive(32))
	for range 10 {
		prefetched += len(slow.pull(32))
	}
	if prefetched > 150 {
		t.Fatalf("a consumer that has finished nothing holds %d of 250 messages", prefetched)
	}
	added := w.remoting("us-east").startPushConsumer("FIRST", false)
	for range 4 {
		added.receive(25)
		added.committed = added.next
	}
}

// The first consumer always has messages of both queues in progress, as it does while there is a backlog.
func TestRocketMQAddedOrderlyConsumerTakesOverAQueue(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		c.Logs[0].Queues = 2
	}, "us-east")
	c := w.remoting("us-east")
	c.call(remoting.SendMessageV2, remoting.Fields{"b": "orders", "e": "1"}, "in the other queue", remoting.Success)
	var sent, processed []string
	send := func() {
		sent = append(sent, fmt.Sprint(len(sent)))
		c.send(sent[len(sent)-1], "")
	}
	for range 10 {
		send()
	}
	first := c.startPushConsumer("FIRST", true)
	otherQueue := *first
	otherQueue.queue = 1
	otherQueue.receive(1)
	inProgress := first.receive(5)
	added := w.remoting("us-east").startPushConsumer("FIRST", true)
	testkit.Await(t, startTimeout, func(context.Context) error {
		if taken := added.pull(1); len(taken) > 0 {
			processed = append(processed, taken[0].body)
			return nil
		}
		send()
		otherQueue.pull(1)
		if len(inProgress) > 0 {
			processed = append(processed, inProgress[0].body)
			first.committed = inProgress[0].number + 1
			inProgress = inProgress[1:]
		}
		inProgress = append(inProgress, first.pull(5-len(inProgress))...)
		return errors.New("the added consumer has received nothing")
	})
	if len(inProgress) > 0 || !slices.Equal(processed, sent[:len(processed)]) {
		t.Errorf("the consumers processed %q, and the first still has %v", processed, inProgress)
	}
}
