package broker

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/client"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var (
	payments = geo.CommitLog{Log: "PAYMENTS", Queue: geo.SoleQueue, Origin: "us-east"}
	// reader may read ORDERS and nothing else.
	reader = users.Team{Name: "reader", Read: []geo.LogName{"ORDERS"}}
)

// withPayments adds a log that no team may use.
func withPayments(t *testing.T, b *Broker, replicas int) *CommitLog {
	t.Helper()
	l, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: payments, Topics: []geo.Topic{"payments.>"}, Replicas: replicas})
	if err != nil {
		t.Fatal(err)
	}
	publishUnlisted(t, b, "payments.x")
	return l
}

// publishUnlisted publishes as a client without a team.
func publishUnlisted(t *testing.T, b *Broker, subject string) {
	t.Helper()
	js, err := testkit.JetStream(connect(t, b))
	if err == nil {
		_, err = js.Publish(deadline(t), subject, nil, jetstream.WithRetryAttempts(40)) // the log's leader may not have propagated yet
	}
	if err != nil {
		t.Fatal(err)
	}
}

// This includes what it can make JetStream publish.
func TestTeamIsLimitedToItsRights(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Users = teamed(t, reader, stock)
	b, origin, _ := regionOf(t, cfg)
	checkTeamIsolation(t, b, b, origin, withPayments(t, b, 1))
}

// Another broker may lead the log.
func TestTeamIsLimitedToItsRightsInCluster(t *testing.T) {
	t.Parallel()
	cfgs := clusterConfigs(t)
	for i := range cfgs {
		cfgs[i].Users = teamed(t, reader, stock)
	}
	brokers := openBrokers(t, cfgs)
	var origin, other *CommitLog
	for _, b := range brokers {
		var err error
		if origin, err = b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
		other = withPayments(t, b, 3)
	}
	for range 10 {
		publishUnlisted(t, brokers[0], "orders.a")
	}
	checkTeamIsolation(t, brokers[0], brokers[1], origin, other)
}

// checkTeamIsolation tries every forbidden operation as team "reader" on b, while another client consumes on another
// broker.
func checkTeamIsolation(t *testing.T, b, elsewhere *Broker, readable, other *CommitLog) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	theirs := consumerOf(t, elsewhere, "theirs")
	before, untouched := extentOf(t, readable), extentOf(t, other)

	c, js := inTeam(t, b, reader.Name)
	log, err := js.Stream(ctx, orders.Stream())
	if err != nil {
		t.Fatal(err)
	}
	mine, err := log.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "mine"})
	if err != nil {
		t.Fatal(err)
	}
	for _, subject := range []string{"payments.x", "orders.x"} {
		began := time.Now()
		if _, err := js.Publish(ctx, subject, nil, jetstream.WithRetryAttempts(0)); !errors.Is(err, jetstream.ErrNoStreamResponse) || time.Since(began) > must.Bound(2*time.Second) {
			t.Errorf("publish to %s: %v after %v", subject, err, time.Since(began))
		}
	}
	checkRefusals(t, js, log)
	readOnlyUserCannotWrite(t, b)

	// JetStream publishes responses and deliveries to these subjects.
	targets := []string{
		"payments.x", "orders.x", "$JS.API.STREAM.PURGE." + payments.Stream(), "$JS.API.STREAM.DELETE." + orders.Stream(),
		"$JS.us-east.API.STREAM.PURGE." + orders.Stream(), "geomq.raw.STREAM.PURGE." + orders.Stream(), "geomq.judged.STREAM.PURGE." + orders.Stream(),
		"geomq.teams.STREAM.PURGE." + orders.Stream(), "$JS.API.CONSUMER.DELETE." + orders.Stream() + ".theirs",
		"$JS.ACK." + orders.Stream() + ".theirs.1.5.5.1.0", "geomq.to.stock.news", "geomq.of.stock.$JS.API.DIRECT.GET." + payments.Stream(),
	}
	sub, err := first(inTeam(t, b, stock.Name)).SubscribeSync(">")
	if err != nil {
		t.Fatal(err)
	}
	for i, target := range targets {
		for _, query := range []struct{ subject, body string }{
			{"DIRECT.GET." + orders.Stream() + ".orders.a", ""}, {"DIRECT.GET." + orders.Stream(), `{"seq":1}`}, {"DIRECT.GET." + orders.Stream(), `{"multi_last":["orders.>"]}`},
			{"CONSUMER.MSG.NEXT." + orders.Stream() + ".mine", `{"batch":1,"no_wait":true}`}, {"STREAM.INFO." + orders.Stream(), ""}, {"STREAM.MSG.GET." + orders.Stream(), `{"seq":1}`},
		} {
			if err := c.PublishRequest("$JS.API."+query.subject, target, []byte(query.body)); err != nil {
				t.Fatal(err)
			}
		}
		push := jetstream.ConsumerConfig{Name: "push" + string(rune('a'+i)), DeliverSubject: target, AckPolicy: jetstream.AckNonePolicy}
		_, _ = log.CreatePushConsumer(ctx, push) // JetStream refuses some of these subjects
	}
	// The ack subjects of another client's consumer are easy to guess.
	for _, subject := range []string{"$JS.ACK." + orders.Stream() + ".theirs.1.5.5.1.0", "$JS.ACK.us-east.x." + orders.Stream() + ".theirs.1.5.5.1.0"} {
		for _, body := range []string{"+ACK", "+TERM", "+NXT"} {
			if err := c.PublishRequest(subject, "_INBOX.x", []byte(body)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, endpoint := range []string{"CONSUMER.RESET.", "CONSUMER.DELETE.", "CONSUMER.INFO.", "CONSUMER.PAUSE.", "CONSUMER.MSG.NEXT."} {
		if m, err := c.Request("$JS.API."+endpoint+orders.Stream()+".theirs", []byte(`{"seq":2}`), 300*time.Millisecond); err == nil && !strings.Contains(string(m.Data), `"error"`) {
			t.Errorf("%s: %s", endpoint, m.Data)
		}
	}
	// Requests are answered in order, so these wait for all earlier ones.
	if _, err := mine.Info(ctx); err != nil {
		t.Error(err)
	}
	if _, err := log.GetMsg(ctx, 1); err != nil {
		t.Error(err)
	}
	if now := extentOf(t, readable); now.Range() != before.Range() || now.Entries != before.Entries {
		t.Errorf("ORDERS was %+v, and is %+v", before, now)
	}
	if now := extentOf(t, other); now.Range() != untouched.Range() || now.Entries != untouched.Entries {
		t.Errorf("PAYMENTS was %+v, and is %+v", untouched, now)
	}
	if info, err := theirs.Info(ctx); err != nil || info.AckFloor.Stream != 0 || info.NumAckPending != 5 || info.Paused {
		t.Errorf("a foreign consumer: %+v, %v", info, err)
	}
	if m, err := sub.NextMsg(50 * time.Millisecond); err == nil {
		t.Errorf("another team received %s: %s", m.Subject, m.Data)
	}
}

// readOnlyUserCannotWrite reads a log that no team may read, and names topics as reply subjects. checkTeamIsolation
// checks that the logs are unchanged.
func readOnlyUserCannotWrite(t *testing.T, b *Broker) {
	t.Helper()
	c, js := inTeam(t, b, "viewer")
	for _, target := range []string{"payments.x", "orders.x"} {
		if err := c.PublishRequest("$JS.API.DIRECT.GET."+payments.Stream(), target, []byte(`{"seq":1}`)); err != nil {
			t.Fatal(err)
		}
	}
	consumer, err := js.CreateConsumer(deadline(t), payments.Stream(), jetstream.ConsumerConfig{})
	if err != nil {
		t.Fatal(err)
	}
	if err := nextOf(t, consumer).DoubleAck(deadline(t)); err != nil {
		t.Error(err)
	}
}

// checkRefusals checks that forbidden requests fail immediately and name an alternative.
func checkRefusals(t *testing.T, js jetstream.JetStream, log jetstream.Stream) {
	t.Helper()
	ctx := deadline(t)
	make := func(cfg jetstream.StreamConfig) error {
		cfg.Name = "MINE"
		_, err := js.CreateStream(ctx, cfg)
		return err
	}
	_, unread := js.Stream(ctx, payments.Stream())
	_, hidden := js.CreateConsumer(ctx, payments.Stream(), jetstream.ConsumerConfig{Durable: "mine"})
	for what, c := range map[string]struct {
		err  error
		want string
	}{
		"another log":            {unread, "may not read PAYMENTS@us-east"},
		"a consumer on it":       {hidden, "may not read PAYMENTS@us-east"},
		"purge":                  {log.Purge(ctx), "geomq log purge ORDERS"},
		"delete a message":       {log.DeleteMsg(ctx, 1), "geomq log delete ORDERS"},
		"delete the log":         {js.DeleteStream(ctx, orders.Stream()), "geomq log retire ORDERS"},
		"a log's topic":          {make(jetstream.StreamConfig{Subjects: []string{"orders.>"}}), "orders.>"},
		"another log's topic":    {make(jetstream.StreamConfig{Subjects: []string{"payments.x"}}), "payments.>"},
		"republishing":           {make(jetstream.StreamConfig{Subjects: []string{"a"}, RePublish: &jetstream.RePublish{Source: ">", Destination: "payments.x"}}), "payments.>"},
		"a mirror":               {make(jetstream.StreamConfig{Mirror: &jetstream.StreamSource{Name: orders.Stream()}}), "consumer"},
		"a source":               {make(jetstream.StreamConfig{Sources: []*jetstream.StreamSource{{Name: orders.Stream()}}}), "consumer"},
		"a source by an account": {make(jetstream.StreamConfig{Sources: []*jetstream.StreamSource{{Name: "X", External: &jetstream.ExternalStream{APIPrefix: "$JS.API", DeliverPrefix: "d"}}}}), "this region directly"},
	} {
		if c.err == nil || !strings.Contains(c.err.Error(), c.want) {
			t.Errorf("%s: %v, which should say %q", what, c.err, c.want)
		}
	}
}

// consumerOf creates a consumer outside all teams, with five unacknowledged deliveries.
func consumerOf(t *testing.T, b *Broker, name string) jetstream.Consumer {
	t.Helper()
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	c, err := js.CreateConsumer(deadline(t), orders.Stream(), jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		nextOf(t, c)
	}
	return c
}

func first(c *nats.Conn, _ jetstream.JetStream) *nats.Conn { return c }

// Both teams use the same names.
func TestTeamsDoNotSeeEachOther(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	other := shop
	other.Name = "other"
	cfg.Users = teamed(t, shop, other)
	b, _, _ := regionOf(t, cfg)
	ctx := deadline(t)
	c, js := inTeam(t, b, "shop")
	d, theirs := inTeam(t, b, "other")
	for _, js := range []jetstream.JetStream{js, theirs} {
		if _, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "conf"}); err != nil {
			t.Fatal(err)
		}
	}
	reader := func(js jetstream.JetStream, topic string) jetstream.Consumer {
		c, err := js.CreateConsumer(ctx, orders.Stream(), jetstream.ConsumerConfig{Durable: "reader", FilterSubject: topic})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	mine, its := reader(js, "orders.a"), reader(theirs, "orders.b")
	if a, b := mine.CachedInfo().NumPending, its.CachedInfo().NumPending; a != 10 || b != 0 {
		t.Errorf("consumers of the same name have %d and %d to read, want 10 and 0", a, b)
	}
	var streams, consumers []string
	for name := range theirs.StreamNames(ctx).Name() {
		streams = append(streams, name)
	}
	log, err := theirs.Stream(ctx, orders.Stream())
	if err != nil {
		t.Fatal(err)
	}
	for info := range log.ListConsumers(ctx).Info() {
		consumers = append(consumers, info.Name)
	}
	if got := strings.Join(append(streams, consumers...), " "); got != "KV_conf ORDERS@eu-west ORDERS@us-east reader" {
		t.Errorf("a team's lists name %s", got)
	}
	received, err := d.SubscribeSync("news")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Flush(), c.Publish("news", nil), c.Flush()); err != nil {
		t.Fatal(err)
	}
	if m, err := received.NextMsg(50 * time.Millisecond); err == nil {
		t.Errorf("a team received another team's message: %s", m.Subject)
	}
}

// The change applies at run time and after a restart.
func TestTeamRightsCanChange(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Users = teamed(t, stock)
	b, _, _ := regionOf(t, cfg)
	withPayments(t, b, 1)
	_, js := inTeam(t, b, "stock")
	may := func(when, topics, logs string) {
		t.Helper()
		for topic, log := range map[string]string{"orders.x": orders.Stream(), "payments.x": payments.Stream()} {
			_, err := js.Publish(deadline(t), topic, nil, jetstream.WithRetryAttempts(0))
			if want := strings.Contains(topics, topic); (err == nil) != want {
				t.Errorf("%s: publish to %s: %v", when, topic, err)
			}
			_, err = js.CreateConsumer(deadline(t), log, jetstream.ConsumerConfig{})
			if want := strings.Contains(logs, log); (err == nil) != want {
				t.Errorf("%s it reads %s: %v", when, log, err)
			}
		}
	}
	may("at first", "", "")
	if _, err := js.CreateKeyValue(deadline(t), jetstream.KeyValueConfig{Bucket: "conf"}); err != nil {
		t.Fatal(err)
	}
	more := stock
	more.Publish, more.Read = []geo.Topic{"orders.>", "orders.x", "payments.>"}, []geo.LogName{"ORDERS"}
	if err := b.SetUsers(teamed(t, more, shop)); err != nil {
		t.Fatal(err)
	}
	_, js = inTeam(t, b, "stock") // its password has another hash
	before := extentOf(t, must.Get(b.Lookup(deadline(t), orders))(t))
	may("with more rights", "orders.x payments.x", orders.Stream())
	if now := extentOf(t, must.Get(b.Lookup(deadline(t), orders))(t)); now.Last != before.Last+1 {
		t.Errorf("one message is stored %d times", now.Last-before.Last)
	}
	less := stock
	less.Publish = []geo.Topic{"payments.>"}
	if err := b.SetUsers(teamed(t, less, shop)); err != nil {
		t.Fatal(err)
	}
	_, js = inTeam(t, b, "stock")
	may("with fewer rights", "payments.x", "")
	if err := b.Restart(deadline(t)); err != nil {
		t.Fatal(err)
	}
	_, js = inTeam(t, b, "stock")
	may("after a restart", "payments.x", "")
	if _, err := js.KeyValue(deadline(t), "conf"); err != nil {
		t.Errorf("the bucket after a restart: %v", err)
	}
	c, js := inTeam(t, b, "shop")
	useLog(t, c, js)
}

func TestBlockedLogRejectsTeamImmediately(t *testing.T) {
	t.Parallel()
	b, origin, _ := teamRegion(t)
	_, js := inTeam(t, b, "shop")
	if err := b.Block([]geo.Topic{"orders.>"}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish(deadline(t), "orders.x", nil, jetstream.WithRetryAttempts(0)); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("publish: %v", err)
	}
	if err := client.CheckRight(deadline(t), js.Conn(), "orders.x"); err != nil {
		t.Errorf("a closed log is reported as a missing right: %v", err)
	}
	if err := b.gate.Admit([]geo.Topic{"orders.>"}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish(deadline(t), "orders.x", nil); err != nil || extentOf(t, origin).Last != 11 {
		t.Errorf("it ends at %d, %v", extentOf(t, origin).Last, err)
	}
	if err := b.gate.Withhold([]string{orders.Stream()}, "ask the master"); err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateConsumer(deadline(t), orders.Stream(), jetstream.ConsumerConfig{}); err == nil || !strings.Contains(err.Error(), "ask the master") {
		t.Errorf("a log that is withheld: %v", err)
	}
}

// The member waits for admission and uses package client.
func TestTeamConsumesAsGroupMember(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Users, cfg.Groups = teamed(t, shop), []string{billing.Name}
	b, origin, _ := regionOf(t, cfg)
	if err := errOf(origin.MakeConsumer(deadline(t), billing)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(deadline(t))
	login := []nats.Option{nats.UserInfo("of-shop", "secret")}
	done := make(chan geo.Offset, 100)
	var working sync.WaitGroup
	working.Go(func() {
		err := client.Work(ctx, client.WorkConfig{URL: b.URL(), Group: billing.Name, Options: login}, func(_ context.Context, r client.Received) error {
			done <- r.Offset
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	await(t, func() bool {
		c, err := origin.Consumer(deadline(t), billing.Name)
		return err == nil && c.Waiting > 0
	})
	if len(done) > 0 {
		t.Error("a member received messages before it was admitted")
	}
	if err := origin.ResumeConsumer(deadline(t), billing.Name); err != nil {
		t.Fatal(err)
	}
	for o := range geo.Offset(10) {
		if got := <-done; got != o+1 {
			t.Errorf("processed %d, want %d", got, o+1)
		}
	}
	await(t, func() bool {
		acked, err := origin.Acked(billing.Name)
		return err == nil && acked.Last == 10 && len(acked.Open) == 0
	})
	cancel()
	working.Wait()

	read := 0
	err := client.Follow(deadline(t), client.FollowConfig{URL: b.URL(), Log: "ORDERS", Max: 20, Options: login}, func(client.Received) error { read++; return nil })
	if err != nil || read != 20 {
		t.Errorf("read %d entries of both regions, %v", read, err)
	}
}

// They are listed and blocked together with other clients' streams.
func TestOwnStreamsIncludeTeams(t *testing.T) {
	t.Parallel()
	b, _, _ := teamRegion(t)
	_, js := inTeam(t, b, "shop")
	bucket, err := js.CreateKeyValue(deadline(t), jetstream.KeyValueConfig{Bucket: "conf"})
	if err != nil {
		t.Fatal(err)
	}
	put := func() error { _, err := bucket.Put(deadline(t), "a", []byte("1")); return err }
	if err := put(); err != nil {
		t.Fatal(err)
	}
	own, err := b.OwnStreams(deadline(t))
	if err != nil || len(own) != 1 || own[0].String() != "shop/KV_conf" || own[0].Bytes == 0 {
		t.Fatalf("own streams: %+v, %v", own, err)
	}
	if err := b.BlockOwn("the disk is full", own); err != nil {
		t.Fatal(err)
	}
	if err := put(); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("put while closed: %v", err)
	}
	if _, err := js.CreateKeyValue(deadline(t), jetstream.KeyValueConfig{Bucket: "more"}); err == nil || !strings.Contains(err.Error(), "the disk is full") {
		t.Errorf("another bucket: %v", err)
	}
	if err := errors.Join(b.AdmitOwn(own), put()); err != nil {
		t.Errorf("open again: %v", err)
	}
}
