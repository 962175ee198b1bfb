package rocketmq

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

func TestProducers(t *testing.T) {
	t.Parallel()
	deploy(t, lab.Options{Topology: oneRegion}).run(t, map[string]func(*testing.T, *deployment, string){
		"sync":         sendKeepsTagKeysAndProperties,
		"async":        asyncSendsAreAcknowledged,
		"oneway":       oneWaySendsAreStored,
		"batch":        batchIsStoredAsSeparateMessages,
		"resend":       messageSentTwiceIsDeliveredTwice,
		"selector":     selectorChoosesTheQueue,
		"compressed":   compressedBodyIsReadableByBothProtocols,
		"delay":        delayedMessagesAreNotEarly,
		"transactions": onlyCommittedTransactionsAreDelivered,
		"request":      requestReceivesReply,
		"orders":       natsReceivesRocketMQMessage,
		"fromnats":     rocketMQReceivesNATSMessage,
	})
}

func sendKeepsTagKeysAndProperties(t *testing.T, d *deployment, topic string) {
	properties := map[string]string{"color": "red", "名字": "值", "two lines": "a\r\nb", "Nats-Expected-Stream": "other"}
	m := message(topic, "body").WithTag("paid in.full").WithKeys([]string{"k1", "k2"})
	for name, value := range properties {
		m.WithProperty(name, value)
	}
	result := send(t, d.producer(t), m)
	got := d.consume(t, "G", topic).expect(t, "body")[0]
	if got.Topic != topic || got.GetTags() != m.GetTags() || got.GetKeys() != m.GetKeys() || got.MsgId != result.MsgID {
		t.Errorf("received %v, sent %v with ID %s", got, m, result.MsgID)
	}
	for name, want := range properties {
		if value := got.GetProperty(name); value != want {
			t.Errorf("property %q is %q, want %q", name, value, want)
		}
	}
}

func asyncSendsAreAcknowledged(t *testing.T, d *deployment, topic string) {
	p, bodies := d.producer(t), numbers(0, 50)
	results := make(chan error, len(bodies))
	for _, body := range bodies {
		must.NoError(t, p.SendAsync(t.Context(), func(_ context.Context, _ *primitive.SendResult, err error) { results <- err }, message(topic, body)))
	}
	for range bodies {
		must.NoError(t, <-results)
	}
	d.consume(t, "G", topic).expect(t, bodies...)
}

func oneWaySendsAreStored(t *testing.T, d *deployment, topic string) {
	p, bodies := d.producer(t), numbers(0, 20)
	for _, body := range bodies {
		must.NoError(t, p.SendOneWay(t.Context(), message(topic, body)))
	}
	d.consume(t, "G", topic).expect(t, bodies...)
}

func batchIsStoredAsSeparateMessages(t *testing.T, d *deployment, topic string) {
	var batch []*primitive.Message
	for _, body := range numbers(0, 20) {
		batch = append(batch, message(topic, body).WithTag("tag"+body))
	}
	send(t, d.producer(t), batch...)
	for _, m := range d.consume(t, "G", topic).expect(t, numbers(0, 20)...) {
		if m.GetTags() != "tag"+string(m.Body) {
			t.Errorf("message %s has the tag %q", m.Body, m.GetTags())
		}
	}
}

// The client keeps the ID of a message that is sent again, and RocketMQ does not deduplicate.
func messageSentTwiceIsDeliveredTwice(t *testing.T, d *deployment, topic string) {
	p, m := d.producer(t, producer.WithQueueSelector(producer.NewHashQueueSelector())), message(topic, "same").WithShardingKey("key")
	send(t, p, m)
	send(t, p, m)
	d.consume(t, "G", topic).expect(t, "same", "same")
}

func selectorChoosesTheQueue(t *testing.T, d *deployment, topic string) {
	p := d.producer(t, producer.WithQueueSelector(producer.NewManualQueueSelector()))
	for queue, body := range numbers(0, queues) {
		m := message(topic, body)
		m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: "us-east", QueueId: queue}
		if got := send(t, p, m).MessageQueue.QueueId; got != queue {
			t.Errorf("a message for queue %d was stored in queue %d", queue, got)
		}
	}
	// A concurrent consumer may receive a message through any of its queues.
	for _, m := range d.consume(t, "G", topic, consumer.WithConsumerOrder(true)).expect(t, numbers(0, queues)...) {
		if fmt.Sprint(m.Queue.QueueId) != string(m.Body) {
			t.Errorf("a message for queue %s came from queue %d", m.Body, m.Queue.QueueId)
		}
	}
}

// next returns the first message with the subject, as a NATS client receives it.
func (d *deployment) next(t *testing.T, log, subject string) jetstream.Msg {
	t.Helper()
	c, err := d.jetStream(t).OrderedConsumer(t.Context(), log, jetstream.OrderedConsumerConfig{FilterSubjects: []string{subject}})
	must.NoError(t, err)
	m, err := c.Next(jetstream.FetchMaxWait(timeout))
	must.NoError(t, err)
	return m
}

func compressedBodyIsReadableByBothProtocols(t *testing.T, d *deployment, topic string) {
	body := strings.Repeat("the client compresses bodies of 4 KiB or more; ", 2000)
	sendEach(t, d.producer(t), topic, body)
	d.consume(t, "G", topic).expect(t, body)
	if got := d.next(t, "RMQ", "rmq."+topic+".>").Data(); string(got) != body {
		t.Errorf("NATS received %d bytes, want the %d uncompressed bytes", len(got), len(body))
	}
}

func delayedMessagesAreNotEarly(t *testing.T, d *deployment, topic string) {
	p, in, now := d.producer(t), d.consume(t, "G", topic), time.Now().Truncate(time.Millisecond)
	due := map[string]time.Time{"level": now.Add(5 * time.Second), "timer": now.Add(4 * time.Second)}
	send(t, p, message(topic, "level").WithDelayTimeLevel(2))
	send(t, p, message(topic, "timer").WithDelayTimestamp(due["timer"]))
	for _, m := range in.expect(t, "level", "timer") {
		if early := due[string(m.Body)].Sub(m.at); early > 0 {
			t.Errorf("I10: message %q arrived %s early", m.Body, early)
		}
	}
}

// scriptedTransactions takes the outcome of a transaction from the message's body. It records the check-backs.
type scriptedTransactions struct{ checked inbox }

func (*scriptedTransactions) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	switch string(m.Body) {
	case "commit":
		return primitive.CommitMessageState
	case "rollback":
		return primitive.RollbackMessageState
	}
	return primitive.UnkonwnState
}

func (s *scriptedTransactions) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	s.checked.accept(context.Background(), m)
	if strings.HasSuffix(string(m.Body), "commit") {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
}

func onlyCommittedTransactionsAreDelivered(t *testing.T, d *deployment, topic string) {
	transactions, in := new(scriptedTransactions), d.consume(t, "G", topic)
	p, err := rmq.NewTransactionProducer(transactions, d.producerOptions(producer.WithGroupName("payments"))...)
	must.NoError(t, err)
	start(t, p)
	for _, body := range []string{"rollback", "commit", "late rollback", "late commit"} {
		_, err := p.SendMessageInTransaction(t.Context(), message(topic, body))
		must.NoError(t, err)
	}
	transactions.checked.expect(t, "late rollback", "late commit")
	in.expect(t, "commit", "late commit")
	d.awaitGroup(t, "G--"+topic, 0)
	in.expect(t, "commit", "late commit")
}

func requestReceivesReply(t *testing.T, d *deployment, topic string) {
	replier := d.producer(t)
	d.push(t, "G", topic, everything, func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
		reply, err := consumer.CreateReplyMessage(m, nil) // this client ignores the body argument
		if err == nil {
			reply.Body = append([]byte("re: "), m.Body...)
			_, err = trySend(ctx, replier, reply)
		}
		if err != nil && t.Context().Err() == nil {
			t.Errorf("reply: %v", err)
		}
		return consumer.ConsumeSuccess
	})
	reply, err := d.producer(t).Request(t.Context(), 15*time.Second, message(topic, "ping"))
	must.NoError(t, err)
	if string(reply.Body) != "re: ping" {
		t.Errorf("the reply is %q", reply.Body)
	}
}

// The log ORDERS stores orders.>, so the subject has no prefix.
func natsReceivesRocketMQMessage(t *testing.T, d *deployment, topic string) {
	m := message(topic, "body").WithTag("paid")
	m.WithProperty("color", "red")
	send(t, d.producer(t), m)
	if got := d.next(t, lab.Log, "orders.paid.*"); string(got.Data()) != "body" || got.Headers().Get("color") != "red" {
		t.Errorf("received %q with the headers %v", got.Data(), got.Headers())
	}
}

func rocketMQReceivesNATSMessage(t *testing.T, d *deployment, topic string) {
	_, err := d.jetStream(t).PublishMsg(t.Context(), &nats.Msg{Subject: "rmq." + topic + ".paid.42", Data: []byte("body"), Header: nats.Header{"color": {"red"}}})
	must.NoError(t, err)
	if got := d.consume(t, "G", topic).expect(t, "body")[0]; got.GetTags() != "paid" || got.GetProperty("color") != "red" {
		t.Errorf("received %v", got)
	}
}
