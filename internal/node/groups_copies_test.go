package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// copyTest has a group with its own topic, and a client in each of two regions.
type copyTest struct {
	*deployment
	request    api.CreateGroupRequest
	at, remote geo.Region
	east, west jetstream.JetStream
}

func newCopyTest(w *deployment, at, remote geo.Region, name string) *copyTest {
	request := api.CreateGroupRequest{Name: name, Topic: geo.Topic("orders." + name + ".*"), Scope: group.Once, AckWait: time.Hour}
	return &copyTest{deployment: w, request: request, at: at, remote: remote, east: w.client(at), west: w.client(remote)}
}

func (c *copyTest) create() { must.Get(0, c.createGroup(c.at, c.request))(c.t) }

func (c *copyTest) message(key string) *nats.Msg {
	header := nats.Header{"Nats-Msg-Id": {c.request.Name + "-" + key}, "Key": {key}}
	return &nats.Msg{Subject: "orders." + c.request.Name + "." + key, Header: header, Data: []byte(key)}
}

// put returns the offset of the last message.
func (c *copyTest) put(js jetstream.JetStream, keys ...string) geo.Offset {
	var ack *jetstream.PubAck
	for _, key := range keys {
		testkit.Await(c.t, startTimeout, func(ctx context.Context) (err error) {
			ack, err = js.PublishMsg(ctx, c.message(key))
			return err
		})
	}
	return geo.Offset(ack.Sequence)
}

// expect fails unless key is the group's next message in the client's own region.
func (c *copyTest) expect(js jetstream.JetStream, key string) jetstream.Msg {
	c.t.Helper()
	stream := "ORDERS@us-east"
	if js == c.west {
		stream = "ORDERS@eu-west"
	}
	m := c.nextMessage(js, stream, c.request.Name)
	if string(m.Data()) != key {
		c.t.Fatalf("%s delivers %q, want %q", stream, m.Data(), key)
	}
	return m
}

func (c *copyTest) process(js jetstream.JetStream, key string) {
	c.t.Helper()
	must.Get(0, c.expect(js, key).DoubleAck(c.t.Context()))(c.t)
}

// awaitDone waits until the remote region has an offset of us-east, and knows that at most open messages through it are unfinished.
func (c *copyTest) awaitDone(offset geo.Offset, open uint64) {
	c.t.Helper()
	c.holds(c.remote, "ORDERS@us-east", uint64(offset))
	c.awaitGroupPart(c.remote, c.request.Name, func(p api.GroupPart) bool { return uint64(p.Floor)+p.Above+open >= uint64(offset) })
}

// copyCases are the ways in which a group can finish with the message "first" in us-east.
var copyCases = map[string]struct {
	skipped bool
	open    uint64
	finish  func(c *copyTest, offset geo.Offset)
}{
	"acknowledged": {skipped: true, finish: func(c *copyTest, _ geo.Offset) {
		c.create()
		c.process(c.east, "first")
	}},
	"dead-letter": {skipped: true, finish: func(c *copyTest, _ geo.Offset) {
		c.request.MaxDeliver = 1
		c.create()
		must.Get(0, c.expect(c.east, "first").Nak())(c.t)
	}},
	"in-flight": {open: 1, finish: func(c *copyTest, _ geo.Offset) {
		c.create()
		c.expect(c.east, "first")
	}},
	"terminated": {finish: func(c *copyTest, _ geo.Offset) {
		c.create()
		must.Get(0, c.expect(c.east, "first").Term())(c.t)
	}},
	"reset": {finish: func(c *copyTest, offset geo.Offset) {
		c.create()
		c.expect(c.east, "first")
		c.mustExecute(c.at, api.ResetGroupRequest{Name: c.request.Name, Log: "ORDERS@us-east", Now: true})
		c.awaitDone(offset, 0)
	}},
	"earlier-topic": {finish: func(c *copyTest, _ geo.Offset) {
		cfg := jetstream.ConsumerConfig{Durable: c.request.Name, FilterSubject: c.message("other").Subject}
		must.Get(c.east.CreateConsumer(c.t.Context(), "ORDERS", cfg))(c.t)
		c.put(c.east, "other")
		c.process(c.east, "other")
		cfg.FilterSubject = string(c.request.Topic)
		must.Get(c.east.UpdateConsumer(c.t.Context(), "ORDERS", cfg))(c.t)
		testkit.Await(c.t, startTimeout, func(ctx context.Context) error {
			remote, err := c.west.Consumer(ctx, "ORDERS@eu-west", cfg.Durable)
			if err == nil && remote.CachedInfo().Config.FilterSubject != cfg.FilterSubject {
				return errors.New("eu-west has the earlier filter")
			}
			return err
		})
	}},
	"client-filter": {finish: func(c *copyTest, _ geo.Offset) {
		c.create()
		c.put(c.east, "other")
		ctx, stop := context.WithTimeout(c.t.Context(), startTimeout)
		defer stop()
		cfg := client.WorkConfig{URL: c.nodes[c.at].NATS(), Group: c.request.Name, Filter: "Key = 'other'"}
		_ = client.Work(ctx, cfg, func(context.Context, client.Received) error { // the next steps fail if it has not finished
			stop()
			return nil
		})
	}},
	"header-filter": {finish: func(c *copyTest, _ geo.Offset) {
		c.create()
		c.put(c.east, "other")
		testkit.Await(c.t, startTimeout, func(context.Context) error {
			m, err := c.east.Conn().Request(group.FetchSubject(c.request.Name), []byte(`{"filter": "Key = 'other'", "expires": "2s"}`), startTimeout)
			if err != nil || string(m.Data) != "other" {
				return fmt.Errorf("fetched %+v, %v", m, err)
			}
			return m.AckSync()
		})
	}},
}

// Both regions have members, and nothing fails. The second message is always acknowledged, which shows that copies are detected.
func checkCopyRule(t *testing.T, w *deployment, at, remote geo.Region) {
	for name, test := range copyCases {
		t.Run(name, func(t *testing.T) {
			c := newCopyTest(w.in(t), at, remote, name)
			test.finish(c, c.put(c.east, "first"))
			last := c.put(c.east, "second")
			c.process(c.east, "second")
			c.awaitDone(last, test.open)

			c.put(c.west, "second", "first", "last")
			if !test.skipped {
				c.process(c.west, "first")
			}
			c.process(c.west, "last")
		})
	}
}

// Only us-east has the short window, and eu-west decides on the second message.
func TestGroupReceivesAnIDAgainAfterTheShortestDedupeWindow(t *testing.T) {
	parallel.Long(t)
	const window = 100 * time.Millisecond
	w := newDeployment(t, func(c *configs.Config) {
		if c.Region == "us-east" {
			c.Logs[0].DedupeWindow = window
		}
	}, "us-east", "eu-west")
	c := newCopyTest(w, "us-east", "eu-west", "periodic")
	c.create()
	offset := c.put(c.east, "job")
	time.Sleep(2 * window)
	c.process(c.east, "job")
	c.awaitDone(offset, 0)
	c.put(c.west, "job", "last")
	c.process(c.west, "job")
}

func TestGroupSkipsOnlyCopiesOfProcessedMessages(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west")
	c := newCopyTest(w, "us-east", "eu-west", "retry")
	c.create()
	c.put(c.east, "a", "b")
	c.put(c.west, "a", "last")
	inFlight := c.expect(c.west, "a")
	c.process(c.east, "a")
	c.process(c.east, "b")
	c.awaitDone(2, 0)
	must.Get(0, inFlight.Nak())(t)
	c.process(c.west, "last")

	other := c.message("b")
	other.Data = []byte("another body")
	must.Get(c.west.PublishMsg(t.Context(), other))(t)
	c.process(c.west, "another body")
	w.awaitPart("us-east", "ORDERS@eu-west", func(p api.GroupPart) bool { return p.Floor == 3 && p.Repeats == 1 })

	checkCopyRule(t, w, "us-east", "eu-west")
	w.wantTrace("us-east", "retry-a", "ORDERS@us-east/1 retry done in us-east", "ORDERS@eu-west/1 retry done in eu-west (copy)")
}

// us-east stores a message that it cannot confirm, and its producer retries in eu-west.
func TestUnconfirmedMessageWaitsAndIsSkippedAfterItsRetry(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs[0].Confirm = configs.Confirm{Regions: 1}
		if c.Region == "eu-west" {
			c.Logs[0].Confirm.Fallback = configs.FallbackAsync
		}
	}, "us-east", "eu-west")
	c := newCopyTest(w, "us-east", "eu-west", "billing")
	c.create()
	c.put(c.east, "confirmed")
	w.pause("eu-west")
	must.Get(0, c.east.Conn().PublishMsg(c.message("retried")))(t)
	must.Get(0, c.east.Conn().PublishMsg(c.message("not-retried")))(t)
	w.holds("us-east", "ORDERS@us-east", 3)
	w.awaitEvent("us-east", "us-east", "ORDERS@us-east refuses publishes")

	// A restart without a confirming region blocks neither more nor less.
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	c.east = w.client("us-east")
	c.process(c.east, "confirmed")
	w.awaitConfirmState("us-east", api.ConfirmRefusing, false)
	member := must.Get(c.east.Consumer(t.Context(), "ORDERS@us-east", "billing"))(t)
	for m := range must.Get(member.FetchNoWait(1))(t).Messages() {
		t.Fatalf("%q is delivered without a confirmation", m.Data())
	}

	// The confirmation arrives before the retry has been replicated.
	w.mustExecute("us-east", api.PauseLinksRequest{From: "eu-west", To: "us-east", Log: "ORDERS", Seconds: 600, Anyway: true})
	w.awaitEvent("eu-west", "eu-west", "ORDERS@eu-west acknowledges messages without a confirmation")
	c.put(c.west, "retried")
	c.process(c.west, "retried")
	w.awaitPart("eu-west", "ORDERS@eu-west", func(p api.GroupPart) bool { return p.Floor == 1 })
	w.resume("eu-west")
	w.awaitConfirmState("us-east", api.ConfirmSynchronous, true)
	for m := range must.Get(member.Fetch(1, jetstream.FetchMaxWait(time.Second)))(t).Messages() {
		t.Fatalf("%q is delivered before us-east has caught up", m.Data())
	}
	w.mustExecute("us-east", api.PauseLinksRequest{From: "eu-west", To: "us-east", Log: "ORDERS"})
	c.process(c.east, "not-retried")
}
