package publish

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/internal/testkit/must"
)

// testTeams has teams that may publish only to orders.
type testTeams struct{}

func (testTeams) BatchPrefix() string         { return "geomq.batch.teams." }
func (testTeams) Inbox(team string) string    { return "geomq.to." + team + "." }
func (testTeams) Redirected(_, _ string) bool { return false }

func (testTeams) Denied(team, subject string) string {
	if strings.HasPrefix(subject, "orders.") {
		return ""
	}
	return "team " + team + " may not publish to " + subject
}

// runSplitter also opens three logs with one queue, and blocks a topic.
func (d *deployment) runSplitter() *Splitter {
	for _, name := range []string{"orders", "payments", "leaderless"} {
		must.NoError(d.t, d.gate.Spread(geo.LogName(strings.ToUpper(name)), []geo.Topic{geo.Topic(name + ".>")}, geo.Spread{}))
	}
	must.NoError(d.t, d.gate.Block([]geo.Topic{"blocked.>"}))
	s := NewSplitter(SplitterConfig{Broker: d.broker, Region: "us", Gate: d.gate, Teams: testTeams{}, Subject: batch.Subject})
	background(d.t, s.Run)
	must.WaitFor(d.t, time.Second, "the Splitter", s.Serving)
	return s
}

// requestOf returns a request that the Splitter answers within a timeout.
func requestOf(timeout string, messages ...batch.Message) *nats.Msg {
	return &nats.Msg{Subject: batch.Subject, Header: nats.Header{batch.TimeoutHeader: {timeout}}, Data: batch.AppendMessages(nil, messages)}
}

func (d *deployment) request(m *nats.Msg, count int) []batch.Result {
	d.t.Helper()
	reply := must.Get(d.nc.RequestMsgWithContext(d.timeout(), m))(d.t)
	return must.Get(batch.DecodeResults(reply.Data, count))(d.t)
}

func (d *deployment) publishBatch(messages ...batch.Message) []batch.Result {
	d.t.Helper()
	return d.request(requestOf("1m", messages...), len(messages))
}

func wantResults(t *testing.T, results []batch.Result, want ...string) {
	t.Helper()
	var got []string
	for _, r := range results {
		status := []string{"unknown", "refused", "stored", "duplicate"}[r.Status]
		if r.Code == 0 {
			got = append(got, fmt.Sprintf("%s %s/%d", status, r.Stream, r.Offset))
		} else {
			got = append(got, fmt.Sprintf("%s %d/%d", status, r.Code, r.ErrCode))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("results:\n%q\nwant:\n%q", got, want)
	}
}

func TestBatchGoesToTheLeadersOfItsParts(t *testing.T) {
	d := newRunningDeployment(t)
	other := newTestShard(t)
	other.create(payments, logPart)
	other.run()
	must.NoError(t, runServer(t, other, d.broker, Config{}).Update(t.Context(), partOf(payments)))
	d.runSplitter()

	results := d.publishBatch(
		message("orders.a", "a", "Nats-Msg-Id: 1"), message("payments.a", "b"), message("orders.b", "c", "Nats-TTL: 1h"), message("orders.b", "d"),
		message("orders.a", "e", "Nats-Msg-Id: 1"), message("blocked.a", "f"), message("leaderless.a", "g"), message("other.a", "h"))
	wantResults(t, results, "stored ORDERS@us/1", "stored PAYMENTS@us/1", "refused 400/10166", "stored ORDERS@us/2",
		"duplicate ORDERS@us/1", "refused 503/0", "refused 503/0", "refused 404/0")
	if got := slices.Concat(d.shard.bodies(orders), other.bodies(payments)); !slices.Equal(got, []string{"a", "d", "b"}) {
		t.Errorf("stored %q", got)
	}
}

func TestBatchRefusesInvalidAndReservedSubjects(t *testing.T) {
	d := newRunningDeployment(t)
	d.runSplitter()
	for _, subject := range []string{
		"", "orders.", "orders.*", "orders.>", "orders.a b", "orders.a\r\n", "orders." + strings.Repeat("x", batch.MaxSubject),
		"geomq.order.ORDERS", "GEOMQ.Q.a", "$JS.API.INFO",
	} {
		wantResults(t, d.publishBatch(message(subject, "a")), "refused 400/0")
	}
	reply := must.Get(d.nc.RequestWithContext(d.timeout(), batch.Subject, []byte("\x02\x01")))(t)
	wantResults(t, must.Get(batch.DecodeResults(reply.Data, 2))(t), "refused 400/0", "refused 400/0")
}

func TestBatchChoosesTheQueueOfASinglePublish(t *testing.T) {
	for _, spread := range spreads {
		t.Run(spread.String(), func(t *testing.T) {
			const away = 2
			d := newRunningDeployment(t)
			d.addQueues(spread, away)
			d.runSplitter()
			keyless := map[string]bool{}
			for i := range 16 {
				for _, name := range []string{"Key", "Nats-Msg-Id"} {
					m := &nats.Msg{Subject: fmt.Sprint("events.a.", i), Header: nats.Header{name: {fmt.Sprint(i)}}}
					want := must.Get(d.js.PublishMsg(d.timeout(), m))(t).Stream
					if got := d.publishBatch(message(m.Subject, "a", fmt.Sprintf("%s: %d", name, i)))[0]; got.Stream != want || got.Offset == 0 {
						t.Errorf("%s with %s has the result %+v, but a single publish goes to %s", m.Subject, name, got, want)
					}
				}
				keyless[d.publishBatch(message("events.a", "a"))[0].Stream] = true
			}
			if hasKey := spread.Key == 0 && spread.Header == ""; !hasKey && (len(keyless) != 3 || keyless["EVENTS-2@us"]) {
				t.Errorf("messages without a key went to %v", keyless)
			}
		})
	}
}

func TestOutdatedQueueAssignmentReachesNoQueue(t *testing.T) {
	d := newRunningDeployment(t)
	d.addQueues(geo.Spread{Queues: 4})
	d.runSplitter()
	must.NoError(t, d.gate.Spread("EVENTS", []geo.Topic{"events.>"}, geo.Spread{Queues: 2}))
	wantResults(t, d.publishBatch(message("events.a", "a")), "refused 503/0")
}

func TestPipelinedBatchesKeepTheirOrder(t *testing.T) {
	d := newRunningDeployment(t)
	d.runSplitter()
	var want []string
	for i := range 200 {
		want = append(want, fmt.Sprint(i, "a"), fmt.Sprint(i, "b"))
		request := batch.AppendMessages(nil, []batch.Message{message("orders.a", fmt.Sprint(i, "a")), message("orders.b", fmt.Sprint(i, "b"))})
		must.NoError(t, d.nc.PublishRequest(batch.Subject, "inbox", request))
	}
	d.publishBatch(message("orders.a", "last"))
	if got := d.shard.bodies(orders); !slices.Equal(got, append(want, "last")) {
		t.Errorf("stored %q", got)
	}
}

func TestBatchNeedsTheSendersRights(t *testing.T) {
	d := newRunningDeployment(t)
	d.addQueues(geo.Spread{Queues: 1})
	d.shard.create(payments, logPart)
	d.update(partOf(payments))
	d.runSplitter()
	agent := dial(t, d.nats, "agent")
	defer agent.Close()
	copies := make(chan string, 10)
	for _, subject := range []string{"*.a", "geomq.to.shop.>"} {
		must.Get(agent.Subscribe(subject, func(m *wire.Msg) { copies <- fmt.Sprintf("%s %s %s", m.Subject, m.Header, m.Body) }))(t)
	}

	request := batch.AppendMessages(nil, []batch.Message{message("payments.a", "denied"), message("orders.a", "a", "Nats-Trace-Dest: traces")})
	reply := must.Get(agent.Request(d.timeout(), testTeams{}.BatchPrefix()+"shop", nil, request))(t)
	wantResults(t, must.Get(batch.DecodeResults(reply.Body, 2))(t), "refused 403/0", "stored ORDERS@us/1")
	wantResults(t, d.publishBatch(message("payments.a", "b"), message("events.a", "c")), "stored PAYMENTS@us/1", "stored EVENTS-0@us/1")

	// Subscribers receive the messages with one queue directly, as after a single publish.
	must.NoError(t, agent.Ping(t.Context()))
	untraced := string(block("Nats-Trace-Dest: trace disabled"))
	var got []string
	for len(copies) > 0 {
		got = append(got, <-copies)
	}
	if want := []string{"geomq.to.shop.orders.a " + untraced + " a", "orders.a " + untraced + " a", "payments.a  b"}; !slices.Equal(got, want) {
		t.Errorf("subscribers have received %q, want %q", got, want)
	}
	d.wantAck("orders.b", 2) // no copy has been stored
}

func TestBatchDoesNotStoreAMessageThatIsOnlyTraced(t *testing.T) {
	d := newRunningDeployment(t)
	d.runSplitter()
	results := d.publishBatch(
		message("orders.a", "traced", "Nats-Trace-Dest: traces", "Nats-Trace-Only: True"),
		message("orders.a", "without a destination", "Nats-Trace-Only: true"),
	)
	wantResults(t, results, "refused 400/0", "stored ORDERS@us/1")
}

func TestClientsCannotSendShares(t *testing.T) {
	d := newRunningDeployment(t)
	denied := make(chan error, 1)
	cfg := wireOf(d.nats, "client")
	cfg.OnError = func(err error) { denied <- err }
	client := must.Get(wire.Dial(t.Context(), cfg))(t)
	defer client.Close()
	share := batch.AppendMessages(nil, []batch.Message{message("orders.a", "a")})
	must.NoError(t, client.Publish(d.broker.shareSubject(orders, geo.Spread{}), "inbox", nil, share))
	must.NoError(t, client.Ping(t.Context()))
	if len(denied) == 0 || !errors.Is(<-denied, wire.ErrPermission) {
		t.Error("the client's share was not denied")
	}
	d.wantAck("orders.a", 1)
}

func TestUnknownOutcomeDiffersFromRefusal(t *testing.T) {
	d := newRunningDeployment(t)
	h := newHolder()
	refusing := &holder{refusal: []byte(refusal(503, 19420, "too few regions"))}
	confirmed, unavailable := partOf(orders), partOf(payments)
	confirmed.Confirmer = h
	unavailable.Confirmer = refusing
	d.shard.create(payments, logPart)
	d.update(confirmed, unavailable)
	d.runSplitter()
	background(t, func(ctx context.Context) {
		select {
		case held := <-h.held:
			if held.Messages != 2 {
				t.Errorf("an acknowledgement of two messages counts %d", held.Messages)
			}
			held.Replace([]byte(refusal(504, 19421, "not confirmed in time")))
		case <-ctx.Done():
		}
	})
	wantResults(t, d.publishBatch(message("orders.a", "a"), message("payments.a", "b"), message("orders.a", "c"), message("payments.a", "d")),
		"unknown 504/19421", "refused 503/19420", "unknown 504/19421", "refused 503/19420")
	if n := refusing.asked.Load(); n != 2 {
		t.Errorf("a refusal of two messages counts %d", n)
	}
}

func TestShareWithoutACommitTimesOutAsUnknown(t *testing.T) {
	d := newDeployment(t, newTestShard(t))
	d.runSplitter()
	wantResults(t, d.request(requestOf("10ms", message("orders.a", "a"), message("blocked.a", "b")), 2), "unknown 504/0", "refused 503/0")
	d.shard.run()
	d.wantAck("orders.a", 2)
}

func TestPendingBatchesAreBoundedForEachPart(t *testing.T) {
	d := newDeployment(t, newTestShard(t))
	d.runSplitter()
	messages := make([]batch.Message, batch.MaxMessages) // one share, and refusals that wait for it
	messages[0] = message("orders.a", "a")
	request := requestOf("1m", messages...)
	request.Reply = "inbox"
	for range maxPendingMessages / batch.MaxMessages {
		must.NoError(t, d.nc.PublishMsg(request))
	}
	wantResults(t, d.publishBatch(messages[0]), "refused 429/10167")
	other := newTestShard(t)
	other.create(payments, logPart)
	other.run()
	must.NoError(t, runServer(t, other, d.broker, Config{}).Update(t.Context(), partOf(payments)))
	wantResults(t, d.publishBatch(message("payments.a", "b")), "stored PAYMENTS@us/1")
	d.shard.run()
	must.WaitFor(t, time.Second, "room for a batch", func() bool { return d.publishBatch(messages[0])[0].Status == batch.Stored })
}

func TestSubscribersReceiveNoForgedClientInfo(t *testing.T) {
	d := newRunningDeployment(t)
	d.runSplitter()
	subscriber := must.Get(d.nc.SubscribeSync("orders.a"))(t)
	wantResults(t, d.publishBatch(message("orders.a", "a", `Nats-Request-Info: {"acc": "other"}`, "Kept: 1")), "stored ORDERS@us/1")
	if header := must.Get(subscriber.NextMsgWithContext(d.timeout()))(t).Header; len(header) != 1 || header.Get("Kept") != "1" {
		t.Errorf("the subscriber has received the header %v", header)
	}
}

func FuzzShareAnswer(f *testing.F) {
	f.Add([]byte(noResponse), []byte(nil))
	f.Add([]byte(nil), []byte(refusal(504, 19421, "unconfirmed")))
	f.Add([]byte(nil), batch.AppendResults(nil, make([]batch.Result, 2)))
	f.Fuzz(func(t *testing.T, header, body []byte) {
		sh := share{part: orders, positions: []int{0, 1}}
		if results := sh.resultsOf(&wire.Msg{Header: header, Body: body}); len(results) != 2 {
			t.Fatalf("results: %v", results)
		}
	})
}
