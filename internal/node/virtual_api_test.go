package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// These tests cover what the differential test cannot compare: teams, clusters, other regions, restarts and time.

// apiTests run at a client of a deployment. Each has its own subject below orders, and a consumer name that the team
// shop may use.
var apiTests = map[string]func(t *testing.T, js jetstream.JetStream, name string, publish func(subject string, n int)){
	"expected": testExpectedStream,
	"ack-all":  testAckAll,
	"advised":  testAdvisories,
	"paused":   testPause,
	"reset":    testReset,
	"limited":  testRateLimit,
	"direct":   testDirectGet,
}

// runAPITests runs apiTests at a client. Their messages come from all the producers.
func runAPITests(t *testing.T, w *deployment, js jetstream.JetStream, producers ...geo.Region) {
	for name, test := range apiTests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, js, name, func(subject string, n int) {
				for _, node := range producers {
					w.publishRange(node, subject, 1, n/len(producers))
				}
			})
		})
	}
}

func TestTeamUsesTheJetStreamAPI(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withTeams(t), "us-east", "eu-west")
	runAPITests(t, w, w.login("eu-west", "shop"), "us-east", "eu-west")
	_, err := w.login("eu-west", "hr").Conn().Request("$JS.API.DIRECT.GET.ORDERS.orders.direct", nil, startTimeout)
	if !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a direct get by a team that may not read the log: %v", err)
	}
	must.Get(0, w.createGroup("eu-west", api.CreateGroupRequest{Name: "audited", Topic: "orders.>", Scope: group.Once}))(t)
	_, err = w.login("eu-west", "audit").PauseConsumer(t.Context(), "ORDERS", "audited", time.Now().Add(time.Hour))
	wantError(t, err, "create_groups: true")
	_, err = w.login("eu-west", "audit").ResetConsumer(t.Context(), "ORDERS", "audited")
	wantError(t, err, "create_groups: true")

	shop := w.login("eu-west", "shop") // a consumer on a team's own stream answers a reset itself
	own := must.Get(shop.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OWN"}))(t)
	must.Get(own.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "mine"}))(t)
	must.Get(own.ResetConsumer(t.Context(), "mine"))(t)
}

func TestClusterServesTheJetStreamAPI(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	follower := brokers[slices.IndexFunc(brokers, func(b geo.Region) bool { return b != w.leader(brokers[0]) })]
	runAPITests(t, w, w.client(follower), brokers[0], "eu-west")
}

func testExpectedStream(t *testing.T, js jetstream.JetStream, _ string, publish func(string, int)) {
	publish("orders.expected", 2) // the log is open
	ack := must.Get(js.Publish(t.Context(), "orders.expected", nil, jetstream.WithExpectStream("ORDERS")))(t)
	if ack.Stream != "ORDERS" || ack.Sequence == 0 {
		t.Errorf("the acknowledgement is %+v", ack)
	}
	for _, condition := range []jetstream.PublishOpt{
		jetstream.WithExpectLastSequence(ack.Sequence), jetstream.WithExpectLastSequencePerSubject(ack.Sequence), jetstream.WithExpectLastMsgID("id"),
	} {
		_, err := js.Publish(t.Context(), "orders.expected", nil, condition)
		wantError(t, err, "cannot be checked on ORDERS")
	}
	part := must.Get(js.Publish(t.Context(), "orders.expected", nil))(t)
	must.Get(js.Publish(t.Context(), "orders.expected", nil, jetstream.WithExpectStream(part.Stream), jetstream.WithExpectLastSequencePerSubject(part.Sequence)))(t)
}

func testReset(t *testing.T, js jetstream.JetStream, name string, publish func(string, int)) {
	publish("orders.reset", 4)
	for _, durable := range []string{name, ""} {
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: durable, FilterSubject: "orders.reset", AckWait: time.Hour}))(t)
		name := c.CachedInfo().Name
		msgs := fetchN(t, c, 4)
		must.Get(0, msgs[0].DoubleAck(t.Context()))(t)
		must.Get(js.ResetConsumer(t.Context(), "ORDERS", name))(t)
		want := slices.Sorted(slices.Values(bodiesOf(msgs[1:])))
		if got := slices.Sorted(slices.Values(bodiesOf(fetchN(t, c, 3)))); !slices.Equal(got, want) {
			t.Errorf("received %v after a reset to the ack floor, want %v", got, want)
		}
		must.Get(js.ResetConsumerToSequence(t.Context(), "ORDERS", name, 1))(t)
		fetchN(t, c, 4)
	}
}

func testAckAll(t *testing.T, js jetstream.JetStream, name string, publish func(string, int)) {
	publish("orders.all", 10)
	for _, durable := range []string{name, ""} {
		cfg := jetstream.ConsumerConfig{Durable: durable, FilterSubject: "orders.all", AckPolicy: jetstream.AckAllPolicy, AckWait: time.Hour}
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", cfg))(t)
		msgs := fetchN(t, c, 10)
		must.Get(0, msgs[7].Ack())(t)
		awaitCounts(t, c, 0, 2)
		must.Get(0, msgs[9].Ack())(t)
		awaitCounts(t, c, 0, 0)
	}
}

func testAdvisories(t *testing.T, js jetstream.JetStream, name string, publish func(string, int)) {
	publish("orders.advised", 2)
	advisories := must.Get(js.Conn().SubscribeSync("$JS.EVENT.ADVISORY.CONSUMER.*.ORDERS." + name))(t)
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: name, FilterSubject: "orders.advised", AckWait: time.Hour}))(t)
	for _, m := range fetchN(t, c, 2) {
		must.Get(0, m.Term())(t)
		advisory := must.Get(advisories.NextMsg(startTimeout))(t)
		var got server.JSConsumerDeliveryTerminatedAdvisory
		must.Get(0, json.Unmarshal(advisory.Data, &got))(t)
		meta := must.Get(m.Metadata())(t)
		if got.Type != server.JSConsumerDeliveryTerminatedAdvisoryType || got.Stream != meta.Stream || got.StreamSeq != meta.Sequence.Stream {
			t.Errorf("the advisory for %+v is %s on %s", meta, advisory.Data, advisory.Subject)
		}
	}
}

func testPause(t *testing.T, js jetstream.JetStream, name string, publish func(string, int)) {
	publish("orders.paused", 2)
	for _, durable := range []string{name, ""} {
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: durable, FilterSubject: "orders.paused", InactiveThreshold: time.Hour}))(t)
		until := time.Now().Add(2 * time.Second)
		must.Get(js.PauseConsumer(t.Context(), "ORDERS", c.CachedInfo().Name, until))(t)
		fetchN(t, c, 1)
		if early := time.Until(until); early > 0 {
			t.Errorf("a message arrived %s before the end of the pause", early)
		}
	}
}

func testRateLimit(t *testing.T, js jetstream.JetStream, _ string, publish func(string, int)) {
	const size, count, bytesPerSecond = 256 << 10, 16, 1 << 20
	publish("orders.other", 2) // the log is open
	for range count {
		must.Get(js.Publish(t.Context(), "orders.limited", make([]byte, size)))(t)
	}
	began := time.Now()
	sub := must.Get(legacy(t, js).SubscribeSync("orders.limited", nats.RateLimit(8*bytesPerSecond)))(t)
	for range count {
		must.Get(sub.NextMsg(startTimeout))(t)
	}
	// Of 4 MiB, the first is the burst, and the last two messages are charged after their delivery.
	if took := time.Since(began); took < 2*time.Second {
		t.Errorf("received 4 MiB in %s, at a limit of 1 MiB per second", took)
	}
}

func testDirectGet(t *testing.T, js jetstream.JetStream, _ string, publish func(string, int)) {
	publish("orders.direct", 2)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		m, err := js.Conn().RequestWithContext(ctx, "$JS.API.DIRECT.GET.ORDERS.orders.direct", nil)
		if err == nil && (string(m.Data) != "eu-west 1" || m.Header.Get(nats.JSStream) != "ORDERS") {
			err = fmt.Errorf("got %q with %v", m.Data, m.Header)
		}
		return err
	})
}

// With one origin, a subject's messages are all in one queue, unless the key is a header.
func TestExpectedSubjectSequenceHoldsAcrossQueues(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Queues: 4, Aliases: []configs.Alias{
			{Name: "paid", Topics: []geo.Topic{"orders.paid"}},
		}}}
	}, "us-east")
	js := w.client("us-east")
	first := must.Get(js.Publish(t.Context(), "orders.paid", nil, jetstream.WithExpectStream("paid"), jetstream.WithExpectLastSequencePerSubject(0)))(t)
	if first.Stream != "paid" {
		t.Errorf("the acknowledgement names %s, not the alias", first.Stream)
	}
	must.Get(js.Publish(t.Context(), "orders.paid", nil, jetstream.WithExpectLastSequencePerSubject(first.Sequence)))(t)
	for want, option := range map[string]jetstream.PublishOpt{
		"wrong last sequence":                     jetstream.WithExpectLastSequencePerSubject(first.Sequence),
		"Nats-Expected-Last-Sequence cannot":      jetstream.WithExpectLastSequence(2),
		"Last-Subject-Sequence cannot be checked": jetstream.WithExpectLastSequenceForSubject(2, "orders.*"),
	} {
		_, err := js.Publish(t.Context(), "orders.paid", nil, option)
		wantError(t, err, want)
	}
	_, err := js.Publish(t.Context(), "orders.created", nil, jetstream.WithExpectStream("paid"))
	wantError(t, err, "expected stream does not match")
}

// A pause also stops members that fetch from the parts, as package client does, and outlasts a restart.
func TestPauseAppliesToAllRegions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"}))(t)
	awaitPartPaused := func(want bool) {
		remote := w.client("eu-west")
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			c, err := remote.Consumer(ctx, "ORDERS@eu-west", "billing")
			if err == nil && c.CachedInfo().Paused != want {
				err = fmt.Errorf("the consumer in eu-west is paused: %t", !want)
			}
			return err
		})
	}
	awaitPartPaused(false)
	until := time.Now().Add(time.Hour)
	must.Get(js.PauseConsumer(t.Context(), "ORDERS", "billing", until))(t)
	awaitPartPaused(true)

	w.stop("eu-west")
	w.start("eu-west")
	w.await("eu-west")
	groups := must.Get(w.nodes["eu-west"].Backend().Groups(t.Context()))(t)
	if !slices.ContainsFunc(groups, func(g api.Group) bool { return g.PausedUntil.Equal(until) }) {
		t.Errorf("after a restart, the groups are %+v", groups)
	}
	must.Get(w.client("eu-west").ResumeConsumer(t.Context(), "ORDERS", "billing"))(t)
	awaitPartPaused(false)
}

func TestDeclarationReadsBackInAllRegions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withTeams(t), "us-east", "eu-west")
	declared := jetstream.StreamConfig{Name: "ORDERS", Description: "orders of the shop", AllowDirect: true, Metadata: map[string]string{"owner": "shop"}}
	must.Get(w.client("us-east").CreateStream(t.Context(), declared))(t)
	must.Get(w.login("us-east", "audit").CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS"}))(t) // it may only read
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		js := w.client(region)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			stream, err := js.Stream(ctx, "ORDERS")
			if err != nil {
				return err
			}
			info := stream.CachedInfo()
			got := info.Config
			delete(got.Metadata, "_nats.geomq.virtual")
			if got.Description != declared.Description || !got.AllowDirect || got.DenyPurge || !maps.Equal(got.Metadata, declared.Metadata) || info.Created.IsZero() {
				return fmt.Errorf("%s shows %+v", region, info)
			}
			return nil
		})
	}
}

// KEDA sends this request, and scales by the sum of the two counts.
func TestJszListsLogsWithTheirBacklog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishRange("us-east", "orders.created", 1, 3)
	w.publishRange("eu-west", "orders.created", 1, 4)
	c := must.Get(w.client("us-east").CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Hour}))(t)
	fetchN(t, c, 2)
	for region, n := range w.nodes {
		testkit.Await(t, startTimeout, func(context.Context) error {
			response := httptest.NewRecorder()
			n.Broker().Monitoring().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/jsz?acc=APP&consumers=true&config=true", nil))
			var page server.JSInfo
			must.Get(0, json.Unmarshal(response.Body.Bytes(), &page))(t)
			streams := page.AccountDetails[0].Streams
			at := slices.IndexFunc(streams, func(s server.StreamDetail) bool { return s.Name == "ORDERS" })
			if at < 0 || len(streams[at].Consumer) != 1 {
				return fmt.Errorf("%s does not list ORDERS with one consumer", region)
			}
			got := streams[at].Consumer[0]
			if got.Name != "billing" || got.Config.Durable != "billing" || int(got.NumPending)+got.NumAckPending != 7 {
				return fmt.Errorf("%s lists %+v", region, got)
			}
			return nil
		})
	}
}
