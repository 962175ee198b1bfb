package rocketmq

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

func TestConsumers(t *testing.T) {
	t.Parallel()
	deploy(t, lab.Options{Topology: oneRegion}).run(t, map[string]func(*testing.T, *deployment, string){
		"members":   membersShareMessagesAndGroupsDoNot,
		"restart":   groupReportsLagAndResumes,
		"poll":      pullConsumerPollsAndCommits,
		"offsets":   pullConsumerReadsAtOffsets,
		"orderly":   orderlyConsumerKeepsOrderThroughFailures,
		"tags":      tagFilterSelectsMessages,
		"sql":       sqlFilterSelectsMessages,
		"retry":     failedMessageIsRetriedThenDeadLettered,
		"last":      defaultGroupReadsANewTopic,
		"timestamp": groupStartsAtTimestamp,
	})
}

func membersShareMessagesAndGroupsDoNot(t *testing.T, d *deployment, topic string) {
	p, shared, other := d.producer(t), new(inbox), d.consume(t, "other", topic)
	var counts [2]atomic.Int64
	for i := range counts {
		d.push(t, "G", topic, everything, func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
			counts[i].Add(1)
			return shared.accept(ctx, m)
		})
	}
	sent := 0
	testkit.Await(t, timeout, func(context.Context) error {
		sendEach(t, p, topic, numbers(sent, sent+10)...)
		if sent += 10; counts[0].Load() == 0 || counts[1].Load() == 0 {
			return fmt.Errorf("the members received %d and %d messages", counts[0].Load(), counts[1].Load())
		}
		return nil
	})
	shared.expect(t, numbers(0, sent)...)
	other.expect(t, numbers(0, sent)...)
}

func groupReportsLagAndResumes(t *testing.T, d *deployment, topic string) {
	p, in := d.producer(t), new(inbox)
	c := d.push(t, "G", topic, everything, in.accept)
	sendEach(t, p, topic, numbers(0, 10)...)
	in.expect(t, numbers(0, 10)...)
	d.awaitGroup(t, "G--"+topic, 0)
	must.NoError(t, c.Shutdown())

	sendEach(t, p, topic, numbers(10, 17)...)
	d.awaitGroup(t, "G--"+topic, 7)
	d.consume(t, "G", topic).expect(t, numbers(10, 17)...)
	d.awaitGroup(t, "G--"+topic, 0)
}

// Each run continues after the commits of the previous one.
func pullConsumerPollsAndCommits(t *testing.T, d *deployment, topic string) {
	p := d.producer(t)
	for _, bodies := range [][]string{numbers(0, 20), numbers(20, 40)} {
		sendEach(t, p, topic, bodies...)
		c, err := rmq.NewPullConsumer(d.consumerOptions("G")...)
		must.NoError(t, err)
		must.NoError(t, c.Subscribe(topic, everything))
		start(t, c)
		in := new(inbox)
		for len(in.all()) < len(bodies) {
			batch, err := c.Poll(t.Context(), timeout)
			must.NoError(t, err)
			for _, m := range batch.GetMsgList() {
				in.accept(t.Context(), m)
			}
			c.ACK(t.Context(), batch, consumer.ConsumeSuccess)
		}
		in.expect(t, bodies...)
		must.NoError(t, c.PersistOffset(t.Context(), topic))
		must.NoError(t, c.Shutdown())
	}
}

func pullConsumerReadsAtOffsets(t *testing.T, d *deployment, topic string) {
	p := d.producer(t, producer.WithQueueSelector(producer.NewHashQueueSelector()))
	var results []*primitive.SendResult
	for _, body := range numbers(0, 5) {
		results = append(results, send(t, p, message(topic, body).WithShardingKey("key")))
	}
	c, err := rmq.NewPullConsumer(d.consumerOptions("G")...)
	must.NoError(t, err)
	must.NoError(t, c.Subscribe(topic, everything))
	start(t, c)
	pulled, err := c.PullFrom(t.Context(), results[3].MessageQueue, results[3].QueueOffset, 1)
	must.NoError(t, err)
	if got := pulled.GetMessageExts(); len(got) != 1 || string(got[0].Body) != "3" || got[0].QueueOffset != results[3].QueueOffset {
		t.Errorf("offset %d has %v, want message 3", results[3].QueueOffset, got)
	}
}

func orderlyConsumerKeepsOrderThroughFailures(t *testing.T, d *deployment, topic string) {
	p, in := d.producer(t, producer.WithQueueSelector(producer.NewHashQueueSelector())), new(inbox)
	for i, body := range numbers(0, 400) {
		send(t, p, message(topic, body).WithShardingKey(fmt.Sprint("key", i%7)))
	}
	var failures atomic.Int64
	for range 2 {
		d.push(t, "G", topic, everything, func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
			if string(m.Body) == "100" && failures.Add(1) <= 2 {
				return consumer.SuspendCurrentQueueAMoment
			}
			return in.accept(ctx, m)
		}, consumer.WithConsumerOrder(true), consumer.WithSuspendCurrentQueueTimeMillis(100*time.Millisecond))
	}
	checkOrder(t, in.expect(t, numbers(0, 400)...), func(string) string { return "us-east" })
	if !d.awaitGroup(t, "G--"+topic, 0).Ordered {
		t.Error("the group is not ordered")
	}
}

// checkFilter sends messages 0 to 8, with the tags a, b and c in turn and their number in the property n.
func checkFilter(t *testing.T, d *deployment, topic string, filter consumer.MessageSelector, want ...string) {
	p, in := d.producer(t), new(inbox)
	for i, body := range numbers(0, 9) {
		m := message(topic, body).WithTag(string("abc"[i%3]))
		m.WithProperty("n", body)
		send(t, p, m)
	}
	d.push(t, "G", topic, filter, in.accept)
	in.expect(t, want...)
	d.awaitGroup(t, "G--"+topic, 0)
	in.expect(t, want...)
}

func tagFilterSelectsMessages(t *testing.T, d *deployment, topic string) {
	checkFilter(t, d, topic, consumer.MessageSelector{Type: consumer.TAG, Expression: "a || c"}, "0", "2", "3", "5", "6", "8")
}

func sqlFilterSelectsMessages(t *testing.T, d *deployment, topic string) {
	checkFilter(t, d, topic, consumer.MessageSelector{Type: consumer.SQL92, Expression: "n BETWEEN 2 AND 7 AND TAGS IN ('a', 'b')"}, "3", "4", "6", "7")
}

func failedMessageIsRetriedThenDeadLettered(t *testing.T, d *deployment, topic string) {
	in, sent := new(inbox), send(t, d.producer(t), message(topic, "poison").WithTag("paid"))
	d.push(t, "failing", topic, everything, func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
		in.accept(ctx, m)
		if retry, _ := primitive.GetConcurrentlyCtx(ctx); m.ReconsumeTimes > 0 {
			retry.DelayLevelWhenNextConsume = 1
		}
		return consumer.ConsumeRetryLater
	}, consumer.WithMaxReconsumeTimes(2))

	all := in.expect(t, "poison", "poison", "poison")
	for i, delay := range []time.Duration{10 * time.Second, time.Second} { // the default level 3, then level 1
		retry := all[i+1]
		if gap := retry.at.Sub(all[i].at); gap < delay || int(retry.ReconsumeTimes) != i+1 || retry.Topic != topic {
			t.Errorf("retry %d came after %s, want %s: %v", i+1, gap, delay, retry)
		}
	}
	if dead := d.consume(t, "operator", "%DLQ%failing").expect(t, "poison")[0]; dead.MsgId != sent.MsgID || dead.GetTags() != "paid" {
		t.Errorf("the dead letter of message %s is %v", sent.MsgID, dead)
	}
	d.awaitGroup(t, "failing--"+topic, 0)
}

func defaultGroupReadsANewTopic(t *testing.T, d *deployment, topic string) {
	p := d.producer(t)
	sendEach(t, p, topic, numbers(0, 8)...)
	in := d.consume(t, "G", topic, consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset))
	d.awaitGroup(t, "G--"+topic, 0)
	sendEach(t, p, topic, numbers(8, 16)...)
	in.expect(t, numbers(0, 16)...)
}

func groupStartsAtTimestamp(t *testing.T, d *deployment, topic string) {
	p := d.producer(t)
	sendEach(t, p, topic, numbers(0, 8)...)
	from := time.Now().Truncate(time.Second).Add(time.Second) // the option has a resolution of one second
	time.Sleep(time.Until(from))
	sendEach(t, p, topic, numbers(8, 16)...)
	d.consume(t, "G", topic, consumer.WithConsumeFromWhere(consumer.ConsumeFromTimestamp), consumer.WithConsumeTimestamp(from.UTC().Format("20060102150405"))).
		expect(t, numbers(8, 16)...)
}

func TestBroadcastConsumersEachReceiveEverything(t *testing.T) {
	if isolate(t) { // see TestMain
		return
	}
	d := deploy(t, lab.Options{Topology: oneRegion})
	p, broadcast := d.producer(t), consumer.WithConsumerModel(consumer.BroadCasting)
	sendEach(t, p, "prices", numbers(0, 10)...)
	members := []*inbox{d.consume(t, "G", "prices", broadcast), d.consume(t, "G", "prices", broadcast)}
	last := send(t, p, message("prices", "10"))
	for _, in := range members {
		if !slices.ContainsFunc(in.expect(t, numbers(0, 11)...), func(m delivery) bool { return string(m.Body) == "10" && m.QueueOffset == last.QueueOffset }) {
			t.Errorf("the last message did not arrive with its offset %d", last.QueueOffset)
		}
	}
}
