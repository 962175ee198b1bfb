package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// shop may use the log of these tests, stock may not.
var (
	shop  = users.Team{Name: "shop", Publish: []geo.Topic{"orders.>"}, Read: []geo.LogName{"ORDERS"}, Groups: []string{billing.Name}}
	stock = users.Team{Name: "stock"}
)

// teamed returns a directory with a user "of-TEAM" for each team, and the read-only user "of-viewer".
func teamed(t testing.TB, teams ...users.Team) *users.Directory {
	t.Helper()
	list := []users.User{{Name: "of-viewer", Password: hashed(t, "secret"), Rights: users.RightsRead}}
	for _, team := range teams {
		list = append(list, users.User{Name: "of-" + team.Name, Password: hashed(t, "secret"), Team: team.Name})
	}
	d, err := users.New(list, teams, false)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// inTeam connects as a user of a team.
func inTeam(t testing.TB, b *Broker, team string) (*nats.Conn, jetstream.JetStream) {
	t.Helper()
	c := connect(t, b, nats.UserInfo("of-"+team, "secret"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	js, err := testkit.JetStream(c)
	if err != nil {
		t.Fatal(err)
	}
	return c, js
}

// teamRegion is region with teams.
func teamRegion(t *testing.T) (b *Broker, origin, replica *CommitLog) {
	t.Helper()
	cfg := testConfig(t, "us-east")
	cfg.Users = teamed(t, shop, stock)
	return regionOf(t, cfg)
}

// It covers each consumption style of nats.go.
func TestTeamUsesLogLikeAnyClient(t *testing.T) {
	t.Parallel()
	b, _, _ := teamRegion(t)
	c, js := inTeam(t, b, "shop")
	useLog(t, c, js)
	useOwn(t, js, 1)
}

// Teams use a log and their own streams through each broker.
func TestTeamsInCluster(t *testing.T) {
	t.Parallel()
	cfgs := clusterConfigs(t)
	for i := range cfgs {
		cfgs[i].Users = teamed(t, shop, stock)
	}
	brokers := openBrokers(t, cfgs)
	for _, b := range brokers {
		if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
	}
	for i, b := range brokers {
		c, js := inTeam(t, b, "shop")
		useLog(t, c, js)
		useOwn(t, js, 1+i)
		fetchOneByOne(t, js, fmt.Sprint("single", i))
		wantLocalPulls(t, c, "$JS.API.")
		wantLocalPulls(t, c, "$JS."+b.cfg.Cluster+".API.")
	}
}

// wantLocalPulls checks that a pull request is mapped to the client's broker. Relayed by any broker, batches could overtake each other.
func wantLocalPulls(t *testing.T, c *nats.Conn, api string) {
	t.Helper()
	traces := must.Get(c.SubscribeSync(nats.NewInbox()))(t)
	header := nats.Header{server.MsgTraceDest: {traces.Subject}, server.MsgTraceOnly: {"true"}}
	must.NoError(t, c.PublishMsg(&nats.Msg{Subject: api + "CONSUMER.MSG.NEXT." + orders.Stream() + ".any", Header: header}))
	var trace server.MsgTraceEvent
	for trace.Ingress() == nil || trace.Ingress().Kind != server.CLIENT {
		trace = server.MsgTraceEvent{}
		must.NoError(t, json.Unmarshal(must.Get(traces.NextMsgWithContext(deadline(t)))(t).Data, &trace))
	}
	if mapping := trace.SubjectMapping(); mapping == nil || !strings.HasPrefix(mapping.MappedTo, "$JS.AT.") {
		t.Errorf("a pull request below %s is mapped to %+v", api, mapping)
	}
}

// fetchOneByOne fetches each entry with a new inbox, as clients do. A request that reached the consumer before the
// interest in its inbox would be dropped.
func fetchOneByOne(t *testing.T, js jetstream.JetStream, name string) {
	t.Helper()
	const entries = 500
	cfg := jetstream.ConsumerConfig{Durable: name, FilterSubject: "orders." + name, AckPolicy: jetstream.AckNonePolicy}
	consumer, err := js.CreateConsumer(deadline(t), orders.Stream(), cfg)
	for n := 0; n < entries && err == nil; n++ {
		_, err = js.PublishAsync(cfg.FilterSubject, nil)
	}
	for n := 0; n < entries && err == nil; n++ {
		_, err = consumer.Next(jetstream.FetchMaxWait(10 * time.Second))
		if n == 0 && err != nil { // see useLog
			_, err = consumer.Next(jetstream.FetchMaxWait(testkit.RequestTimeout))
		}
	}
	if err != nil {
		t.Errorf("fetch one by one: %v", err)
	}
}

// useLog publishes to ORDERS and reads it.
func useLog(t *testing.T, c *nats.Conn, js jetstream.JetStream) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	ack, err := js.Publish(ctx, "orders.first", nil, jetstream.WithRetryAttempts(40))
	must("publish", err)
	for range 9 { // some have neither header nor body
		_, err = js.Publish(ctx, "orders.x", nil)
		must("publish", err)
	}
	if ack.Stream != orders.Stream() {
		t.Errorf("the message is in %s", ack.Stream)
	}
	s, err := js.Stream(ctx, ack.Stream)
	must("look up the log", err)
	var first *jetstream.RawStreamMsg
	await(t, func() bool { // any copy may respond, including a lagging one
		first, err = s.GetMsg(ctx, ack.Sequence)
		return !errors.Is(err, jetstream.ErrMsgNotFound)
	})
	must("get a message", err)
	if first.Subject != "orders.first" || first.Header.Get(server.ClientInfoHdr) != "" {
		t.Errorf("the message is %+v, want no sender information", first)
	}
	from := jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: ack.Sequence, FilterSubject: "orders.>"}
	durable := from
	durable.Durable = "reader"
	for what, cfg := range map[string]jetstream.ConsumerConfig{"durable": durable, "ephemeral": from} {
		consumer, err := s.CreateOrUpdateConsumer(ctx, cfg)
		must("create a consumer, "+what, err)
		if got := consumer.CachedInfo().Name; what == "durable" && got != "reader" {
			t.Errorf("the consumer is called %s", got)
		}
		got := 0
		for got < 10 && ctx.Err() == nil { // a request is lost until a new consumer has propagated to this broker
			batch, err := consumer.Fetch(10-got, jetstream.FetchMaxWait(2*time.Second))
			must("fetch", err)
			for m := range batch.Messages() {
				must("acknowledge", m.DoubleAck(ctx))
				got++
			}
		}
		info, err := consumer.Info(ctx)
		must("look up the consumer", err)
		if got != 10 || info.Delivered.Consumer != 10 || info.AckFloor.Stream != ack.Sequence+9 {
			t.Errorf("%s: %d messages of %d deliveries, acknowledged up to %d, want 10 up to %d", what, got, info.Delivered.Consumer, info.AckFloor.Stream, ack.Sequence+9)
		}
	}
	ordered, err := s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{DeliverPolicy: from.DeliverPolicy, OptStartSeq: from.OptStartSeq})
	must("create an ordered consumer", err)
	messages, err := ordered.Messages()
	must("read in order", err)
	for i := range uint64(10) {
		m, err := messages.Next(jetstream.NextContext(ctx))
		must("read in order", err)
		if at, err := m.Metadata(); err != nil || at.Sequence.Stream != ack.Sequence+i {
			t.Errorf("read %+v, %v instead of %d", at, err, ack.Sequence+i)
		}
	}
	messages.Stop()
	must("delete a consumer", s.DeleteConsumer(ctx, "reader"))
	await(t, func() bool { // until the deletion has propagated, the consumer appears leaderless
		_, err = s.Consumer(ctx, "reader")
		refused, is := errors.AsType[*jetstream.APIError](err)
		return !is || refused.Code != 503
	})
	if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("the consumer that was deleted: %v", err)
	}
	pushed(t, c, ack.Sequence)
}

// pushed consumes a log with the legacy push API.
func pushed(t *testing.T, c *nats.Conn, from uint64) {
	t.Helper()
	old, err := c.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	for what, opts := range map[string][]nats.SubOpt{
		"push":               {nats.BindStream(orders.Stream()), nats.StartSequence(from)},
		"push, flow control": {nats.BindStream(orders.Stream()), nats.StartSequence(from), nats.OrderedConsumer()},
		"push, own subject":  {nats.BindStream(orders.Stream()), nats.StartSequence(from), nats.DeliverSubject("our.deliveries")},
	} {
		sub, err := old.SubscribeSync("orders.>", opts...)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		for i := range uint64(10) {
			m, err := sub.NextMsg(testkit.RequestTimeout)
			if err != nil {
				t.Fatalf("%s: %v after %d messages", what, err, i)
			}
			if at, err := m.Metadata(); err != nil || at.Sequence.Stream != from+i {
				t.Errorf("%s: %+v, %v instead of %d", what, at, err, from+i)
			}
			if what != "push, flow control" {
				await(t, func() bool { // the first reply may overtake the client's interest
					err = m.AckSync(nats.AckWait(5 * time.Second))
					return !errors.Is(err, nats.ErrTimeout)
				})
				if err != nil && !errors.Is(err, nats.ErrMsgAlreadyAckd) {
					t.Errorf("%s: acknowledge: %v", what, err)
				}
			}
		}
		if err := sub.Unsubscribe(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// JetStream rejects streams beyond max_bytes. A limit that exceeds the store does not keep the broker from opening.
func TestTeamStorageLimit(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.MaxStore = 100 << 20
	small, large := users.Team{Name: "small", MaxBytes: 1 << 20}, users.Team{Name: "large", MaxBytes: 1 << 40}
	cfg.Users = teamed(t, small, large)
	b := openBroker(t, cfg)
	for team, refused := range map[string]bool{"small": true, "large": false} {
		_, js := inTeam(t, b, team)
		_, err := js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "FILES", Subjects: []string{"files"}, MaxBytes: 2 << 20})
		if (err != nil) != refused {
			t.Errorf("team %s creates a stream of 2 MiB: %v", team, err)
		}
	}
}

// TestTeamsGuideExample runs the example program for teams in docs/security.md.
func TestTeamsGuideExample(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(guide), "## Teams")
	_, text, _ = strings.Cut(text, "```go\n")
	program, _, found := strings.Cut(text, "```\n")
	cfg := testConfig(t, "us-east")
	cfg.Users, err = users.New([]users.User{{Name: "anna", Password: hashed(t, "secret"), Team: "shop"}}, []users.Team{shop}, false)
	if err != nil || !found {
		t.Fatal("the guide has no program", err)
	}
	b := openBroker(t, cfg)
	openOrigin(t, b)
	file := filepath.Join(t.TempDir(), "team.go")
	if err := os.WriteFile(file, []byte(strings.Replace(program, "nats://127.0.0.1:4222", b.URL(), 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if output, err := exec.Command("go", "run", file).CombinedOutput(); err != nil || string(output) != "orders.created.42 paid <nil>\n1 <nil>\n" {
		t.Errorf("the program says %s, %v", output, err)
	}
}
