package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// inbox collects the messages that an application receives. Their bodies are "REGION N".
type inbox struct {
	mu     sync.Mutex
	bodies []string
}

func (in *inbox) add(body []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.bodies = append(in.bodies, string(body))
}

func (in *inbox) ack(m jetstream.Msg) {
	in.add(m.Data())
	_ = m.Ack() // a lost acknowledgement shows as a duplicate
}

func (in *inbox) all() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.bodies)
}

// expect waits for n messages, and checks that there is no duplicate and that each region's are in order.
func (in *inbox) expect(t *testing.T, n int) {
	t.Helper()
	testkit.Await(t, startTimeout, func(context.Context) error {
		if got := len(in.all()); got < n {
			return fmt.Errorf("received %d of %d messages", got, n)
		}
		return nil
	})
	last := map[string]int{}
	for _, body := range in.all() {
		region, text, _ := strings.Cut(body, " ")
		number, _ := strconv.Atoi(text)
		if number <= last[region] {
			t.Fatalf("received %q after number %d", body, last[region])
		}
		last[region] = number
	}
	if got := len(in.all()); got != n {
		t.Fatalf("received %d messages, want %d", got, n)
	}
}

// publishRange publishes the messages "REGION first" to "REGION last".
func (w *deployment) publishRange(node geo.Region, subject string, first, last int) {
	w.t.Helper()
	js := w.client(node)
	for i := first; i <= last; i++ {
		body := fmt.Sprint(w.cfgs[node].Region, " ", i)
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			return withShortTimeout(ctx, func(ctx context.Context) error {
				_, err := js.Publish(ctx, subject, []byte(body), jetstream.WithMsgID(subject+body))
				return err
			})
		})
	}
}

func awaitMessages(t *testing.T, js jetstream.JetStream, stream string, n uint64) {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		s, err := js.Stream(ctx, stream)
		if err == nil && s.CachedInfo().State.Msgs != n {
			err = fmt.Errorf("%s has %d messages, want %d", stream, s.CachedInfo().State.Msgs, n)
		}
		return err
	})
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

// applications consume orders.> in the ways that nats.go offers. Each may use the durable name it is given.
var applications = map[string]func(t *testing.T, js jetstream.JetStream, name string, in *inbox){
	"consume": func(t *testing.T, js jetstream.JetStream, name string, in *inbox) {
		stream := must.Get(js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))(t)
		c := must.Get(stream.CreateOrUpdateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: name}))(t)
		t.Cleanup(must.Get(c.Consume(in.ack))(t).Stop)
	},
	"bytes": func(t *testing.T, js jetstream.JetStream, name string, in *inbox) {
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: name, FilterSubjects: []string{"*.created.*", "orders.paid"}}))(t)
		t.Cleanup(must.Get(c.Consume(in.ack, jetstream.PullMaxBytes(1000)))(t).Stop)
	},
	"fetch": func(t *testing.T, js jetstream.JetStream, name string, in *inbox) {
		sub := must.Get(legacy(t, js).PullSubscribe("orders.>", name))(t)
		go func() {
			for t.Context().Err() == nil {
				msgs, _ := sub.Fetch(7, nats.MaxWait(2*time.Second))
				for _, m := range msgs {
					in.add(m.Data)
					_ = m.Ack()
				}
			}
		}()
	},
	"push": func(t *testing.T, js jetstream.JetStream, name string, in *inbox) {
		must.Get(legacy(t, js).QueueSubscribe("orders.>", name, func(m *nats.Msg) { in.add(m.Data) }))(t)
	},
	"ephemeral": func(t *testing.T, js jetstream.JetStream, _ string, in *inbox) {
		must.Get(legacy(t, js).Subscribe("orders.>", func(m *nats.Msg) { in.add(m.Data) }))(t)
	},
	"ordered-push": func(t *testing.T, js jetstream.JetStream, _ string, in *inbox) {
		must.Get(legacy(t, js).Subscribe("orders.>", func(m *nats.Msg) { in.add(m.Data) }, nats.OrderedConsumer()))(t)
	},
	"ordered": func(t *testing.T, js jetstream.JetStream, _ string, in *inbox) {
		c := must.Get(js.OrderedConsumer(t.Context(), "ORDERS", jetstream.OrderedConsumerConfig{}))(t)
		t.Cleanup(must.Get(c.Consume(func(m jetstream.Msg) { in.add(m.Data()) }))(t).Stop)
	},
	// Next recreates the consumer for each message, at the sequence after the last one.
	"ordered-next": func(t *testing.T, js jetstream.JetStream, _ string, in *inbox) {
		c := must.Get(js.OrderedConsumer(t.Context(), "ORDERS", jetstream.OrderedConsumerConfig{MaxResetAttempts: 1}))(t)
		go func() {
			for t.Context().Err() == nil {
				if m, err := c.Next(); err == nil {
					in.add(m.Data())
				}
			}
		}()
	},
}

func legacy(t testing.TB, js jetstream.JetStream) nats.JetStreamContext {
	return must.Get(js.Conn().JetStream(nats.Domain(js.Options().Domain), nats.MaxWait(testkit.RequestTimeout)))(t)
}

// consumeEverywhere runs all applications at a connection, and checks that each receives the old and new messages of all producers.
func consumeEverywhere(t *testing.T, w *deployment, js jetstream.JetStream, producers ...geo.Region) {
	const before, after = 10, 5
	for _, node := range producers {
		w.publishRange(node, "orders.created.1", 1, before)
	}
	inboxes := map[string]*inbox{}
	for name, start := range applications {
		inboxes[name] = new(inbox)
		start(t, js, name, inboxes[name])
	}
	for _, node := range producers {
		w.publishRange(node, "orders.created.1", before+1, before+after)
	}
	for name, in := range inboxes {
		t.Run(name, func(t *testing.T) { in.expect(t, (before+after)*len(producers)) })
	}
}

func TestApplicationsConsumeAllRegions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Queues = 2 }, "us-east", "eu-west", "ap-south")
	consumeEverywhere(t, w, w.client("eu-west"), "us-east", "eu-west", "ap-south")
}

func TestVirtualStream(t *testing.T) {
	// Its subtests create many groups at once, each within the node's own deadline, so no other deployment may run meanwhile.
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Retention: configs.Retention{MaxAge: time.Hour}, Aliases: []configs.Alias{
			{Name: "orders"}, {Name: "orders_paid", Topics: []geo.Topic{"orders.paid"}},
		}}, {Name: "BILLS", Topics: []geo.Topic{"bills.>", "refunds.*"}}, {Name: "PRICES", Topics: []geo.Topic{"prices.*"}}}
	}, "us-east", "eu-west")
	w.publishRange("us-east", "orders.created", 1, 3)
	w.publishRange("eu-west", "orders.created", 1, 2)
	middle := time.Now()
	w.publishRange("eu-west", "orders.paid", 3, 4)
	w.publishRange("us-east", "orders.paid", 4, 4)
	js := w.client("eu-west")
	awaitMessages(t, js, "ORDERS", 8)
	for name, test := range map[string]func(*testing.T, *deployment, jetstream.JetStream){
		"lookup":       virtualLookup,
		"declaration":  virtualDeclaration,
		"refusals":     virtualRefusals,
		"counts":       virtualCounts,
		"operator":     virtualOperatorSettings,
		"same name":    virtualSameNameOnTwoStreams,
		"push race":    virtualPushCreatedInTwoRegions,
		"resume":       virtualResume,
		"limits":       virtualRequestLimits,
		"snapshot":     virtualLastPerSubject,
		"heartbeat":    virtualHeartbeatAfterResubscribing,
		"periodic":     virtualPeriodicJob,
		"pager":        virtualPager,
		"native":       virtualNativeConsumer,
		"dead letters": virtualDeadLetters,
		"policies":     func(t *testing.T, _ *deployment, js jetstream.JetStream) { virtualDeliverPolicies(t, js, middle) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w, js)
		})
	}
}

func virtualLookup(t *testing.T, w *deployment, js jetstream.JetStream) {
	if name := must.Get(js.StreamNameBySubject(t.Context(), "orders.created"))(t); name != "ORDERS" {
		t.Errorf("the lookup by subject returned %s", name)
	}
	importer := dial(t, js.Conn().ConnectedUrl(), nats.Name("geomq import control"))
	if name := must.Get(importer.StreamNameBySubject(t.Context(), "orders.created"))(t); name != "ORDERS@eu-west" {
		t.Errorf("the lookup of a released importer returned %s", name)
	}
	listed := map[string]uint64{}
	for info := range js.ListStreams(t.Context()).Info() {
		listed[info.Config.Name] = info.State.Msgs
	}
	var names []string
	for name := range js.StreamNames(t.Context()).Name() {
		names = append(names, name)
	}
	for name, want := range map[string]uint64{"ORDERS": 8, "orders": 8, "orders_paid": 3, "ORDERS@us-east": 4, "ORDERS@eu-west": 4} {
		if listed[name] != want || !slices.Contains(names, name) {
			t.Errorf("%s is listed with %d messages, want %d; names: %v", name, listed[name], want, names)
		}
	}
	stream := must.Get(js.Stream(t.Context(), "ORDERS"))(t)
	state := must.Get(stream.Info(t.Context(), jetstream.WithSubjectFilter(">")))(t).State
	if state.LastSeq-state.FirstSeq != 7 || !maps.Equal(state.Subjects, map[string]uint64{"orders.created": 5, "orders.paid": 3}) {
		t.Errorf("state: %+v", state)
	}
	last := must.Get(stream.GetLastMsgForSubject(t.Context(), "orders.paid"))(t)
	if string(last.Data) != "us-east 4" || len(last.Header) != 1 || last.Header.Get(jetstream.MsgIDHeader) == "" {
		t.Errorf("the last message is %q with %v", last.Data, last.Header)
	}
}

func virtualDeclaration(t *testing.T, _ *deployment, js jetstream.JetStream) {
	must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}, MaxAge: time.Hour, Replicas: 3}))(t)
	must.Get(js.UpdateStream(t.Context(), must.Get(js.Stream(t.Context(), "ORDERS"))(t).CachedInfo().Config))(t)
	for want, cfg := range map[string]jetstream.StreamConfig{
		"do not include shop.>":           {Name: "ORDERS", Subjects: []string{"shop.>"}},
		"max_age is 1h0m0s, not 2h0m0s":   {Name: "ORDERS", MaxAge: 2 * time.Hour},
		"retention is Limits, not WorkQu": {Name: "ORDERS", Retention: jetstream.WorkQueuePolicy},
		"does not support allow_msg_ttl":  {Name: "orders", AllowMsgTTL: true},
		"name each origin's stream":       {Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "ORDERS"}}},
	} {
		_, err := js.CreateStream(t.Context(), cfg)
		wantError(t, err, want)
	}
}

func virtualRefusals(t *testing.T, _ *deployment, js jetstream.JetStream) {
	for want, cfg := range map[string]jetstream.ConsumerConfig{
		"replay_policy original":         {ReplayPolicy: jetstream.ReplayOriginalPolicy},
		"does not identify a message":    {Durable: "refused", DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 3},
		"matches none of the subjects":   {Durable: "refused", FilterSubject: "bills.1"},
		"use letters, digits":            {Durable: "refused:1"},
		"last_per_subject for consumers": {Durable: "refused", DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: "orders.*"},
	} {
		_, err := js.CreateConsumer(t.Context(), "ORDERS", cfg)
		wantError(t, err, want)
	}
	_, err := legacy(t, js).AddConsumer("ORDERS", &nats.ConsumerConfig{DeliverSubject: "bills.1"})
	wantError(t, err, "would be stored in BILLS again")
	stream := must.Get(js.Stream(t.Context(), "ORDERS"))(t)
	_, err = stream.GetMsg(t.Context(), 2)
	wantError(t, err, "such as ORDERS@eu-west")
	wantError(t, stream.Purge(t.Context()), "geomq log purge")
	wantError(t, js.DeleteStream(t.Context(), "ORDERS"), "geomq log retire")
	if _, err := stream.Consumer(t.Context(), "refused"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("a refused consumer: %v", err)
	}
	if _, err := js.Conn().Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.refused", nil, startTimeout); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a pull from a consumer that does not exist: %v", err)
	}
}

// fetchN returns the next n messages of a consumer.
func fetchN(t *testing.T, c jetstream.Consumer, n int) (msgs []jetstream.Msg) {
	t.Helper()
	if n == 0 {
		return nil
	}
	batch := must.Get(c.Fetch(n, jetstream.FetchMaxWait(startTimeout)))(t)
	for m := range batch.Messages() {
		msgs = append(msgs, m)
	}
	if len(msgs) != n {
		t.Fatalf("fetched %d of %d messages: %v", len(msgs), n, batch.Error())
	}
	return msgs
}

func bodiesOf(msgs []jetstream.Msg) (bodies []string) {
	for _, m := range msgs {
		bodies = append(bodies, string(m.Data()))
	}
	return bodies
}

func awaitCounts(t *testing.T, c jetstream.Consumer, pending uint64, ackPending int) {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		info, err := c.Info(ctx)
		if err == nil && (info.NumPending != pending || info.NumAckPending != ackPending) {
			err = fmt.Errorf("%d pending and %d unacknowledged, want %d and %d", info.NumPending, info.NumAckPending, pending, ackPending)
		}
		return err
	})
}

func virtualCounts(t *testing.T, w *deployment, js jetstream.JetStream) {
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "counted", AckWait: time.Minute}))(t)
	if n := c.CachedInfo().NumPending; n != 8 {
		t.Errorf("a new consumer has %d pending messages, want 8", n)
	}
	msgs := fetchN(t, c, 6)
	awaitCounts(t, c, 2, 6) // no more were pulled than requested
	for _, m := range msgs {
		if h := m.Headers(); len(h) != 1 || h.Get(jetstream.MsgIDHeader) != m.Subject()+string(m.Data()) {
			t.Errorf("%q has the headers %v", m.Data(), h)
		}
		must.Get(0, m.DoubleAck(t.Context()))(t)
	}
	var remote jetstream.Consumer
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
		remote, err = w.client("us-east").Consumer(ctx, "orders", "counted")
		return err
	})
	awaitCounts(t, remote, 2, 0)

	stream := must.Get(js.Stream(t.Context(), "ORDERS"))(t)
	listed := false
	for info := range stream.ListConsumers(t.Context()).Info() {
		listed = listed || info.Name == "counted" && info.NumPending == 2
	}
	if !listed {
		t.Error("the consumer is not listed with its counts")
	}
	fetchN(t, c, 2)
	waiting := must.Get(c.Fetch(1, jetstream.FetchMaxWait(startTimeout)))(t)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if info, err := c.Info(ctx); err != nil || info.NumWaiting != 1 {
			return fmt.Errorf("the request is not waiting: %v", err)
		}
		return nil
	})
	must.Get(0, stream.DeleteConsumer(t.Context(), "counted"))(t)
	if <-waiting.Messages(); !errors.Is(waiting.Error(), jetstream.ErrConsumerDeleted) {
		t.Errorf("a waiting request ended with %v", waiting.Error())
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if _, err := remote.Info(ctx); !errors.Is(err, jetstream.ErrConsumerNotFound) {
			return fmt.Errorf("the consumer still exists in us-east: %v", err)
		}
		return nil
	})
}

func virtualDeliverPolicies(t *testing.T, js jetstream.JetStream, middle time.Time) {
	for i, test := range []struct {
		cfg  jetstream.ConsumerConfig
		want []string
	}{
		{jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy}, nil},
		{jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverLastPolicy, FilterSubject: "orders.created"}, []string{"eu-west 2"}},
		{jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &middle}, []string{"eu-west 3", "eu-west 4", "us-east 4"}},
		{jetstream.ConsumerConfig{FilterSubject: "orders.paid", AckPolicy: jetstream.AckNonePolicy}, []string{"eu-west 3", "eu-west 4", "us-east 4"}},
	} {
		for _, test.cfg.Durable = range []string{"", fmt.Sprint("policy", i)} {
			c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", test.cfg))(t)
			if n := c.CachedInfo().NumPending; n != uint64(len(test.want)) {
				t.Errorf("%+v has %d pending messages", test.cfg, n)
			}
			if got := slices.Sorted(slices.Values(bodiesOf(fetchN(t, c, len(test.want))))); !slices.Equal(got, test.want) {
				t.Errorf("%+v received %v", test.cfg, got)
			}
			if test.cfg.AckPolicy == jetstream.AckNonePolicy {
				awaitCounts(t, c, 0, 0)
			}
		}
	}
}

func virtualOperatorSettings(t *testing.T, w *deployment, js jetstream.JetStream) {
	cfg := jetstream.ConsumerConfig{Durable: "tuned", FilterSubjects: []string{"orders.created", "orders.paid"}, AckWait: 5 * time.Second}
	must.Get(js.CreateOrUpdateConsumer(t.Context(), "ORDERS", cfg))(t)
	cfg.AckWait = 7 * time.Second
	if _, err := js.CreateConsumer(t.Context(), "ORDERS", cfg); !errors.Is(err, jetstream.ErrConsumerExists) {
		t.Errorf("creating a consumer with other settings: %v", err)
	}
	if got := must.Get(js.UpdateConsumer(t.Context(), "ORDERS", cfg))(t).CachedInfo().Config.AckWait; got != cfg.AckWait {
		t.Errorf("the ack wait is %s after an update", got)
	}
	fetchN(t, must.Get(js.Consumer(t.Context(), "ORDERS", "tuned"))(t), 8)
	must.Get(0, w.createGroup("eu-west", api.CreateGroupRequest{Name: "tuned", Topic: "orders.paid", Scope: group.Once, AckWait: time.Hour}))(t)
	c := must.Get(js.CreateOrUpdateConsumer(t.Context(), "ORDERS", cfg))(t)
	if got := c.CachedInfo().Config.AckWait; got != time.Hour {
		t.Errorf("the application changed the operator's ack wait to %s", got)
	}
	wantError(t, js.DeleteConsumer(t.Context(), "ORDERS", "tuned"), "geomq group delete tuned")
	cfg.FilterSubjects = []string{"orders.paid"}
	_, err := js.CreateOrUpdateConsumer(t.Context(), "ORDERS", cfg)
	wantError(t, err, "an operator has configured")

	must.Get(0, w.createGroup("eu-west", api.CreateGroupRequest{Name: "provided", Topic: "orders.paid", Scope: group.Once}))(t)
	must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "provided", FilterSubjects: []string{"orders.paid"}}))(t)
	_, err = js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "provided", HeadersOnly: true})
	wantError(t, err, "headers_only false")
}

func virtualSameNameOnTwoStreams(t *testing.T, w *deployment, js jetstream.JetStream) {
	w.publishRange("us-east", "refunds.1", 1, 2)
	awaitMessages(t, js, "BILLS", 2)
	for stream, n := range map[string]int{"ORDERS": 8, "BILLS": 2, "orders_paid": 3} {
		c := must.Get(js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "worker"}))(t)
		fetchN(t, c, n)
		awaitCounts(t, c, 0, n)
	}
}

// Both regions create the group before they know of each other's, with different deliver subjects.
func virtualPushCreatedInTwoRegions(t *testing.T, w *deployment, js jetstream.JetStream) {
	var wg sync.WaitGroup
	in := new(inbox)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		js := legacy(t, w.client(region))
		wg.Go(func() {
			_, err := js.QueueSubscribe("orders.>", "raced", func(m *nats.Msg) { in.add(m.Data) })
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	in.expect(t, 8)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		groups, _ := w.nodes["eu-west"].Backend().Groups(ctx)
		for _, part := range groups[slices.IndexFunc(groups, func(g api.Group) bool { return g.Name == "raced" })].Parts {
			if len(part.Members) != 2 {
				return fmt.Errorf("%s has members in %v", part.Log, part.Members)
			}
		}
		return nil
	})
}

func virtualResume(t *testing.T, w *deployment, js jetstream.JetStream) {
	want := []string{"us-east 1", "us-east 2", "us-east 3", "eu-west 1", "eu-west 2", "eu-west 3", "eu-west 4", "us-east 4"}
	stream := must.Get(js.Stream(t.Context(), "ORDERS"))(t)
	first := stream.CachedInfo().State.FirstSeq
	msgs := fetchN(t, readerAfter(t, js, 0), 8)
	if got := bodiesOf(msgs); !slices.Equal(got, want) {
		t.Fatalf("received %v, want chronological order", got)
	}
	for i, m := range msgs {
		meta, n := must.Get(m.Metadata())(t), uint64(i)
		if meta.Stream != "ORDERS" || meta.Sequence != (jetstream.SequencePair{Consumer: n + 1, Stream: first + n}) || meta.NumPending != 7-n {
			t.Errorf("message %d has the metadata %+v; the stream starts at %d", n+1, meta, first)
		}
		if got := must.Get(stream.GetMsg(t.Context(), first+n))(t); string(got.Data) != want[i] || got.Sequence != first+n {
			t.Errorf("the sequence %d has %q at %d", first+n, got.Data, got.Sequence)
		}
	}
	elsewhere := w.client("us-east")
	awaitMessages(t, elsewhere, "ORDERS", 8)
	w.awaitOrder("us-east", "eu-west")
	for _, js := range []jetstream.JetStream{js, elsewhere} {
		if got := bodiesOf(fetchN(t, readerAfter(t, js, first+3), 4)); !slices.Equal(got, want[4:]) {
			t.Errorf("received %v after the fourth message", got)
		}
	}
	cfg := jetstream.ConsumerConfig{Durable: "resumed", DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: first + 4}
	got := bodiesOf(fetchN(t, must.Get(js.CreateConsumer(t.Context(), "ORDERS", cfg))(t), 4))
	if slices.Sort(got); !slices.Equal(got, want[4:]) {
		t.Errorf("a durable consumer received %v from the fifth message on", got)
	}
	cfg = jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 1 << 52}
	_, err := js.CreateConsumer(t.Context(), "ORDERS", cfg)
	wantError(t, err, "no region has issued")
}

func virtualRequestLimits(t *testing.T, _ *deployment, js jetstream.JetStream) {
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: "limited", MaxWaiting: 1, MaxRequestBatch: 20, HeadersOnly: true}))(t)
	drain := func(batch jetstream.MessageBatch, err error) (n int, _ error) {
		for m := range must.Get(batch, err)(t).Messages() {
			if n++; len(m.Data()) > 0 || m.Headers().Get(nats.MsgSize) != "9" {
				t.Errorf("received the body %q and the headers %v", m.Data(), m.Headers())
			}
		}
		return n, batch.Error()
	}
	if n, err := drain(c.FetchNoWait(20)); n != 8 || err != nil {
		t.Errorf("fetched %d messages without waiting, want 8: %v", n, err)
	}
	_, err := drain(c.Fetch(21))
	wantError(t, err, "Exceeded MaxRequestBatch")
	refusal := must.Get(js.Conn().Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.limited", []byte("21"), startTimeout))(t)
	if refusal.Header.Get("Nats-Pending-Messages") != "" {
		t.Errorf("nats.js would take this refusal for a normal end: %v", refusal.Header)
	}
	must.Get(c.Fetch(1, jetstream.FetchMaxWait(startTimeout)))(t)
	_, err = drain(c.Fetch(1, jetstream.FetchMaxWait(9*time.Second))) // a longer one has a heartbeat, and gets no status
	wantError(t, err, "Exceeded MaxWaiting")
}

// nats stream view creates this consumer, and takes the first page that is not full for the end of the stream.
func virtualPager(t *testing.T, _ *deployment, js jetstream.JetStream) {
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
		Durable: "stream_pager_1", FilterSubject: ">", InactiveThreshold: time.Hour, MemoryStorage: true, Replicas: 1,
	}))(t)
	var got []string
	for range 2 {
		for m := range must.Get(c.FetchNoWait(5))(t).Messages() {
			got = append(got, string(m.Data()))
			must.Get(0, m.Ack())(t)
		}
	}
	if want := "us-east 1, us-east 2, us-east 3, eu-west 1, eu-west 2, eu-west 3, eu-west 4, us-east 4"; strings.Join(got, ", ") != want {
		t.Errorf("the pages have %q, want %s", got, want)
	}
	must.Get(0, js.DeleteConsumer(t.Context(), "ORDERS", "stream_pager_1"))(t)
}

// An application found ORDERS@eu-west by subject before virtual streams existed, and now finds ORDERS.
func virtualNativeConsumer(t *testing.T, _ *deployment, js jetstream.JetStream) {
	old := must.Get(js.CreateConsumer(t.Context(), "ORDERS@eu-west", jetstream.ConsumerConfig{Durable: "native", FilterSubject: "orders.>"}))(t)
	must.Get(0, fetchN(t, old, 1)[0].DoubleAck(t.Context()))(t)
	msgs := must.Get(must.Get(legacy(t, js).PullSubscribe("orders.>", "native"))(t).Fetch(1, nats.MaxWait(startTimeout)))(t)
	if got := string(msgs[0].Data); got != "eu-west 2" {
		t.Errorf("continued with %q", got)
	}
	c := must.Get(js.CreateOrUpdateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "native", FilterSubject: "orders.>"}))(t)
	awaitCounts(t, c, 2, 1)
}

func virtualDeadLetters(t *testing.T, w *deployment, js jetstream.JetStream) {
	cfg := jetstream.ConsumerConfig{Durable: "failing", FilterSubject: "orders.paid", MaxDeliver: 2, AckWait: 200 * time.Millisecond, DeliverPolicy: jetstream.DeliverLastPolicy}
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", cfg))(t)
	if n := must.Get(fetchN(t, c, 2)[1].Metadata())(t).NumDelivered; n != 2 {
		t.Errorf("the redelivery has the number %d", n)
	}
	retried := make(chan jetstream.Msg, 9)
	defer must.Get(c.Consume(func(m jetstream.Msg) { retried <- m }))(t).Stop()
	awaitMessages(t, js, "ORDERS-DLQ", 1)
	must.Get(w.nodes["eu-west"].Backend().RetryDead(t.Context(), api.RetryDeadRequest{Name: "failing", Region: "eu-west"}, func(api.Step) {}))(t)
	select {
	case m := <-retried:
		if m.Subject() != "orders.paid" || string(m.Data()) != "us-east 4" {
			t.Errorf("the retry is %q on %s", m.Data(), m.Subject())
		}
	case <-time.After(startTimeout):
		t.Error("the retry was not delivered")
	}
}

// The messages exceed the bytes of one pull, at which JetStream would drop one.
func virtualLastPerSubject(t *testing.T, w *deployment, js jetstream.JetStream) {
	const subjects = 30
	for i := range 2 * subjects {
		must.Get(js.Publish(t.Context(), fmt.Sprint("prices.", i%subjects), make([]byte, 64<<10)))(t)
	}
	c := must.Get(js.OrderedConsumer(t.Context(), "PRICES", jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy}))(t)
	seen := map[string]bool{}
	for m := range must.Get(c.FetchNoWait(100))(t).Messages() {
		seen[m.Subject()] = true
	}
	if len(seen) != subjects {
		t.Errorf("received %d of %d subjects", len(seen), subjects)
	}
}

// A subscriber learns from the heartbeat that it has lost messages while it was disconnected.
func virtualHeartbeatAfterResubscribing(t *testing.T, _ *deployment, js jetstream.JetStream) {
	cfg := &nats.ConsumerConfig{DeliverSubject: nats.NewInbox(), Heartbeat: 100 * time.Millisecond, AckPolicy: nats.AckNonePolicy, InactiveThreshold: startTimeout}
	must.Get(legacy(t, js).AddConsumer("ORDERS", cfg))(t)
	delivered := 0
	for range 2 {
		sub := must.Get(js.Conn().SubscribeSync(cfg.DeliverSubject))(t)
		m := must.Get(sub.NextMsg(startTimeout))(t)
		// On a busy machine, a heartbeat can precede the messages.
		for began := time.Now(); m.Reply != "" || delivered < 8; {
			if m.Reply != "" {
				delivered++
			}
			if time.Since(began) > startTimeout {
				t.Fatalf("%d of 8 messages were delivered", delivered)
			}
			m = must.Get(sub.NextMsg(startTimeout))(t)
		}
		if got := m.Header.Get("Nats-Last-Consumer"); got != "8" {
			t.Errorf("the heartbeat reports the consumer sequence %s, want 8", got)
		}
		must.Get(0, sub.Unsubscribe())(t)
		time.Sleep(time.Second) // the broker drops the subscription in the background, with no visible effect
	}
}

// A job that only fetches what is available must still count as a member, and receive the other regions' messages.
func virtualPeriodicJob(t *testing.T, _ *deployment, js jetstream.JetStream) {
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "periodic"}))(t)
	in := new(inbox)
	run := func() {
		for m := range must.Get(c.FetchNoWait(100))(t).Messages() {
			in.ack(m)
		}
	}
	if run(); len(in.all()) < 4 {
		t.Errorf("the first run received %v, want at least this region's messages", in.all())
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error { // no request is waiting meanwhile
		remote := must.Get(js.Consumer(ctx, "ORDERS@us-east", "periodic"))(t).CachedInfo()
		if remote.Paused {
			return errors.New("the work on the log of us-east has not moved to the job's region")
		}
		return nil
	})
	testkit.Await(t, startTimeout, func(context.Context) error {
		if run(); len(in.all()) < 8 {
			return fmt.Errorf("received %v", in.all())
		}
		return nil
	})
}
