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
	"golang.org/x/crypto/bcrypt"

	"geomq/admin"
	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/later"
	geostates "geomq/geo/states"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
	waiting "geomq/node/later"
)

func postpones(c *configs.Config) { c.Logs[0].Later = time.Hour }

// schedule publishes a delayed message as a plain NATS client.
func (w *world) postpone(js jetstream.JetStream, body string, headers ...string) (place string) {
	w.t.Helper()
	m := nats.NewMsg("later.orders.paid.42")
	m.Data = []byte(body)
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	var ack *jetstream.PubAck
	geotest.Await(w.t, startPatience, func(ctx context.Context) (err error) {
		ack, err = js.PublishMsg(ctx, m)
		return err
	})
	return fmt.Sprintf("%s/%d", ack.Stream, ack.Sequence)
}

// decide commits or drops a message, and returns the reply.
func (w *world) say(region geo.Region, word, place string) (answer later.Answer) {
	w.t.Helper()
	nc := w.client(region).Conn()
	m := nats.NewMsg("later.orders.paid.42")
	m.Header.Set(word, place)
	geotest.Await(w.t, startPatience, func(ctx context.Context) error {
		reply, err := nc.RequestMsgWithContext(ctx, m)
		if err != nil {
			return err
		}
		answer = later.Answer{}
		return json.Unmarshal(reply.Data, &answer)
	})
	return answer
}

// deliveries returns the bodies in a region's log, by their position in the delay log.
func (w *world) came(region geo.Region) map[string][]string {
	w.t.Helper()
	entries, err := w.nodes[region].Held(w.t.Context(), geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: region})
	if err != nil {
		w.t.Fatal(err)
	}
	came := map[string][]string{}
	for _, e := range entries {
		from := string(entry.Value(e.Header, later.Origin))
		came[from] = append(came[from], string(e.Body))
		if string(e.Subject) != "orders.paid.42" {
			w.t.Errorf("%q came under %s", e.Body, e.Subject)
		}
	}
	return came
}

func (w *world) comes(region geo.Region, from string, body string) {
	w.t.Helper()
	geotest.Await(w.t, startPatience, func(context.Context) error {
		if came := w.came(region)[from]; !slices.Equal(came, []string{body}) {
			return fmt.Errorf("%q came from %s into the log of %s", came, from, region)
		}
		return nil
	})
}

// Messages are delivered when they are due or committed, and can be dropped from any region.
func TestMessagesWait(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postpones, "us-east", "eu-west")
	us := w.client("us-east")
	if place := w.postpone(us, "soon", "Deliver-After", "100ms"); place != "ORDERS-LATER@us-east/1" {
		t.Errorf("it waits at %s", place)
	}
	w.comes("us-east", "us-east/1", "soon")
	recalled := w.postpone(us, "recalled", "Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339))
	half := w.postpone(us, "committed", "Deliver-On", "commit", "Producer", "SHOP")
	for word, place := range map[string]string{"Drop": recalled, "Commit": half} {
		want := map[string]later.Word{"Drop": later.Dropped, "Commit": later.Sent}[word]
		for _, region := range []geo.Region{"eu-west", "us-east"} { // a repeated request gets the same reply
			if got := w.say(region, word, place); got.Outcome != want || got.Message != place {
				t.Errorf("%s of %s in %s: %+v", word, place, region, got)
			}
		}
	}
	w.comes("us-east", strings.TrimPrefix(half, "ORDERS-LATER@"), "committed")
	if came := w.came("us-east"); len(came) != 2 {
		t.Errorf("%v came", came)
	}
	sent := admin.DropLaterOrder{Log: "ORDERS-LATER@us-east", Offset: 1}
	if _, err := w.nodes["us-east"].Orders().DropLater(t.Context(), sent, silent); !errors.Is(err, admin.ErrRefused) || !strings.Contains(err.Error(), "ORDERS-LATER@us-east/1 was already delivered") {
		t.Errorf("dropping a delivered message: %v", err)
	}
	sent.Log = "ORDERS@us-east"
	if _, err := w.nodes["us-east"].Orders().DropLater(t.Context(), sent, silent); !errors.Is(err, admin.ErrBadRequest) {
		t.Errorf("drop in the target log: %v", err)
	}
	for name, known := range map[string]bool{"": true, "ORDERS": true, "ORDERS-LATER@eu-west": true, "ORDERS-LATER@mars": false, "NOPE": false} {
		if _, err := w.nodes["us-east"].Orders().Later(t.Context(), name, 9); (err == nil) != known || err != nil && !errors.Is(err, admin.ErrNotFound) {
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
func TestCommitAndDropFromTwoRegions(t *testing.T) {
	sidebyside.RunInShort(t)
	t.Parallel()
	w := newWorld(t, postpones, "us-east", "eu-west")
	us := w.client("us-east")
	outcomes := map[later.Word]int{}
	for i := range 20 {
		place := w.postpone(us, fmt.Sprint(i), "Deliver-On", "commit", "Producer", "SHOP")
		words := map[geo.Region]string{"us-east": "Commit", "eu-west": "Drop"}
		if i%2 == 0 {
			words = map[geo.Region]string{"us-east": "Drop", "eu-west": "Commit"}
		}
		var answers [2]later.Answer
		var saying sync.WaitGroup
		for j, region := range []geo.Region{"us-east", "eu-west"} {
			saying.Go(func() { answers[j] = w.say(region, words[region], place) })
		}
		saying.Wait()
		if answers[0].Outcome == "" || answers[0] != answers[1] {
			t.Errorf("for %s us-east got %+v, eu-west %+v", place, answers[0], answers[1])
		}
		outcomes[answers[0].Outcome]++
		came := len(w.came("us-east")[strings.TrimPrefix(place, "ORDERS-LATER@")])
		if sent := answers[0].Outcome == later.Sent; sent != (came == 1) || came > 1 {
			t.Errorf("%s was %s, but is in the log %d times", place, answers[0].Outcome, came)
		}
	}
	t.Logf("outcomes: %v", outcomes)
}

// A request with both Commit and Drop is rejected.
func TestCommitAndDropInOneRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postpones, "us-east")
	us := w.client("us-east")
	place := w.postpone(us, "half", "Deliver-On", "commit", "Producer", "SHOP")
	m := nats.NewMsg("later.orders.paid.42")
	m.Header.Set("Commit", place)
	m.Header.Set("Drop", place)
	if reply, err := us.Conn().RequestMsg(m, startPatience); err != nil {
		t.Error(err)
	} else if !strings.Contains(string(reply.Data), "one of the headers Commit and Drop") {
		t.Errorf("the answer is %s", reply.Data)
	}
}

// A region that has not replicated a message reports an unknown outcome, because it may still be pending at its origin.
func TestAWordAboutAMessageThatHasNotArrived(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postpones, "us-east", "eu-west")
	w.postpone(w.client("eu-west"), "first", "Deliver-After", "1h")
	w.postpone(w.client("us-east"), "first", "Deliver-After", "1h")
	if answer := w.say("us-east", "Commit", "ORDERS-LATER@us-east/7"); answer.Error == nil || answer.Error.ErrCode != later.CodeUnknown {
		t.Errorf("the origin's answer is %+v", answer.Error)
	}
	w.stops["us-east"]()
	if answer := w.say("eu-west", "Commit", "ORDERS-LATER@us-east/7"); answer.Error == nil || answer.Error.ErrCode != later.CodeUnheard {
		t.Errorf("the answer is %+v", answer.Error)
	}
}

// Producers are queried in whichever region they are connected. A transaction whose producer never replies is
// dead-lettered.
func TestProducersAreAsked(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postpones, "us-east", "eu-west")
	answering, stop := context.WithCancel(t.Context())
	defer stop()
	asked := make(chan client.Question, 100)
	go client.Answer(answering, client.ProducerConfig{URL: w.nodes["eu-west"].NATS()}, "SHOP", func(_ context.Context, q client.Question) client.Word {
		asked <- q
		return client.Commit
	})
	us := w.client("us-east")
	place := w.postpone(us, "asked", "Deliver-On", "commit", "Producer", "SHOP", "Nats-Msg-Id", "a")
	w.comes("us-east", strings.TrimPrefix(place, "ORDERS-LATER@"), "asked")
	if q := <-asked; q.Message != place || q.Subject != "orders.paid.42" || q.ID != "a" {
		t.Errorf("it was asked for %+v", q)
	}
	orphan := w.postpone(us, "orphan", "Deliver-On", "commit", "Producer", "GONE")
	geotest.Await(t, startPatience, func(ctx context.Context) error {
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
	if letters, err := w.nodes["us-east"].Orders().DeadLetters(t.Context(), "GONE", 10); err != nil || len(letters) != 1 || letters[0].Subject != "orders.paid.42" {
		t.Errorf("the dead letters of GONE are %+v, %v", letters, err)
	}
	lapsed, _ := later.ParsePlace(orphan, "ORDERS-LATER")
	drop := admin.DropLaterOrder{Log: "ORDERS-LATER@us-east", Offset: lapsed.Offset}
	if out, err := w.nodes["us-east"].Orders().DropLater(t.Context(), drop, silent); !errors.Is(err, admin.ErrRefused) || !strings.Contains(err.Error(), "dead-lettered") {
		t.Errorf("a dead letter is dropped: %q, %v", out.Text, err)
	}
	if came := w.came("us-east"); len(came) != 1 {
		t.Errorf("%v came", came)
	}
}

// A team can delay and drop only messages on subjects that it may publish to.
func TestTeamsHaveMessagesWait(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("x"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf("teams:\n  - {name: shop, publish: [orders.paid.>]}\n  - {name: mail, publish: [orders.sent.>]}\nusers:\n  - {name: ann, team: shop, password: %[1]s}\n  - {name: bob, team: mail, password: %[1]s}\n", hash)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, func(c *configs.Config) {
		postpones(c)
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
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		ack, err = ann.Produce(ctx, client.Message{Subject: "orders.paid.42", Body: []byte("ann's"), Terms: client.Terms{After: time.Hour}})
		return err
	})
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := bob.Produce(short, client.Message{Subject: "orders.paid.42", Terms: client.Terms{After: time.Hour}}); err == nil {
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
		func(context.Context, client.Question) client.Word { return client.Commit })
	if ack, err = ann.Produce(t.Context(), client.Message{Subject: "orders.paid.42", Body: []byte("asked"), Terms: client.Terms{Producer: "SHOP"}}); err != nil {
		t.Fatal(err)
	}
	w.comes("us-east", fmt.Sprintf("us-east/%d", ack.Offset), "asked")
}

// A purge also removes pending messages, and the stored copies of delivered ones.
func TestPurgesTakeWhatWaits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postpones, "us-east", "eu-west")
	us := w.client("us-east")
	w.postpone(us, "came", "Deliver-After", "0s")
	w.comes("us-east", "us-east/1", "came")
	w.postpone(us, "waits", "Deliver-After", "1h")
	ordered(t, 0)(w.nodes["us-east"].Orders().Purge(t.Context(), admin.PurgeOrder{Log: "ORDERS@us-east", Subject: "orders.*.43"}, silent))
	ordered(t, 3)(w.nodes["us-east"].Orders().Purge(t.Context(), admin.PurgeOrder{Log: "ORDERS@us-east", Subject: "orders.*.42"}, silent))
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		geotest.Await(t, startPatience, func(ctx context.Context) error {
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
func TestWhatWasPurgedIsNotListed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postpones, "us-east")
	us, orders := w.client("us-east"), w.nodes["us-east"].Orders()
	w.postpone(us, "purged", "Deliver-After", "30m")
	ordered(t, 1)(orders.Purge(t.Context(), admin.PurgeOrder{Log: "ORDERS@us-east", Subject: "orders.*.42"}, silent))
	w.postpone(us, "stays", "Deliver-After", "1h", "Nats-Msg-Id", "stays")
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		list, err := orders.Later(ctx, "", 1)
		if err == nil && (list.Waiting != 1 || len(list.Messages) != 1 || list.Messages[0].ID != "stays") {
			err = fmt.Errorf("the list is %+v", list)
		}
		return err
	})
}

// A region without the log has none of its delayed messages, and names a region to query.
func TestMessagesWaitOnlyInTheRegionsOfTheirLog(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "SHOP", Topics: []geo.Topic{"shop.>"}, Regions: []geo.Region{"us-east"}, Later: time.Hour})
	}, "us-east", "eu-west")
	m := nats.NewMsg("later.shop.paid")
	m.Header.Set("Deliver-After", "1h")
	us, eu := w.client("us-east"), w.client("eu-west")
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		_, err := us.PublishMsg(ctx, m)
		return err
	})
	if _, err := eu.Conn().RequestMsg(m, startPatience); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a message waits in eu-west: %v", err)
	}
	if _, err := eu.Stream(t.Context(), "SHOP-LATER@us-east"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("eu-west has the delay log: %v", err)
	}
	for _, name := range []string{"SHOP", "SHOP@us-east", "SHOP-LATER@us-east"} {
		if _, err := w.nodes["us-east"].Orders().Later(t.Context(), name, 9); err != nil {
			t.Errorf("list pending messages of %s: %v", name, err)
		}
		if _, err := w.nodes["eu-west"].Orders().Later(t.Context(), name, 9); !errors.Is(err, admin.ErrNotFound) || !strings.Contains(err.Error(), "ask a node of us-east") {
			t.Errorf("list pending messages of %s in eu-west: %v", name, err)
		}
	}
}

// During a drain and failback, each delayed message is delivered once, into either region's log.
func TestMessagesWaitWhileTheirRegionIsDrained(t *testing.T) {
	sidebyside.Long(t)
	w := newWorld(t, func(c *configs.Config) { postpones(c); quickFailover(c) }, "us-east", "eu-west")
	for region := range w.nodes {
		w.standing(region, geostates.Up, region)
	}
	const n = 400
	js := w.client("us-east")
	begin := time.Now()
	for i := range n {
		w.postpone(js, fmt.Sprint(i), "Deliver-At", begin.Add(2*time.Second+time.Duration(i)*20*time.Millisecond).Format(time.RFC3339Nano))
	}
	comes := func(least int) (count int) {
		geotest.Await(t, startPatience, func(context.Context) error {
			came := map[string]bool{}
			count = 0
			for region := range w.nodes {
				for from, bodies := range w.came(region) {
					came[from], count = true, count+len(bodies)
				}
			}
			if len(came) < least {
				return fmt.Errorf("%d of %d messages have come", len(came), least)
			}
			return nil
		})
		return count
	}
	comes(n / 10)
	orders := w.nodes["us-east"].Orders()
	if _, err := orders.DrainRegion(t.Context(), admin.DrainRegionOrder{Region: "us-east"}, silent); err != nil {
		t.Fatal(err)
	}
	comes(min(len(w.came("us-east"))+n/10, n)) // a slow drain leaves none pending
	geotest.Await(t, startPatience, func(context.Context) error {
		_, err := orders.Failback(t.Context(), admin.FailbackOrder{Region: "us-east"}, silent)
		return err
	})
	if count := comes(n); count != n {
		t.Errorf("%d messages were delivered %d times", n, count)
	}
	t.Logf("%d messages came in us-east, %d in eu-west", len(w.came("us-east")), len(w.came("eu-west")))
}

// checkDeliveryAfterStop schedules messages at all nodes of a region, stops the leader, and waits until each is
// delivered once.
func (w *world) stopped(leader geo.Region, nodes ...geo.Region) {
	w.t.Helper()
	const n = 30
	for i := range n {
		at := nodes[i%len(nodes)]
		if w.cfgs[at].Broker.Elects() {
			at = leader // a slave accepts no publishes
		}
		w.postpone(w.client(at), fmt.Sprint(i), "Deliver-After", fmt.Sprintf("%dms", 100*i), "Nats-Msg-Id", fmt.Sprint(i))
	}
	w.stops[leader]()
	at := nodes[0]
	if at == leader {
		at = nodes[1]
	}
	geotest.Await(w.t, startPatience, func(ctx context.Context) error {
		held, err := w.client(at).Stream(ctx, "ORDERS@us-east")
		if err == nil && held.CachedInfo().State.Msgs != n {
			err = fmt.Errorf("%d of %d messages have come", held.CachedInfo().State.Msgs, n)
		}
		return err
	})
}

func TestMessagesWaitInARegionOfThreeBrokers(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, postpones)
	var leader geo.Region
	geotest.Await(t, startPatience, func(ctx context.Context) error {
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
	w.stopped(leader, brokers...)
}

func TestMessagesWaitThroughAChangeOfMasters(t *testing.T) {
	t.Parallel()
	w := newPairedWorld(t, postpones)
	master, slave := w.master()
	w.inSync(master, slave)
	w.stopped(master, master, slave)
}

// Publishes are rejected with a reason when too many messages are pending.
func TestProducersAreRefusedWhenTooMuchWaits(t *testing.T) {
	most := waiting.Most
	waiting.Most = 2
	defer func() { waiting.Most = most }()
	w := newWorld(t, postpones, "us-east")
	defer w.stopAll()
	js := w.client("us-east")
	place := w.postpone(js, "a", "Deliver-After", "1h")
	w.postpone(js, "b", "Deliver-After", "1h")
	m := nats.NewMsg("later.orders.paid.42")
	m.Header.Set("Deliver-After", "1h")
	geotest.Await(t, startPatience, func(ctx context.Context) error { // messages count once they are read from the delay log
		list, err := w.nodes["us-east"].Orders().Later(ctx, "", 1)
		if err == nil && list.Waiting != 2 {
			err = fmt.Errorf("the list is %+v", list)
		}
		return err
	})
	if _, err := js.PublishMsg(t.Context(), m); err == nil || !strings.Contains(err.Error(), "the limit of 2 pending messages is reached") {
		t.Fatalf("a third message is answered with %v", err)
	}
	w.say("us-east", "Drop", place)
	w.postpone(js, "c", "Deliver-After", "1h")
}
