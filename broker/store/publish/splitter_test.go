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

// teamPrefix begins the reply subjects that the relay of package tenants gives the requests of a team.
const teamPrefix = "geomq.to.shop."

// testGate routes a subject to the log that its first token names. The team may publish only to orders.
type testGate struct {
	spread    geo.Spread // of the log EVENTS
	away      []geo.Queue
	broadcast chan string
}

func (g *testGate) Denied(reply, subject string) string {
	if strings.HasPrefix(reply, teamPrefix) && !strings.HasPrefix(subject, "orders.") {
		return "team shop may not publish to " + subject
	}
	return ""
}

func (g *testGate) Route(subject string) (Route, bool) {
	first, _, _ := strings.Cut(subject, ".")
	route := Route{Log: geo.LogName(strings.ToUpper(first)), Origin: "us"}
	if first == "events" {
		route.Spread = g.spread
		route.Away = g.away
	}
	return route, first != "blocked"
}

func (g *testGate) Broadcast(_ string, part geo.CommitLog, m batch.Message) {
	if g.broadcast != nil {
		g.broadcast <- fmt.Sprintf("%s %s %s", part, m.Header, m.Body)
	}
}

func (d *deployment) runSplitter(g *testGate, timeout time.Duration) {
	background(d.t, Splitter{Broker: d.broker, Gate: g, Subject: batch.Subject, Timeout: timeout}.Run)
	must.WaitFor(d.t, time.Second, "the Splitter", func() bool { return d.hasInterest(batch.Subject) })
}

func (d *deployment) publishBatch(messages ...batch.Message) []batch.Result {
	d.t.Helper()
	reply := must.Get(d.nc.RequestWithContext(d.timeout(), batch.Subject, batch.AppendMessages(nil, messages)))(d.t)
	return must.Get(batch.DecodeResults(reply.Data, len(messages)))(d.t)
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
	d.runSplitter(&testGate{}, time.Hour)

	results := d.publishBatch(
		message("orders.a", "a", "Nats-Msg-Id: 1"), message("payments.a", "b"), message("orders.b", "c", "Nats-TTL: 1h"), message("orders.b", "d"),
		message("orders.a", "e", "Nats-Msg-Id: 1"), message("blocked.a", "f"), message("leaderless.a", "g"))
	wantResults(t, results, "stored ORDERS@us/1", "stored PAYMENTS@us/1", "refused 400/10166", "stored ORDERS@us/2",
		"duplicate ORDERS@us/1", "refused 503/0", "refused 503/0")
	if got := slices.Concat(d.shard.bodies(orders), other.bodies(payments)); !slices.Equal(got, []string{"a", "d", "b"}) {
		t.Errorf("stored %q", got)
	}
}

func TestBatchRefusesInvalidAndReservedSubjects(t *testing.T) {
	d := newRunningDeployment(t)
	d.runSplitter(&testGate{}, time.Hour)
	for _, subject := range []string{
		"", "orders.", "orders.*", "orders.>", "orders.a b", "orders.a\r\n", "orders." + strings.Repeat("x", maxSubject),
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
			d.runSplitter(&testGate{spread: spread, away: []geo.Queue{away}}, time.Hour)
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
	d.runSplitter(&testGate{spread: geo.Spread{Queues: 2}}, time.Hour)
	wantResults(t, d.publishBatch(message("events.a", "a")), "refused 503/0")
}

func TestPipelinedBatchesKeepTheirOrder(t *testing.T) {
	d := newRunningDeployment(t)
	d.runSplitter(&testGate{}, time.Hour)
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
	spread := geo.Spread{Queues: 1}
	d.addQueues(spread)
	d.shard.create(payments, logPart)
	d.update(partOf(payments))
	g := &testGate{spread: spread, broadcast: make(chan string, 10)}
	d.runSplitter(g, time.Hour)

	relay := dial(t, d.nats, "agent")
	defer relay.Close()
	replies := make(chan *wire.Msg, 1)
	must.Get(relay.Subscribe(teamPrefix+">", func(m *wire.Msg) { replies <- m.Clone() }))(t)
	request := batch.AppendMessages(nil, []batch.Message{message("payments.a", "denied"), message("orders.a", "a", "Nats-Trace-Dest: traces")})
	must.NoError(t, relay.Publish(batch.Subject, "", nil, request)) // the relay has no reply subject to mark
	must.NoError(t, relay.Publish(batch.Subject, teamPrefix+"inbox", nil, request))
	wantResults(t, must.Get(batch.DecodeResults((<-replies).Body, 2))(t), "refused 403/0", "stored ORDERS@us/1")
	wantResults(t, d.publishBatch(message("payments.a", "b"), message("events.a", "c")), "stored PAYMENTS@us/1", "stored EVENTS-0@us/1")

	// Subscribers receive the messages with one queue directly, as after a single publish.
	for _, want := range []string{"ORDERS@us " + string(block("Nats-Trace-Dest: trace disabled")) + " a", "PAYMENTS@us  b"} {
		if got := <-g.broadcast; got != want {
			t.Errorf("broadcast %q, want %q", got, want)
		}
	}
	if len(g.broadcast) > 0 {
		t.Errorf("also broadcast %q", <-g.broadcast)
	}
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
	d.runSplitter(&testGate{}, time.Hour)
	background(t, func(ctx context.Context) {
		select {
		case held := <-h.held:
			held.Replace([]byte(refusal(504, 19421, "not confirmed in time")))
		case <-ctx.Done():
		}
	})
	wantResults(t, d.publishBatch(message("orders.a", "a"), message("payments.a", "b")), "unknown 504/19421", "refused 503/19420")
}

func TestShareWithoutACommitTimesOutAsUnknown(t *testing.T) {
	d := newDeployment(t, newTestShard(t))
	d.runSplitter(&testGate{}, 10*time.Millisecond)
	wantResults(t, d.publishBatch(message("orders.a", "a"), message("blocked.a", "b")), "unknown 504/0", "refused 503/0")
	d.shard.run()
	d.wantAck("orders.a", 2)
}

func TestPendingBatchesAreBounded(t *testing.T) {
	d := newDeployment(t, newTestShard(t))
	d.runSplitter(&testGate{}, time.Hour)
	messages := make([]batch.Message, batch.MaxMessages) // one share, and refusals that wait for it
	messages[0] = message("orders.a", "a")
	for range maxPendingMessages / batch.MaxMessages {
		must.NoError(t, d.nc.PublishRequest(batch.Subject, "inbox", batch.AppendMessages(nil, messages)))
	}
	wantResults(t, d.publishBatch(messages[0]), "refused 429/10167")
	d.shard.run()
	must.WaitFor(t, time.Second, "room for a batch", func() bool { return d.publishBatch(messages[0])[0].Status == batch.Stored })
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
