package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/gate"
	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/testkit"
)

// spreadOrders opens a log of four queues whose key is the third token.
func spreadOrders(t testing.TB, b *Broker) (geo.Spread, []*CommitLog) {
	t.Helper()
	s := geo.Spread{Queues: 4, Key: 3}
	var queues []*CommitLog
	for _, id := range s.CommitLogs("ORDERS", "us-east") {
		l, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: id, Topics: []geo.Topic{"orders.>"}, Spread: s})
		if err != nil {
			t.Fatal(err)
		}
		queues = append(queues, l)
	}
	if err := b.gate.Spread("ORDERS", []geo.Topic{"orders.>"}, s); err != nil {
		t.Fatal(err)
	}
	return s, queues
}

// publishKey also sends the subject's last token as a header.
func publishKey(c *nats.Conn, subject string) (stream string, err error) {
	m := nats.NewMsg(subject)
	m.Header.Set("Source", "test")
	m.Header.Set("Customer", subject[strings.LastIndexByte(subject, '.')+1:])
	m.Data = []byte("body")
	answer, err := c.RequestMsg(m, testkit.RequestTimeout)
	if err != nil {
		return "", err
	}
	var ack struct{ Stream string }
	err = json.Unmarshal(answer.Data, &ack)
	return ack.Stream, err
}

// Subject and headers are preserved. A fenced queue rejects messages while the others continue, and the gate blocks all
// queues.
func TestPublishIsRoutedByKey(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	s, queues := spreadOrders(t, b)
	c, _ := plainClient(t, b)
	fenced := queues[1]
	check := func(closed bool) {
		t.Helper()
		for key := range 40 {
			subject := fmt.Sprintf("orders.created.%d", key)
			queue, _ := s.Of(subject)
			stream, err := publishKey(c, subject)
			if closed && queue == fenced.ID().Queue {
				if !errors.Is(err, nats.ErrNoResponders) {
					t.Fatalf("%s was stored in %s although its queue is fenced: %v", subject, stream, err)
				}
				continue
			}
			if err != nil || stream != queues[queue].ID().Stream() {
				t.Fatalf("%s was stored in %s, want queue %d: %v", subject, stream, queue, err)
			}
			l := queues[queue]
			got := readTo(t, l, extentOf(t, l).Last, extentOf(t, l).Last)[0]
			if string(got.Subject) != subject || string(got.Body) != "body" || !strings.Contains(string(got.Header), "Source: test") {
				t.Fatalf("stored is %s", printable(got))
			}
		}
	}
	check(false)
	if _, err := fenced.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	check(true)
	if err := fenced.Unfence(deadline(t), []geo.Topic{"orders.>"}); err != nil {
		t.Fatal(err)
	}
	check(false)
	for range 2 {
		if err := b.Block([]geo.Topic{"orders.>"}); err != nil {
			t.Fatal(err)
		}
		for _, subject := range []string{"orders.x", "orders.x.1", "orders.x.1.2"} {
			if err := publishes(c, subject); !errors.Is(err, nats.ErrNoResponders) {
				t.Fatalf("%s while blocked: %v", subject, err)
			}
		}
		for range 2 {
			if err := b.gate.Spread("ORDERS", []geo.Topic{"orders.>"}, s); err != nil {
				t.Fatal(err)
			}
		}
		check(false)
	}
}

func TestKeylessMessagesReachAllQueues(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	_, queues := spreadOrders(t, b)
	c := connect(t, b)
	for range 200 {
		if err := publishes(c, "orders.created"); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range queues {
		if n := extentOf(t, l).Last; n < 20 || n > 90 {
			t.Errorf("%s has %d of 200", l.ID(), n)
		}
	}
}

// Whatever clients publish, directly or through JetStream, is dropped or reaches its key's queue. Responses that cross
// accounts are mapped like any publish.
func TestClientsCannotBypassKeyRouting(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	s, queues := spreadOrders(t, b)
	c, _ := plainClient(t, b)
	prefix := logdef.QueuesPrefix("ORDERS", s, secret)
	token := strings.Split(prefix, ".")[2]
	observer := connect(t, b)
	received, err := observer.SubscribeSync(">")
	if err = errors.Join(err, observer.Flush()); err != nil {
		t.Fatal(err)
	}
	subject := "orders.created.7"
	own, _ := s.Of(subject)
	if err := publishes(c, subject); err != nil {
		t.Fatal(err)
	}
	// Even a client that knows the subject cannot publish to it.
	for k := range s.Queues {
		if err := publishes(c, fmt.Sprintf("%s%d.%s%s", prefix, k, gate.QueueInfix, subject)); !errors.Is(err, nats.ErrNoResponders) {
			t.Fatalf("a client published into queue %d: %v", k, err)
		}
	}
	js, err := c.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	stream := queues[own].ID().Stream()
	info, err := js.StreamInfo(stream)
	if err != nil {
		t.Fatal(err)
	}
	hidden := strings.TrimSuffix(info.Config.Subjects[0], "orders.>")
	if !strings.HasPrefix(hidden, "GEOMQ.Q.hidden.") {
		t.Fatalf("the info reveals %v", info.Config.Subjects)
	}
	for _, target := range []string{"orders.created.8", "orders.created", hidden + "orders.created.7", "GEOMQ.Q." + strings.Repeat("0", 32) + ".0." + gate.QueueInfix + "orders.x"} {
		for _, question := range []string{"$JS.API.DIRECT.GET." + stream + "." + subject, "$JS.API.STREAM.INFO." + stream} {
			if err := c.PublishRequest(question, target, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.PublishRequest("$JS.API.STREAM.MSG.GET."+stream, target, []byte(`{"seq":1}`)); err != nil {
			t.Fatal(err)
		}
		if _, err := js.AddConsumer(stream, &nats.ConsumerConfig{DeliverSubject: target, AckPolicy: nats.AckNonePolicy}); err != nil {
			t.Logf("a consumer that delivers to %s is refused: %v", target, err)
		}
	}
	// Answered in order, so the ones before have been published.
	if _, err := js.GetMsg(stream, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := js.StreamInfo(stream); err != nil {
		t.Fatal(err)
	}
	for m, err := received.NextMsg(200 * time.Millisecond); err == nil; m, err = received.NextMsg(50 * time.Millisecond) {
		if all, _ := json.Marshal(m.Header); strings.Contains(m.Subject+m.Reply+string(all)+string(m.Data), token) {
			t.Errorf("the token leaked in %s %v %s", m.Subject, m.Header, m.Data)
		}
	}
	stored := 0
	for k, l := range queues {
		end := extentOf(t, l).Last
		if end == 0 {
			continue
		}
		for _, e := range readTo(t, l, 1, end) {
			stored++
			if queue, keyed := s.Of(string(e.Subject)); !strings.HasPrefix(string(e.Subject), "orders.created") || keyed && queue != geo.Queue(k) {
				t.Errorf("%s holds %s", l.ID(), printable(e))
			}
		}
	}
	if stored < 2 {
		t.Errorf("only %d entries are stored: nothing was tested", stored)
	}
}

// The fence, queue assignment and topics survive a restart, even if the log is opened with a different assignment.
func TestQueueStateSurvivesRestart(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	_, queues := spreadOrders(t, b)
	if _, err := queues[2].Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	b.Close()
	cfg.Shut = []geo.Topic{"orders.>"}
	b = openBroker(t, cfg)
	c := connect(t, b)
	if err := publishes(c, "orders.created.1"); !errors.Is(err, nats.ErrNoResponders) {
		t.Fatalf("while blocked: %v", err)
	}
	s, queues := spreadOrders(t, b)
	for k, l := range queues {
		if fenced, err := l.Fenced(deadline(t)); err != nil || fenced != (k == 2) {
			t.Errorf("queue %d is fenced: %v, %v", k, fenced, err)
		}
	}
	other := s
	other.Queues = 5
	if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: queues[0].ID(), Topics: []geo.Topic{"orders.>"}, Spread: other}); err != nil {
		t.Fatal(err)
	}
	if err := b.gate.Spread("ORDERS", []geo.Topic{"orders.>"}, s); err != nil {
		t.Fatal(err)
	}
	if err := publishes(c, "orders.created.1"); err != nil {
		t.Errorf("the queue's ingest subjects changed: %v", err)
	}
}
