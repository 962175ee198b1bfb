package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var orderTopics = []geo.Topic{"orders.>"}

// batchOf returns a request with a message for each subject, which is also its body.
func batchOf(subjects ...string) []byte {
	var messages []batch.Message
	for _, subject := range subjects {
		messages = append(messages, batch.Message{Subject: []byte(subject), Header: []byte("NATS/1.0\r\nSource: test\r\n\r\n"), Body: []byte(subject)})
	}
	return batch.AppendMessages(nil, messages)
}

// publishBatch returns the error code of each message, which is 0 if it was stored.
func publishBatch(c *nats.Conn, subjects ...string) (codes []uint16, err error) {
	reply, err := c.Request(batch.Subject, batchOf(subjects...), testkit.RequestTimeout)
	if err != nil {
		return nil, err
	}
	results, err := batch.DecodeResults(reply.Data, len(subjects))
	for _, r := range results {
		codes = append(codes, r.Code)
	}
	return codes, err
}

func wantCodes(t *testing.T, c *nats.Conn, subjects string, want ...uint16) {
	t.Helper()
	if got, err := publishBatch(c, strings.Fields(subjects)...); err != nil || !slices.Equal(got, want) {
		t.Fatalf("a batch to %s has the codes %v, want %v: %v", subjects, got, want, err)
	}
}

// awaitOrders waits until the client's broker knows the leader of the log, and stores one message.
func awaitOrders(t *testing.T, c *nats.Conn) {
	t.Helper()
	await(t, func() bool { return must.Get(publishBatch(c, "orders.first"))(t)[0] == 0 })
}

func TestBatchesPassTheGate(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	origin := openOrigin(t, b)
	c := connect(t, b)
	open := func() { must.NoError(t, b.gate.Spread(orders.Log, orderTopics, geo.Spread{})) }
	open()
	wantCodes(t, c, "orders.a other.a", 0, batch.CodeNoLog)
	must.NoError(t, b.Block(orderTopics))
	wantCodes(t, c, "orders.a", batch.CodeNoResponders)
	open()
	resume := must.Get(b.gate.Suspend(orderTopics))(t)
	wantCodes(t, c, "orders.a", batch.CodeNoResponders)
	resume()
	wantCodes(t, c, "orders.a", 0)

	must.NoError(t, b.Restart(deadline(t)))
	c = connect(t, b)
	before := must.Get(b.MessagesReceived())(t)
	wantCodes(t, c, strings.Repeat("orders.a ", 500), make([]uint16, 500)...)
	if counted := must.Get(b.MessagesReceived())(t) - before; counted < 500 {
		t.Errorf("a batch of 500 messages counts as %d", counted)
	}
	if last := must.Get(origin.Fence(deadline(t)))(t); last != 502 {
		t.Errorf("the log ends at %d", last)
	}
	wantCodes(t, c, "orders.a", batch.CodeNoResponders)
	must.NoError(t, b.gate.Admit(orderTopics))
	wantCodes(t, c, "orders.a", batch.CodeNoLog)
}

// The producer is at each broker in turn, and every broker has subscribers.
func TestBatchesHaveTheRightsAndSubscribersOfSinglePublishes(t *testing.T) {
	t.Parallel()
	cfgs := clusterConfigs(t)
	for i := range cfgs {
		cfgs[i].Users = teamed(t, shop, stock)
	}
	brokers := openBrokers(t, cfgs)
	var origin *CommitLog
	for _, b := range brokers {
		origin = must.Get(b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: orderTopics, Replicas: 3}))(t)
		must.NoError(t, b.gate.Spread(orders.Log, orderTopics, geo.Spread{}))
	}
	type subscriber struct {
		account string
		*nats.Subscription
	}
	var subscribers []subscriber
	for _, b := range brokers {
		awaitOrders(t, connect(t, b))
	}
	for _, b := range brokers {
		for account, c := range map[string]*nats.Conn{"": connect(t, b), "shop": first(inTeam(t, b, "shop")), "stock": first(inTeam(t, b, "stock"))} {
			subscribers = append(subscribers, subscriber{account, must.Get(c.SubscribeSync("orders.>"))(t)})
			// Interest travels in order, so the other brokers know of that subscription once they know of this one.
			ready := "ready." + b.Name()
			must.Get(c.Subscribe(ready, func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
			for _, other := range brokers {
				asks := connect(t, other)
				if account != "" {
					asks, _ = inTeam(t, other, account)
				}
				await(t, func() bool {
					_, err := asks.Request(ready, nil, time.Second)
					return err == nil
				})
			}
		}
	}

	for _, b := range brokers {
		wantCodes(t, connect(t, b), "orders.plain", 0)
		wantCodes(t, first(inTeam(t, b, "shop")), "orders.shop own.a", 0, batch.CodeNoLog)
		wantCodes(t, first(inTeam(t, b, "stock")), "orders.stock", batch.CodeDenied)
		wantCodes(t, first(inTeam(t, b, "viewer")), "orders.viewer", batch.CodeDenied)
		// The team's subscribers now receive its messages from a Broadcaster, which does not run here.
		must.NoError(t, b.SetBroadcast(map[geo.LogName]geo.Topics{orders.Log: orderTopics}))
		wantCodes(t, first(inTeam(t, b, "shop")), "orders.broadcast", 0)
		must.NoError(t, b.SetBroadcast(nil))
		wantCodes(t, first(inTeam(t, b, "shop")), "orders.last", 0)

		want := map[string][]string{"": {"orders.plain", "orders.shop", "orders.broadcast", "orders.last"}, "shop": {"orders.shop", "orders.last"}}
		for _, s := range subscribers {
			for _, subject := range want[s.account] {
				m := must.Get(s.NextMsgWithContext(deadline(t)))(t)
				if m.Subject != subject || string(m.Data) != subject || len(m.Header) != 1 || m.Header.Get("Source") != "test" {
					t.Fatalf("a subscriber in %q has received %s %v %q instead of %s", s.account, m.Subject, m.Header, m.Data, subject)
				}
			}
		}
	}
	for _, s := range subscribers {
		if n := bodies(s.Subscription); n > 0 {
			t.Errorf("a subscriber in %q has received %d further messages", s.account, n)
		}
	}
	if last := must.Get(origin.Fence(deadline(t)))(t); last != 15 {
		t.Errorf("15 messages were acknowledged, and the log ends at %d", last)
	}
}

// A single publish to a log whose key is a header takes a hop that a batch does not need.
func TestBatchDoesNotOvertakeSinglePublishes(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	queues := openByCustomer(t, b)
	c := connect(t, b)
	name, queue := customer(1)
	header := nats.Header{"Customer": {name}}
	const rounds, singles = 100, 20
	var want []string
	for range rounds {
		for range singles {
			want = append(want, fmt.Sprint(len(want)))
			must.NoError(t, c.PublishMsg(&nats.Msg{Subject: "orders.a", Header: header, Data: []byte(want[len(want)-1])}))
		}
		want = append(want, fmt.Sprint(len(want)))
		request := batch.AppendMessages(nil, []batch.Message{{Subject: []byte("orders.a"), Header: entry.Block(header), Body: []byte(want[len(want)-1])}})
		must.Get(c.Request(batch.Subject, request, testkit.RequestTimeout))(t)
	}
	for i, e := range readTo(t, queues[queue], 1, geo.Offset(len(want))) {
		if string(e.Body) != want[i] {
			t.Fatalf("message %s is stored in the place of %s", e.Body, want[i])
		}
	}

	must.Get(queues[queue].Fence(deadline(t)))(t)
	request := batch.AppendMessages(nil, []batch.Message{{Subject: []byte("orders.a"), Header: entry.Block(header)}})
	reply := must.Get(c.Request(batch.Subject, request, testkit.RequestTimeout))(t)
	if result := must.Get(batch.DecodeResults(reply.Data, 1))(t)[0]; result.Code != batch.CodeNoResponders {
		t.Errorf("a fenced queue has the result %+v", result)
	}
}

func TestHandOverAnswersEveryBatch(t *testing.T) {
	t.Parallel()
	brokers := openClusterWithOrders(t)
	var acknowledged atomic.Uint64
	var stopped atomic.Bool
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stopped.Store(true)
	for _, b := range brokers {
		must.NoError(t, b.gate.Spread(orders.Log, orderTopics, geo.Spread{}))
		c := connect(t, b)
		producers.Go(func() {
			for !stopped.Load() && sys.Sleep(t.Context(), 2*time.Millisecond) {
				codes, err := publishBatch(c, "orders.a", "orders.b")
				if slices.Equal(codes, []uint16{0, 0}) {
					acknowledged.Add(2)
				} else if !slices.Equal(codes, []uint16{batch.CodeNoResponders, batch.CodeNoResponders}) {
					t.Errorf("a batch at %s has the codes %v: %v", b.Name(), codes, err)
				}
			}
		})
	}
	for _, b := range brokers {
		before := acknowledged.Load()
		await(t, func() bool { return acknowledged.Load() > before+30 || t.Failed() })
		handOverAll(t, b)
	}
	stopped.Store(true)
	producers.Wait()
	origin := must.Get(brokers[0].Lookup(deadline(t), orders))(t)
	if last := must.Get(origin.Fence(deadline(t)))(t); uint64(last) != acknowledged.Load() {
		t.Errorf("%d messages were acknowledged, and the log ends at %d", acknowledged.Load(), last)
	}
}
