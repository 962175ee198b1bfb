package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/log/gate"
	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"
)

var byCustomer = geo.Spread{Queues: 4, Header: "Customer"}

// openByCustomer opens a log of four queues whose key is a header.
func openByCustomer(t testing.TB, b *Broker) []*CommitLog {
	t.Helper()
	var queues []*CommitLog
	for _, id := range byCustomer.CommitLogs("ORDERS", "us-east") {
		l, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: id, Topics: []geo.Topic{"orders.>", "paid.*"}, Spread: byCustomer})
		if err != nil {
			t.Fatal(err)
		}
		queues = append(queues, l)
	}
	admitByCustomer(t, b)
	return queues
}

func admitByCustomer(t testing.TB, b *Broker) {
	t.Helper()
	if err := b.gate.Spread("ORDERS", []geo.Topic{"orders.>", "paid.*"}, byCustomer); err != nil {
		t.Fatal(err)
	}
}

// stored is JetStream's response to a publish.
type stored struct {
	Stream    string
	Seq       geo.Offset
	Duplicate bool
	Error     *struct {
		Code int `json:"err_code"`
	}
}

func publishWith(c *nats.Conn, subject string, header ...string) (answer stored, err error) {
	m := nats.NewMsg(subject)
	for i := 0; i < len(header); i += 2 {
		m.Header.Add(header[i], header[i+1])
	}
	got, err := c.RequestMsg(m, testkit.RequestTimeout)
	if err == nil {
		err = json.Unmarshal(got.Data, &answer)
	}
	return answer, err
}

func customer(n int) (name string, queue geo.Queue) {
	name = fmt.Sprintf("c-%d", n)
	return name, byCustomer.OfKey([]byte(name))
}

// A message reaches its key's queue unchanged, and every kind of JetStream response reaches the producer.
func TestRoutingByHeader(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	queues := openByCustomer(t, b)
	c, _ := plainClient(t, b)
	for n := range 20 {
		name, queue := customer(n)
		for _, subject := range []string{"orders.created.1", "orders.x", "paid.7"} {
			if got, err := publishWith(c, subject, "Customer", name); err != nil || got.Stream != queues[queue].ID().Stream() {
				t.Fatalf("%s of %s went to %+v, not to queue %d: %v", subject, name, got, queue, err)
			}
		}
	}

	name, queue := customer(1)
	l := queues[queue]
	raw, err := wire.Dial(deadline(t), wire.Config{URL: b.URL()})
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	header := "NATS/1.0\r\nz: 1\r\ncustomer: other\r\nCustomer:  " + name + " \r\nz:2\r\nCustomer: other\r\n\r\n"
	if _, err := raw.Request(deadline(t), "orders.a.b", []byte(header), []byte("body")); err != nil {
		t.Fatal(err)
	}
	end := extentOf(t, l).Last
	if e := readTo(t, l, end, end)[0]; string(e.Subject) != "orders.a.b" || string(e.Header) != header || string(e.Body) != "body" {
		t.Errorf("stored is %s", printable(e))
	}

	for _, duplicate := range []bool{false, true} {
		if got, err := publishWith(c, "orders.x", "Customer", name, entry.MessageID, "one"); err != nil || got.Duplicate != duplicate || got.Seq != end+1 {
			t.Errorf("a repeated id gives %+v, %v", got, err)
		}
	}
	if got, err := publishWith(c, "orders.x", "Customer", name, "Nats-Expected-Last-Sequence", "1"); err != nil || got.Error == nil || got.Error.Code != 10071 {
		t.Errorf("a wrong expectation gives %+v, %v", got, err)
	}
	if err := c.PublishMsg(&nats.Msg{Subject: "orders.x", Header: nats.Header{"Customer": {name}}}); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return extentOf(t, l).Last == end+2 })
}

// They skip closed queues, and retries are deduplicated.
func TestMessagesWithoutKeyHeaderUseRoundRobin(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	queues := openByCustomer(t, b)
	c := connect(t, b)
	destinations := func(header ...string) map[string]int {
		t.Helper()
		streams := map[string]int{}
		for range 40 {
			got, err := publishWith(c, "orders.x", header...)
			if err != nil {
				t.Fatal(err)
			}
			streams[got.Stream]++
		}
		return streams
	}
	if streams := destinations(); len(streams) != 4 {
		t.Errorf("messages were routed to %v", streams)
	}
	if streams := destinations("Customer", ""); len(streams) != 4 {
		t.Errorf("with an empty header messages were routed to %v", streams)
	}
	if _, err := queues[2].Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if streams := destinations(); len(streams) != 3 {
		t.Errorf("while a queue is fenced messages were routed to %v", streams)
	}
	if err := b.gate.Spread("ORDERS", []geo.Topic{"orders.>", "paid.*"}, byCustomer, 0, 1); err != nil {
		t.Fatal(err)
	}
	if streams := destinations(); len(streams) != 1 {
		t.Errorf("with two more queues unavailable, messages were routed to %v", streams)
	}
	for n := range 20 {
		id := fmt.Sprintf("id-%d", n)
		_, first := publishWith(c, "orders.x", entry.MessageID, id)
		if again, err := publishWith(c, "orders.x", entry.MessageID, id); errors.Join(first, err) != nil || !again.Duplicate {
			t.Errorf("a retry of %s was stored twice: %+v, %v, %v", id, again, first, err)
		}
	}
}

// The same applies to a blocked log, and clients cannot bypass the gate.
func TestRouterRejectsClosedQueueImmediately(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	queues := openByCustomer(t, b)
	c, errs := plainClient(t, b)
	for _, subject := range []string{">", "*.*.*.*.>"} {
		observer := connect(t, b)
		if _, err := observer.SubscribeSync(subject); errors.Join(err, observer.Flush()) != nil {
			t.Fatal(err)
		}
	}
	name, queue := customer(1)
	closed := func(what, subject string) {
		t.Helper()
		if got, err := publishWith(c, subject, "Customer", name); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("%s: got %+v, %v", what, got, err)
		}
	}
	if _, err := queues[queue].Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	closed("a fenced queue", "orders.x")
	if err := queues[queue].Unfence(deadline(t), []geo.Topic{"orders.>", "paid.*"}); err != nil {
		t.Fatal(err)
	}
	if _, err := publishWith(c, "orders.x", "Customer", name); err != nil {
		t.Error("an open queue:", err)
	}
	closed("past the gate", gate.QueueSubject+access.Token(secret, fmt.Sprintf("ORDERS over %s at %s", byCustomer, b.cfg.Name))+".orders.x")
	inner := logdef.QueuesPrefix("ORDERS", byCustomer, secret) + queue.Label() + "." + gate.QueueInfix + "orders.x"
	if err := c.Publish(inner, nil); err != nil {
		t.Fatal(err)
	}
	refused(t, "publishing to a queue", errs)
	js, err := c.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := js.StreamInfo(queues[0].ID().Stream()); err != nil || !strings.HasPrefix(info.Config.Subjects[0], gate.RoutedSubject+"hidden.") {
		t.Errorf("clients see %v, %v", info, err)
	}
	if err := b.Block([]geo.Topic{"orders.>", "paid.*"}); err != nil {
		t.Fatal(err)
	}
	closed("a shut log", "orders.x")
	closed("a shut log", "paid.1")
	admitByCustomer(t, b)
	if _, err := publishWith(c, "paid.1", "Customer", name); err != nil {
		t.Error("admitted again:", err)
	}
}

// Router connections are dropped while producers publish asynchronously. Every acknowledged message is stored, in each
// producer's order per queue.
func TestRouterKeepsOrderAcrossDisconnects(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	queues := openByCustomer(t, b)
	producers := make([]*asyncProducer, 3)
	var writing sync.WaitGroup
	stop := make(chan struct{})
	for i := range producers {
		producers[i] = newAsyncProducer(t, b, i)
		writing.Go(func() { producers[i].write(stop) })
	}
	for round := range 8 {
		for _, p := range producers {
			acked := p.count()
			await(t, func() bool { return p.count() > acked+100 })
		}
		dropRouter(t, b, round%4 != 3)
	}
	for _, p := range producers {
		acked := p.count()
		await(t, func() bool { return p.count() > acked+100 })
	}
	close(stop)
	writing.Wait()
	acked := make([]map[int]string, len(producers)) // snapshot now: later acks may be for entries after those read below
	for i, p := range producers {
		acked[i] = p.answers()
	}

	there := map[string]string{}
	for _, l := range queues {
		last := map[string]int{}
		for _, e := range readTo(t, l, 1, extentOf(t, l).Last) {
			who, number, _ := strings.Cut(string(e.Body), " ")
			n, err := strconv.Atoi(number)
			if err != nil || n <= last[who] {
				t.Fatalf("%s has %s after %d", l.ID(), e.Body, last[who])
			}
			last[who] = n
			there[fmt.Sprintf("%s/%d", l.ID().Stream(), e.Offset)] = string(e.Body)
		}
	}
	for i, p := range producers {
		for n, at := range acked[i] {
			if body := fmt.Sprintf("%d %d", p.id, n); there[at] != body {
				t.Errorf("%q was acknowledged at %s, where %q is", body, at, there[at])
			}
		}
		t.Logf("producer %d: %d sent, %d acknowledged", p.id, p.sent, len(acked[i]))
	}
}

// dropRouter makes the server close the router's inbound or outbound connection.
func dropRouter(t *testing.T, b *Broker, inbound bool) {
	t.Helper()
	await(t, func() bool {
		all, err := b.server().Connz(&server.ConnzOptions{Subscriptions: true, Limit: 1000})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range all.Conns {
			if strings.HasPrefix(c.Name, "geomq router") && (c.NumSubs > 0) == inbound {
				return b.server().DisconnectClientByID(c.Cid) == nil
			}
		}
		return false
	})
}

// asyncProducer publishes numbers under a few keys, a hundred at a time.
type asyncProducer struct {
	id   int
	conn *nats.Conn
	sent int

	mu    sync.Mutex
	acked map[int]string // stream and offset by number
}

func newAsyncProducer(t *testing.T, b *Broker, id int) *asyncProducer {
	t.Helper()
	p := &asyncProducer{id: id, conn: connect(t, b), acked: map[int]string{}}
	_, err := p.conn.Subscribe(fmt.Sprintf("answers.%d.*", id), func(m *nats.Msg) {
		var answer stored
		if json.Unmarshal(m.Data, &answer) != nil || answer.Seq == 0 {
			return // no responders
		}
		n, _ := strconv.Atoi(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:])
		p.mu.Lock()
		defer p.mu.Unlock()
		p.acked[n] = fmt.Sprintf("%s/%d", answer.Stream, answer.Seq)
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *asyncProducer) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acked)
}

func (p *asyncProducer) answers() map[int]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.acked)
}

func (p *asyncProducer) write(stop chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		for range 100 {
			p.sent++
			m := nats.NewMsg("orders.x")
			m.Reply = fmt.Sprintf("answers.%d.%d", p.id, p.sent)
			m.Header.Set("Customer", fmt.Sprint(p.sent%7))
			m.Data = fmt.Appendf(nil, "%d %d", p.id, p.sent)
			_ = p.conn.PublishMsg(m)
		}
		_ = p.conn.Flush()
	}
}

func TestRouterReconnectsAfterRestart(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	openByCustomer(t, b)
	for range 2 {
		if err := b.Restart(deadline(t)); err != nil {
			t.Fatal(err)
		}
		c := connect(t, b)
		await(t, func() bool { _, err := publishWith(c, "orders.x", "Customer", "ann"); return err == nil })
	}
	b.gate.Admit([]geo.Topic{"orders.>", "paid.*"})
	await(t, func() bool {
		connected, err := b.server().Connz(&server.ConnzOptions{Account: datadir.AppAccount})
		return err == nil && !slices.ContainsFunc(connected.Conns, func(c *server.ConnInfo) bool { return c.Name == "geomq router ORDERS" })
	})
}
