package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/natstest"
)

// oldServer starts a plain NATS server.
func oldServer(t testing.TB, change ...func(*server.Options)) *server.Server {
	t.Helper()
	opts := &server.Options{ServerName: "old", JetStream: true}
	for _, c := range change {
		c(opts)
	}
	return natstest.Start(t, opts)
}

// sales publishes n numbered messages, and deletes some.
func sales(t testing.TB, js jetstream.JetStream, n int, gone ...uint64) jetstream.Stream {
	t.Helper()
	s, err := js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: "SALES", Subjects: []string{"sales.>"}})
	if err != nil {
		t.Fatal(err)
	}
	before := int(s.CachedInfo().State.LastSeq)
	for i := before; i < before+n; i++ {
		m := nats.NewMsg(fmt.Sprintf("sales.%d.eu", i%7))
		m.Header.Set("Zebra", "z")
		m.Header.Set("Nats-Msg-Id", fmt.Sprint("id", i))
		m.Header.Set("apple", "a")
		m.Data = []byte(fmt.Sprint("sale ", i))
		if _, err := js.PublishMsgAsync(m); err != nil {
			t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	for _, seq := range gone {
		if err := s.DeleteMsg(t.Context(), seq); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func newSales(t testing.TB, regions ...geo.Region) *deployment {
	return newDeployment(t, func(c *configs.Config) {
		c.Logs = []configs.Log{{Name: "SALES", Topics: []geo.Topic{"sales.>"}}, {Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
	}, regions...)
}

func (w *deployment) take(region geo.Region, op api.MigrateRequest) (api.Outcome, error) {
	op.Log, op.Region = "SALES", region
	return w.nodes[region].Backend().TakeLog(w.t.Context(), op, ignoreSteps)
}

// A migration preserves offsets, subjects, headers, times and consumers, and is replicated. After the cut-over,
// publishers write to the log.
func TestStreamMigration(t *testing.T) {
	t.Parallel()
	w := newSales(t, "us-east", "eu-west")
	old := oldServer(t)
	there := dial(t, old.ClientURL())
	stream := sales(t, there, 3000, 1, 2, 500, 501, 2999, 3000)
	half, err := there.CreateConsumer(t.Context(), "SALES", jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, FilterSubject: "sales.*.eu"})
	if err != nil {
		t.Fatal(err)
	}
	some, err := half.Fetch(1000)
	if err != nil {
		t.Fatal(err)
	}
	for m := range some.Messages() {
		if err := m.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	op := api.MigrateRequest{From: old.ClientURL()}
	dry := op
	dry.DryRun = true
	if out, err := w.take("us-east", dry); err != nil {
		t.Fatal(out, err)
	}
	if out, err := w.take("us-east", op); err != nil || out.Entries != 2994 {
		t.Fatal(out, err)
	}
	w.wantSalesBlocked("us-east")
	if _, err := there.Publish(t.Context(), "sales.late", []byte("late")); err != nil {
		t.Fatal(err)
	}
	w.holds("eu-west", "SALES@us-east", 3001)
	out, err := w.take("us-east", api.MigrateRequest{CutOver: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(out.Text, out.Undo)
	here := w.client("us-east")
	ack, err := here.Publish(t.Context(), "sales.new", nil)
	if err != nil || ack.Stream != "SALES@us-east" || ack.Sequence != 3002 {
		t.Errorf("the first message after the cut-over: %+v, %v", ack, err)
	}
	w.holds("eu-west", "SALES@us-east", 3002)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.sameMessages(region, stream, 3, 499, 502, 1024, 1025, 2998, 3001)
		w.noMessages(region, 1, 2, 500, 501, 2999, 3000)
	}
	next, err := here.Consumer(t.Context(), "SALES@us-east", "billing")
	if err != nil {
		t.Fatal(err)
	}
	m, err := next.Next(jetstream.FetchMaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	if about, _ := m.Metadata(); about.Sequence.Stream != 1005 { // after 1,000 messages and four gaps
		t.Errorf("billing resumes at %d", about.Sequence.Stream)
	}
	repeated := nats.NewMsg("sales.late")
	repeated.Header.Set("Nats-Msg-Id", "id2997")
	if ack, err := here.PublishMsg(t.Context(), repeated); err != nil || !ack.Duplicate {
		t.Errorf("a retry across the cut-over: %+v, %v", ack, err)
	}

	// eu-west migrates another stream, whose server is lost before the cut-over.
	if _, err := there.CreateStream(t.Context(), jetstream.StreamConfig{Name: "RETURNS", Subjects: []string{"sales.returns"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := there.Publish(t.Context(), "sales.returns", nil); err != nil {
		t.Fatal(err)
	}
	op.Stream = "RETURNS"
	if out, err := w.take("eu-west", op); err != nil {
		t.Fatal(out, err)
	}
	old.Shutdown()
	if out, err := w.take("eu-west", api.MigrateRequest{CutOver: true}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("cut-over from a server that is down: %+v, %v", out, err)
	}
	if out, err := w.take("eu-west", api.MigrateRequest{CutOver: true, Lost: true}); err != nil {
		t.Fatal(out, err)
	}
	if ack, err := w.client("eu-west").Publish(t.Context(), "sales.new", nil); err != nil || ack.Sequence != 2 {
		t.Errorf("the first message without the old server: %+v, %v", ack, err)
	}
}

// wantSalesBlocked checks that the log rejects a publish.
func (w *deployment) wantSalesBlocked(region geo.Region) {
	w.t.Helper()
	if ack, err := w.client(region).Publish(w.t.Context(), "sales.x", nil, jetstream.WithRetryAttempts(0)); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		w.t.Errorf("the log accepted a message during the migration: %+v, %v", ack, err)
	}
}

// sameMessages compares a region's log with the stream.
func (w *deployment) sameMessages(region geo.Region, stream jetstream.Stream, at ...uint64) {
	w.t.Helper()
	copied, err := w.client(region).Stream(w.t.Context(), "SALES@us-east")
	if err != nil {
		w.t.Fatal(err)
	}
	for _, seq := range at {
		want, err := stream.GetMsg(w.t.Context(), seq)
		if err != nil {
			w.t.Fatal(err)
		}
		got, err := copied.GetMsg(w.t.Context(), seq)
		if err != nil {
			w.t.Errorf("%s has no message %d: %v", region, seq, err)
			continue
		}
		id, stored := got.Header.Get("Gq-Nats-Msg-Id"), got.Header.Get("Geomq-Time")
		if region == "us-east" { // an origin escapes nothing
			id, stored = got.Header.Get("Nats-Msg-Id"), fmt.Sprint(got.Time.UnixNano())
		}
		if got.Subject != want.Subject || string(got.Data) != string(want.Data) || got.Header.Get("Zebra") != want.Header.Get("Zebra") ||
			got.Header.Get("apple") != want.Header.Get("apple") || id != want.Header.Get("Nats-Msg-Id") ||
			stored != fmt.Sprint(want.Time.UnixNano()) || got.Time.Sub(want.Time).Abs() > time.Second {
			w.t.Errorf("message %d in %s is %+v, and was %+v", seq, region, got, want)
		}
	}
}

func (w *deployment) noMessages(region geo.Region, at ...uint64) {
	w.t.Helper()
	copied, err := w.client(region).Stream(w.t.Context(), "SALES@us-east")
	if err != nil {
		w.t.Fatal(err)
	}
	for _, seq := range at {
		if m, err := copied.GetMsg(w.t.Context(), seq); !errors.Is(err, jetstream.ErrMsgNotFound) {
			w.t.Errorf("%s has a message at %d, where the stream had none: %+v, %v", region, seq, m, err)
		}
	}
}

// A migration is aborted and resumed, while the stream is purged, its server is down and the node restarts.
func TestStreamMigrationAbortAndResume(t *testing.T) {
	t.Parallel()
	w := newSales(t, "us-east")
	dataDir := t.TempDir()
	port := -1
	start := func() (*server.Server, jetstream.JetStream) {
		s := oldServer(t, func(o *server.Options) { o.StoreDir, o.Port = dataDir, port })
		port = s.Addr().(*net.TCPAddr).Port
		return s, dial(t, s.ClientURL())
	}
	old, there := start()
	op := api.MigrateRequest{From: old.ClientURL()}

	if _, err := there.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SALES", Subjects: []string{"sales.>"}}); err != nil {
		t.Fatal(err)
	}
	for _, o := range []api.MigrateRequest{op, {Abort: true}} { // nothing was copied
		if out, err := w.take("us-east", o); err != nil {
			t.Fatal(out, err)
		}
	}
	w.awaitSalesOpen("us-east", true)
	if err := there.DeleteStream(t.Context(), "SALES"); err != nil {
		t.Fatal(err)
	}

	stream := sales(t, there, 2000)
	if err := stream.Purge(t.Context(), jetstream.WithPurgeSequence(1501)); err != nil {
		t.Fatal(err)
	}
	if out, err := w.take("us-east", op); err != nil || out.Entries != 500 {
		t.Fatal(out, err)
	}
	if err := stream.Purge(t.Context()); err != nil { // copied messages stay in the log
		t.Fatal(err)
	}
	sales(t, there, 10)
	old.Shutdown()
	old.WaitForShutdown()
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitSalesOpen("us-east", false)
	testkit.Await(t, startTimeout, func(context.Context) error {
		if l := w.salesLog("us-east"); l.State != api.LogMigrating || l.Taking == nil || l.Taking.Problem == "" {
			return fmt.Errorf("the status does not report that the old server is down: %+v", l)
		}
		return nil
	})
	_, there = start()
	stream = sales(t, there, 10)
	w.holds("us-east", "SALES@us-east", 2020)

	if out, err := w.take("us-east", api.MigrateRequest{Abort: true}); err != nil {
		t.Fatal(out, err)
	}
	w.awaitSalesOpen("us-east", false)
	if _, err := there.Publish(t.Context(), "sales.after", nil); err != nil {
		t.Errorf("the stream isn't as it was: %v", err)
	}
	op.CutOver = true
	if out, err := w.take("us-east", op); err != nil {
		t.Fatal(out, err)
	}
	w.awaitSalesOpen("us-east", true)
	w.sameMessages("us-east", stream, 2001, 2020, 2021)
	if l := w.salesLog("us-east"); l.First != 1501 || l.Entries != 500+21 {
		t.Errorf("the log has %d entries from %d on", l.Entries, l.First)
	}
	if _, err := there.Publish(t.Context(), "sales.after", nil, jetstream.WithRetryAttempts(0)); err == nil {
		t.Error("the old stream still accepts messages")
	}
	if out, err := w.take("us-east", api.MigrateRequest{Abort: true}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("aborting after the cut-over: %+v, %v", out, err)
	}
	if out, err := w.take("us-east", api.MigrateRequest{CutOver: true}); err != nil {
		t.Errorf("consumers can't be moved again: %+v, %v", out, err)
	}
}

func (w *deployment) salesLog(region geo.Region) api.Log {
	for _, l := range w.nodes[region].Backend().Local().Logs {
		if l.Log == "SALES" && l.Origin == l.Region {
			return l
		}
	}
	return api.Log{}
}

// awaitSalesOpen waits until the log accepts or rejects publishes, as given. It stores no message.
func (w *deployment) awaitSalesOpen(region geo.Region, open bool) {
	w.t.Helper()
	js := w.client(region)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "sales.x", nil, jetstream.WithExpectLastSequence(1<<62), jetstream.WithRetryAttempts(0))
		if closed := errors.Is(err, jetstream.ErrNoStreamResponse); closed == open {
			return fmt.Errorf("the log is closed: %v (%w)", closed, err)
		}
		return nil
	})
}

// The nats CLI creates streams that allow direct gets. A direct get adds headers that the log's copy does not have.
func TestStreamMigrationWithDirectGets(t *testing.T) {
	t.Parallel()
	w := newSales(t, "us-east")
	old := oldServer(t)
	there := dial(t, old.ClientURL())
	config := sales(t, there, 10).CachedInfo().Config
	config.AllowDirect = true
	stream, err := there.UpdateStream(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	for _, op := range []api.MigrateRequest{{From: old.ClientURL()}, {CutOver: true}} {
		op.Log, op.Region = "SALES", "us-east"
		if _, err := w.nodes["us-east"].Backend().TakeLog(ctx, op, ignoreSteps); err != nil {
			t.Fatalf("%v: %+v", err, w.salesLog("us-east").Taking)
		}
	}
	w.awaitSalesOpen("us-east", true)
	w.sameMessages("us-east", stream, 1, 10)
}

// The operation fails on a permanent error, and succeeds once its cause is removed.
func TestStreamMigrationFailsOnPermanentError(t *testing.T) {
	t.Parallel()
	w := newSales(t, "us-east")
	old := oldServer(t, func(o *server.Options) { o.MaxPayload = 4 << 20 })
	there := dial(t, old.ClientURL())
	stream := sales(t, there, 10)
	large, err := there.Publish(t.Context(), "sales.large", make([]byte, 2<<20))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	op := api.MigrateRequest{Log: "SALES", Region: "us-east", From: old.ClientURL(), CutOver: true}
	if _, err := w.nodes["us-east"].Backend().TakeLog(ctx, op, ignoreSteps); err == nil || !strings.Contains(err.Error(), "broker.max_payload") {
		t.Fatalf("the operation does not report the oversized message: %v", err)
	}
	if err := stream.DeleteMsg(t.Context(), large.Sequence); err != nil {
		t.Fatal(err)
	}
	if out, err := w.take("us-east", op); err != nil {
		t.Fatal(out, err)
	}
	w.sameMessages("us-east", stream, 1, 10)
}

// Each of these settings affects the consumer that copies the stream, or the probe that finds its end.
func TestStreamMigrationWarnsAboutRestrictiveSettings(t *testing.T) {
	t.Parallel()
	streams := map[geo.LogName]func(*jetstream.StreamConfig){
		"sealed":        func(c *jetstream.StreamConfig) { c.Sealed = true },
		"max_consumers": func(c *jetstream.StreamConfig) { c.MaxConsumers = 1 },
		"consumer_limits": func(c *jetstream.StreamConfig) {
			c.ConsumerLimits = jetstream.StreamConsumerLimits{InactiveThreshold: 20 * time.Second, MaxAckPending: 5}
		},
		"discard": func(c *jetstream.StreamConfig) { c.Discard, c.MaxMsgs, c.MaxMsgSize = jetstream.DiscardNew, 1, 64 },
		"no_ack":  func(c *jetstream.StreamConfig) { c.NoAck = true },
	}
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = nil
		for name := range streams {
			c.Logs = append(c.Logs, configs.Log{Name: name, Topics: []geo.Topic{geo.Topic(name)}})
		}
	}, "us-east")
	old := oldServer(t)
	there, here := dial(t, old.ClientURL()), w.client("us-east")
	for name, restrict := range streams {
		t.Run(string(name), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // expires before an abandoned consumer does
			defer cancel()
			setting := string(name)
			config := jetstream.StreamConfig{Name: setting, Subjects: []string{setting}}
			_, err := there.CreateStream(ctx, config)
			if err == nil {
				_, err = there.Publish(ctx, setting, []byte("old"))
			}
			if restrict(&config); err == nil {
				_, err = there.UpdateStream(ctx, config)
			}
			if err != nil {
				t.Fatal(err)
			}
			warned := false
			op := api.MigrateRequest{Log: name, Region: "us-east", From: old.ClientURL(), CutOver: true}
			_, err = w.nodes["us-east"].Backend().TakeLog(ctx, op, func(s api.Step) { warned = warned || s.Feature == setting })
			next := uint64(2)
			if config.NoAck {
				if next = 1; !errors.Is(err, api.ErrRefused) {
					t.Fatalf("got %v, want a refusal", err)
				}
			} else if err != nil || !warned && !config.Sealed {
				t.Fatalf("warned: %v, error: %v", warned, err)
			}
			if ack, err := here.Publish(ctx, setting, nil); err != nil || ack.Sequence != next {
				t.Errorf("the log's next message: %+v, %v; want offset %d", ack, err, next)
			}
		})
	}
}
