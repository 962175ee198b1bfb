package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	waiting "geomq/internal/node/messaging/delayed"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

func enableDelayed(c *configs.Config) { c.Logs[0].Later = time.Hour }

// schedule publishes a delayed message as a plain NATS client.
func (w *deployment) schedule(js jetstream.JetStream, body string, headers ...string) (position string) {
	w.t.Helper()
	m := nats.NewMsg("later.orders.paid.42")
	m.Data = []byte(body)
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	var ack *jetstream.PubAck
	testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
		ack, err = js.PublishMsg(ctx, m)
		return err
	})
	return fmt.Sprintf("%s/%d", ack.Stream, ack.Sequence)
}

// decide commits or drops a message, and returns the reply.
func (w *deployment) decide(region geo.Region, decision, position string) (answer schedule.Answer) {
	w.t.Helper()
	nc := w.client(region).Conn()
	m := nats.NewMsg("later.orders.paid.42")
	m.Header.Set(decision, position)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		reply, err := nc.RequestMsgWithContext(ctx, m)
		if err != nil {
			return err
		}
		answer = schedule.Answer{}
		return json.Unmarshal(reply.Data, &answer)
	})
	return answer
}

// awaitOutcome repeats a commit or a drop until its outcome is known.
func (w *deployment) awaitOutcome(region geo.Region, decision, place string, want schedule.Kind) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		answer := w.decide(region, decision, place)
		if answer.Error != nil && answer.Error.Code >= 500 {
			return errors.New(answer.Error.Description)
		}
		if answer.Outcome != want {
			w.t.Fatalf("I11: %s of %s in %s: outcome %q, error %+v; want %q", decision, place, region, answer.Outcome, answer.Error, want)
		}
		return nil
	})
}

// deliveries returns the bodies in a region's log, by their position in the delay log.
func (w *deployment) deliveries(region geo.Region) map[string][]string {
	w.t.Helper()
	entries, err := w.nodes[region].Held(w.t.Context(), geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: region})
	if err != nil {
		w.t.Fatal(err)
	}
	deliveries := map[string][]string{}
	for _, e := range entries {
		from := string(entry.Value(e.Header, schedule.Origin))
		deliveries[from] = append(deliveries[from], string(e.Body))
		if string(e.Subject) != "orders.paid.42" {
			w.t.Errorf("%q arrived on subject %s", e.Body, e.Subject)
		}
	}
	return deliveries
}

func (w *deployment) awaitDelivered(region geo.Region, from string, body string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if deliveries := w.deliveries(region)[from]; !slices.Equal(deliveries, []string{body}) {
			return fmt.Errorf("%q came from %s into the log of %s", deliveries, from, region)
		}
		return nil
	})
}

// Messages are delivered when they are due or committed, and can be dropped from any region.
func TestDelayedMessagesAndTransactions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	us := w.client("us-east")
	if position := w.schedule(us, "soon", "Deliver-After", "100ms"); position != "ORDERS-LATER@us-east/1" {
		t.Errorf("it waits at %s", position)
	}
	w.awaitDelivered("us-east", "us-east/1", "soon")
	recalled := w.schedule(us, "recalled", "Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339))
	half := w.schedule(us, "committed", "Deliver-On", "commit", "Producer", "SHOP")
	for decision, position := range map[string]string{"Drop": recalled, "Commit": half} {
		want := map[string]schedule.Kind{"Drop": schedule.Dropped, "Commit": schedule.Sent}[decision]
		for _, region := range []geo.Region{"eu-west", "us-east"} { // a repeated request gets the same reply
			if got := w.decide(region, decision, position); got.Outcome != want || got.Message != position {
				t.Errorf("%s of %s in %s: %+v", decision, position, region, got)
			}
		}
	}
	w.awaitDelivered("us-east", strings.TrimPrefix(half, "ORDERS-LATER@"), "committed")
	if deliveries := w.deliveries("us-east"); len(deliveries) != 2 {
		t.Errorf("%v arrived", deliveries)
	}
	sent := api.DropDelayedRequest{Log: "ORDERS-LATER@us-east", Offset: 1}
	if _, err := w.nodes["us-east"].Backend().DropLater(t.Context(), sent, ignoreSteps); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "ORDERS-LATER@us-east/1 was already delivered") {
		t.Errorf("dropping a delivered message: %v", err)
	}
	sent.Log = "ORDERS@us-east"
	if _, err := w.nodes["us-east"].Backend().DropLater(t.Context(), sent, ignoreSteps); !errors.Is(err, api.ErrBadRequest) {
		t.Errorf("drop in the target log: %v", err)
	}
	for name, known := range map[string]bool{"": true, "ORDERS": true, "ORDERS-LATER@eu-west": true, "ORDERS-LATER@mars": false, "NOPE": false} {
		if _, err := w.nodes["us-east"].Backend().Later(t.Context(), name, 9); (err == nil) != known || err != nil && !errors.Is(err, api.ErrNotFound) {
			t.Errorf("list pending messages of %q: %v", name, err)
		}
	}
	for header, text := range map[[2]string]string{
		{"Deliver-After", "2h"}: "the delay is 2h0m0s, but the log allows at most 1h0m0s", {"Deliver-At", "tomorrow"}: "not a time like 2026-", {"Deliver-Att", "x"}: "set exactly one of the headers",
	} {
		m := nats.NewMsg("later.orders.paid.42")
		m.Header.Set(header[0], header[1])
		if _, err := us.PublishMsg(t.Context(), m); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v: %v", header, err)
		}
	}
}

// A commit and a drop race from two regions. One wins, and both get the same outcome.
func TestCommitRacesWithDrop(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	us := w.client("us-east")
	outcomes := map[schedule.Kind]int{}
	for i := range 20 {
		position := w.schedule(us, fmt.Sprint(i), "Deliver-On", "commit", "Producer", "SHOP")
		decisions := map[geo.Region]string{"us-east": "Commit", "eu-west": "Drop"}
		if i%2 == 0 {
			decisions = map[geo.Region]string{"us-east": "Drop", "eu-west": "Commit"}
		}
		var answers [2]schedule.Answer
		var wg sync.WaitGroup
		for j, region := range []geo.Region{"us-east", "eu-west"} {
			wg.Go(func() { answers[j] = w.decide(region, decisions[region], position) })
		}
		wg.Wait()
		if answers[0].Outcome == "" || answers[0] != answers[1] {
			t.Errorf("for %s us-east got %+v, eu-west %+v", position, answers[0], answers[1])
		}
		outcomes[answers[0].Outcome]++
		deliveries := len(w.deliveries("us-east")[strings.TrimPrefix(position, "ORDERS-LATER@")])
		if sent := answers[0].Outcome == schedule.Sent; sent != (deliveries == 1) || deliveries > 1 {
			t.Errorf("%s was %s, but is in the log %d times", position, answers[0].Outcome, deliveries)
		}
	}
	t.Logf("outcomes: %v", outcomes)
}

// A request with both Commit and Drop is rejected.
func TestCommitAndDropInOneRequest(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east")
	us := w.client("us-east")
	position := w.schedule(us, "half", "Deliver-On", "commit", "Producer", "SHOP")
	m := nats.NewMsg("later.orders.paid.42")
	m.Header.Set("Commit", position)
	m.Header.Set("Drop", position)
	if reply, err := us.Conn().RequestMsg(m, startTimeout); err != nil {
		t.Error(err)
	} else if !strings.Contains(string(reply.Data), "one of the headers Commit and Drop") {
		t.Errorf("the answer is %s", reply.Data)
	}
}

// A region that has not replicated a message reports an unknown outcome, because it may still be pending at its origin.
func TestCommitOfUnreplicatedMessage(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	w.schedule(w.client("eu-west"), "first", "Deliver-After", "1h")
	w.schedule(w.client("us-east"), "first", "Deliver-After", "1h")
	if answer := w.decide("us-east", "Commit", "ORDERS-LATER@us-east/7"); answer.Error == nil || answer.Error.ErrCode != schedule.CodeUnknown {
		t.Errorf("the origin's answer is %+v", answer.Error)
	}
	w.stop("us-east")
	if answer := w.decide("eu-west", "Commit", "ORDERS-LATER@us-east/7"); answer.Error == nil || answer.Error.ErrCode != schedule.CodeOutcomePending {
		t.Errorf("the answer is %+v", answer.Error)
	}
}

// Producers are queried in whichever region they are connected. A transaction whose producer never replies is
// dead-lettered.
func TestOpenTransactionQueriesProducer(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	answering, stop := context.WithCancel(t.Context())
	defer stop()
	asked := make(chan client.TransactionCheck, 100)
	go client.Answer(answering, client.ProducerConfig{URL: w.nodes["eu-west"].NATS()}, "SHOP", func(_ context.Context, q client.TransactionCheck) client.Outcome {
		asked <- q
		return client.Commit
	})
	us := w.client("us-east")
	position := w.schedule(us, "asked", "Deliver-On", "commit", "Producer", "SHOP", "Nats-Msg-Id", "a")
	w.awaitDelivered("us-east", strings.TrimPrefix(position, "ORDERS-LATER@"), "asked")
	if q := <-asked; q.Message != position || q.Subject != "orders.paid.42" || q.ID != "a" {
		t.Errorf("it received the request %+v", q)
	}
	orphan := w.schedule(us, "orphan", "Deliver-On", "commit", "Producer", "GONE")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		dead, err := us.Stream(ctx, "ORDERS-DLQ@us-east")
		if err != nil {
			return err
		}
		m, err := dead.GetLastMsgForSubject(ctx, "dead-letters.ORDERS.GONE.orders.paid.42")
		if err == nil && string(m.Data) != "orphan" {
			err = fmt.Errorf("%q is a dead letter", m.Data)
		}
		return err
	})
	if letters, err := w.nodes["us-east"].Backend().DeadLetters(t.Context(), "GONE", 10); err != nil || len(letters) != 1 || letters[0].Subject != "orders.paid.42" {
		t.Errorf("the dead letters of GONE are %+v, %v", letters, err)
	}
	expired, _ := machine.ParsePosition(orphan, "ORDERS-LATER")
	drop := api.DropDelayedRequest{Log: "ORDERS-LATER@us-east", Offset: expired.Offset}
	if out, err := w.nodes["us-east"].Backend().DropLater(t.Context(), drop, ignoreSteps); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "dead-lettered") {
		t.Errorf("a dead letter is dropped: %q, %v", out.Text, err)
	}
	if deliveries := w.deliveries("us-east"); len(deliveries) != 1 {
		t.Errorf("%v arrived", deliveries)
	}
}

// A team can delay and drop only messages on subjects that it may publish to.
func TestDelayedMessagesHonourTeamPermissions(t *testing.T) {
	t.Parallel()
	hash := quickHash(t, "x")
	file := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf("unlisted: allow\nteams:\n  - {name: shop, publish: [orders.paid.>]}\n  - {name: mail, publish: [orders.sent.>]}\nusers:\n  - {name: ann, team: shop, password: %[1]s}\n  - {name: bob, team: mail, password: %[1]s}\n", hash)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newDeployment(t, func(c *configs.Config) {
		enableDelayed(c)
		c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg=="
	}, "us-east")
	open := func(user string) *client.Producer {
		p, err := client.NewProducer(t.Context(), client.ProducerConfig{URL: w.nodes["us-east"].NATS(), Options: client.Login(user, "x")})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p
	}
	ann, bob := open("ann"), open("bob")
	var ack client.Ack
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
		ack, err = ann.Produce(ctx, client.Message{Subject: "orders.paid.42", Body: []byte("ann's"), Terms: client.DeliveryOptions{After: time.Hour}})
		return err
	})
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := bob.Produce(short, client.Message{Subject: "orders.paid.42", Terms: client.DeliveryOptions{After: time.Hour}}); err == nil {
		t.Error("a team scheduled a message without the right to publish")
	}
	foreign := ack
	foreign.Subject = "later.orders.sent.1"
	if err := bob.Drop(t.Context(), foreign); !errors.Is(err, client.ErrTooLate) {
		t.Errorf("another team drops a message: %v", err)
	}
	if err := ann.Drop(t.Context(), ack); err != nil {
		t.Error(err)
	}
	go client.Answer(t.Context(), client.ProducerConfig{URL: w.nodes["us-east"].NATS(), Options: client.Login("ann", "x")}, "SHOP",
		func(context.Context, client.TransactionCheck) client.Outcome { return client.Commit })
	var err error
	if ack, err = ann.Produce(t.Context(), client.Message{Subject: "orders.paid.42", Body: []byte("asked"), Terms: client.DeliveryOptions{Producer: "SHOP"}}); err != nil {
		t.Fatal(err)
	}
	w.awaitDelivered("us-east", fmt.Sprintf("us-east/%d", ack.Offset), "asked")
}

// A purge also removes pending messages, and the stored copies of delivered ones.
func TestPurgeRemovesDelayedMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	us := w.client("us-east")
	w.schedule(us, "came", "Deliver-After", "0s")
	w.awaitDelivered("us-east", "us-east/1", "came")
	w.schedule(us, "waits", "Deliver-After", "1h")
	wantOutcome(t, 0)(w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.*.43"}, ignoreSteps))
	wantOutcome(t, 3)(w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.*.42"}, ignoreSteps))
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			log, err := w.client(region).Stream(ctx, "ORDERS-LATER@us-east")
			if err != nil {
				return err
			}
			info, err := log.Info(ctx, jetstream.WithSubjectFilter("geomq.later.ORDERS.message.>"))
			if err == nil && len(info.State.Subjects) > 0 {
				err = fmt.Errorf("%s still has messages to %v", region, info.State.Subjects)
			}
			return err
		})
	}
}

// Purged messages are not listed, and do not hide pending ones.
func TestPurgedDelayedMessagesAreNotListed(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east")
	us, orders := w.client("us-east"), w.nodes["us-east"].Backend()
	w.schedule(us, "purged", "Deliver-After", "30m")
	wantOutcome(t, 1)(orders.Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.*.42"}, ignoreSteps))
	w.schedule(us, "stays", "Deliver-After", "1h", "Nats-Msg-Id", "stays")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		list, err := orders.Later(ctx, "", 1)
		if err == nil && (list.Waiting != 1 || len(list.Messages) != 1 || list.Messages[0].ID != "stays") {
			err = fmt.Errorf("the list is %+v", list)
		}
		return err
	})
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, log := range orders.Local().Logs {
			if log.Waiting != nil && log.Waiting.Messages != 1 {
				return fmt.Errorf("the status has %+v", log.Waiting)
			}
		}
		return nil
	})
}

// A region without the log has none of its delayed messages, and names a region to query.
func TestDelayedMessagesStayInLogRegions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "SHOP", Topics: []geo.Topic{"shop.>"}, Regions: []geo.Region{"us-east"}, Later: time.Hour})
	}, "us-east", "eu-west")
	m := nats.NewMsg("later.shop.paid")
	m.Header.Set("Deliver-After", "1h")
	us, eu := w.client("us-east"), w.client("eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := us.PublishMsg(ctx, m)
		return err
	})
	if _, err := eu.Conn().RequestMsg(m, startTimeout); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a message waits in eu-west: %v", err)
	}
	if _, err := eu.Stream(t.Context(), "SHOP-LATER@us-east"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("eu-west has the delay log: %v", err)
	}
	for _, name := range []string{"SHOP", "SHOP@us-east", "SHOP-LATER@us-east"} {
		if _, err := w.nodes["us-east"].Backend().Later(t.Context(), name, 9); err != nil {
			t.Errorf("list pending messages of %s: %v", name, err)
		}
		if _, err := w.nodes["eu-west"].Backend().Later(t.Context(), name, 9); !errors.Is(err, api.ErrNotFound) || !strings.Contains(err.Error(), "ask a node of us-east") {
			t.Errorf("list pending messages of %s in eu-west: %v", name, err)
		}
	}
}

// During a drain and failback, each delayed message is delivered once, into either region's log.
func TestDelayedMessagesDuringDrain(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) { enableDelayed(c); quickFailover(c) }, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	const n = 400
	js := w.client("us-east")
	begin := time.Now()
	for i := range n {
		w.schedule(js, fmt.Sprint(i), "Deliver-At", begin.Add(2*time.Second+time.Duration(i)*20*time.Millisecond).Format(time.RFC3339Nano))
	}
	awaitDelivered := func(want int) (count int) {
		testkit.Await(t, startTimeout, func(context.Context) error {
			deliveries := map[string]bool{}
			count = 0
			for region := range w.nodes {
				for from, bodies := range w.deliveries(region) {
					deliveries[from], count = true, count+len(bodies)
				}
			}
			if len(deliveries) < want {
				return fmt.Errorf("%d of %d messages have arrived", len(deliveries), want)
			}
			return nil
		})
		return count
	}
	awaitDelivered(n / 10)
	orders := w.nodes["us-east"].Backend()
	if _, err := orders.DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	awaitDelivered(min(len(w.deliveries("us-east"))+n/10, n)) // a slow drain leaves none pending
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := orders.Failback(t.Context(), api.FailbackRequest{Region: "us-east"}, ignoreSteps)
		return err
	})
	if count := awaitDelivered(n); count != n {
		t.Errorf("%d messages were delivered %d times", n, count)
	}
	t.Logf("%d messages arrived in us-east, %d in eu-west", len(w.deliveries("us-east")), len(w.deliveries("eu-west")))
}

// checkDeliveryAfterStop schedules messages at all nodes of a region, stops the leader, and waits until each is
// delivered once.
func (w *deployment) checkDeliveryAfterStop(leader geo.Region, nodes ...geo.Region) {
	w.t.Helper()
	const n = 30
	for i := range n {
		at := nodes[i%len(nodes)]
		if w.cfgs[at].Broker.Elects() {
			at = leader // a slave accepts no publishes
		}
		w.schedule(w.client(at), fmt.Sprint(i), "Deliver-After", fmt.Sprintf("%dms", 100*i), "Nats-Msg-Id", fmt.Sprint(i))
	}
	w.stop(leader)
	at := nodes[0]
	if at == leader {
		at = nodes[1]
	}
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		held, err := w.client(at).Stream(ctx, "ORDERS@us-east")
		if err == nil && held.CachedInfo().State.Msgs != n {
			err = fmt.Errorf("%d of %d messages have arrived", held.CachedInfo().State.Msgs, n)
		}
		return err
	})
}

// checkEveryNodeListsPending checks that all nodes of a region list a message that only its leader knows to be pending.
func (w *deployment) checkEveryNodeListsPending(leader geo.Region, nodes ...geo.Region) {
	w.t.Helper()
	w.schedule(w.client(leader), "pending", "Deliver-After", "30m", "Nats-Msg-Id", "pending")
	for _, name := range nodes {
		client, err := apiclient.NewClient(w.nodes[name].Admin())
		if err != nil {
			w.t.Fatal(err)
		}
		defer client.Close()
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			list, err := client.Delayed(ctx, "", 10)
			if err == nil && (list.Waiting != 1 || len(list.Messages) != 1 || len(list.Missing) > 0) {
				err = fmt.Errorf("%s lists %+v", name, list)
			}
			return err
		})
	}
}

func TestDelayedMessagesSurviveLeaderChange(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, enableDelayed)
	var leader geo.Region
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		log, err := w.nodes[brokers[0]].Broker().Lookup(ctx, geo.CommitLog{Log: "ORDERS-LATER", Queue: geo.SoleQueue, Origin: "us-east"})
		if err != nil {
			return err
		}
		name, err := log.Leader(ctx)
		if leader = geo.Region(name); err == nil && name == "" {
			err = errors.New("no leader")
		}
		return err
	})
	w.checkEveryNodeListsPending(leader, brokers...)
	w.checkDeliveryAfterStop(leader, brokers...)
}

func TestDelayedMessagesSurviveMasterChange(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, enableDelayed)
	master, slave := w.master()
	w.inSync(master, slave)
	w.checkEveryNodeListsPending(master, master, slave)
	w.checkDeliveryAfterStop(master, master, slave)
}

// Publishes are rejected with a reason when too many messages are pending.
func TestPendingMessageLimit(t *testing.T) {
	limit := waiting.MaxPending
	waiting.MaxPending = 2
	defer func() { waiting.MaxPending = limit }()
	w := newDeployment(t, enableDelayed, "us-east")
	defer w.stopAll()
	js := w.client("us-east")
	position := w.schedule(js, "a", "Deliver-After", "1h")
	w.schedule(js, "b", "Deliver-After", "1h")
	m := nats.NewMsg("later.orders.paid.42")
	m.Header.Set("Deliver-After", "1h")
	testkit.Await(t, startTimeout, func(ctx context.Context) error { // messages count once they are read from the delay log
		list, err := w.nodes["us-east"].Backend().Later(ctx, "", 1)
		if err == nil && list.Waiting != 2 {
			err = fmt.Errorf("the list is %+v", list)
		}
		return err
	})
	if _, err := js.PublishMsg(t.Context(), m); err == nil || !strings.Contains(err.Error(), "the limit of 2 pending messages is reached") {
		t.Fatalf("a third message is answered with %v", err)
	}
	w.decide("us-east", "Drop", position)
	w.schedule(js, "c", "Deliver-After", "1h")
}

func TestRetiredLogRefusesDelayedMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east")
	retire := func(undo bool) {
		w.mustExecute("us-east", api.RetireRequest{Log: "ORDERS", Region: "us-east", Undo: undo})
	}
	wantRefusal := func(ctx context.Context) error {
		m := nats.NewMsg("later.orders.paid.42")
		m.Header.Set("Deliver-After", "0s")
		_, err := w.client("us-east").PublishMsg(ctx, m)
		if err == nil {
			t.Fatal("a retired log acknowledged a delayed message")
		}
		if strings.Contains(err.Error(), "retired") {
			return nil
		}
		return err
	}
	pending := w.schedule(w.client("us-east"), "pending", "Deliver-After", "30m")
	retire(false)
	testkit.Await(t, startTimeout, wantRefusal)
	w.restart(enableDelayed, "us-east")
	testkit.Await(t, startTimeout, wantRefusal)
	w.awaitOutcome("us-east", "Drop", pending, schedule.Dropped)

	retire(true)
	accepted := w.schedule(w.client("us-east"), "accepted", "Deliver-After", "0s")
	w.awaitDelivered("us-east", strings.TrimPrefix(accepted, "ORDERS-LATER@"), "accepted")
}
