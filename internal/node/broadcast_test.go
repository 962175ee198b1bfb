package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

func withBroadcast(c *configs.Config) { c.Logs[0].Broadcast = true }

// subscriber is a core subscription to orders.>, possibly of several members of a queue group.
type subscriber struct {
	t        testing.TB
	name     string
	messages chan *nats.Msg
}

func subscribe(t testing.TB, name, queue string, members ...jetstream.JetStream) *subscriber {
	t.Helper()
	s := &subscriber{t, name, make(chan *nats.Msg, 1<<16)}
	for _, js := range members {
		if _, err := js.Conn().ChanQueueSubscribe("orders.>", queue, s.messages); err != nil {
			t.Fatal(err)
		}
		if err := js.Conn().Flush(); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// drain returns the messages, except probes, that arrive until at least n have arrived and there is a pause.
func (s *subscriber) drain(n int) (all []*nats.Msg) {
	for {
		wait := 50 * time.Millisecond
		if len(all) < n {
			wait = 10 * time.Second
		}
		select {
		case m := <-s.messages:
			if m.Subject != "orders.probe" {
				all = append(all, m)
			}
		case <-time.After(wait):
			return all
		}
	}
}

// expect checks that exactly these bodies arrive, in any order.
func (s *subscriber) expect(want ...string) []*nats.Msg {
	s.t.Helper()
	all, got := s.drain(len(want)), []string{}
	for _, m := range all {
		got = append(got, string(m.Data))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Fatalf("%s received %q, want %q", s.name, got, want)
	}
	return all
}

// awaitBroadcast publishes probes until one reaches the subscriber. They all go to one queue.
func (s *subscriber) awaitBroadcast(producer jetstream.JetStream) {
	s.t.Helper()
	id := nats.NewInbox()
	testkit.Await(s.t, 30*time.Second, func(ctx context.Context) error {
		if _, err := producer.Publish(ctx, "orders.probe", []byte(id)); err != nil {
			return err
		}
		for timeout := time.After(100 * time.Millisecond); ; {
			select {
			case m := <-s.messages:
				if string(m.Data) == id {
					return nil
				}
			case <-timeout:
				return fmt.Errorf("%s receives nothing", s.name)
			}
		}
	})
}

// publishDistinct publishes n messages with distinct subjects and IDs, and returns their bodies.
func publishDistinct(t testing.TB, js jetstream.JetStream, label string, n int) (bodies []string) {
	t.Helper()
	for i := range n {
		body := fmt.Sprint(label, i)
		if _, err := js.Publish(t.Context(), "orders.created."+body, []byte(body), jetstream.WithMsgID(body)); err != nil {
			t.Fatal(err)
		}
		bodies = append(bodies, body)
	}
	return bodies
}

// expectStored checks the number of entries, except probes, in all streams of an origin.
func expectStored(t testing.TB, js jetstream.JetStream, origin geo.Region, want uint64) {
	t.Helper()
	var got uint64
	for name := range js.StreamNames(t.Context()).Name() {
		if id, err := geo.ParseCommitLog(name); err != nil || id.Log != "ORDERS" || id.Origin != origin {
			continue
		}
		stream, err := js.Stream(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter("orders.created.>"))
		if err != nil {
			t.Fatal(err)
		}
		for _, count := range info.State.Subjects {
			got += count
		}
	}
	if got != want {
		t.Fatalf("the log of %s has %d entries, want %d", origin, got, want)
	}
}

// writeBroadcastUsers writes a users file with the team shop, a team without rights and a read-only user.
func writeBroadcastUsers(t *testing.T, file, shopRights string) {
	t.Helper()
	hash := quickHash(t, "secret")
	text := fmt.Sprintf("unlisted: allow\nusers:\n- {name: shop, team: shop, password: %[1]s}\n- {name: other, team: other, password: %[1]s}\n"+
		"- {name: audit, rights: read, password: %[1]s}\nteams:\n- {name: shop, %[2]s}\n- {name: other}\n", hash, shopRights)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestBroadcastReachesEachSubscriberOnce has one queue in us-east and four in eu-west.
func TestBroadcastReachesEachSubscriberOnce(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.yaml")
	writeBroadcastUsers(t, file, "read: [ORDERS], publish: [orders.*.*]")
	w := newDeployment(t, func(c *configs.Config) {
		c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg=="
		if withBroadcast(c); c.Region == "eu-west" {
			c.Logs[0].Queues = 4
		}
	}, "us-east", "eu-west")
	as := func(user string, region geo.Region) jetstream.JetStream {
		return dial(t, w.nodes[region].NATS(), nats.UserInfo(user, "secret"))
	}
	east, west := w.client("us-east"), w.client("eu-west")
	var readers, unauthorized []*subscriber
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		at := " in " + string(region)
		readers = append(readers,
			subscribe(t, "a plain subscriber"+at, "", w.client(region)),
			subscribe(t, "a queue group"+at, "workers", w.client(region), w.client(region)),
			subscribe(t, "a team"+at, "", as("shop", region)),
			subscribe(t, "a team's queue group"+at, "workers", as("shop", region), as("shop", region)),
			subscribe(t, "a read-only user"+at, "", as("audit", region)))
		unauthorized = append(unauthorized, subscribe(t, "a team without the right"+at, "", as("other", region)))
	}
	w.holds("eu-west", "ORDERS@us-east", 0)
	for queue := range geo.Queue(4) {
		w.holds("us-east", geo.CommitLog{Log: "ORDERS", Queue: queue, Origin: "eu-west"}.Stream(), 0)
	}
	readers[2].awaitBroadcast(east)
	readers[2].awaitBroadcast(west)

	want := slices.Concat(publishDistinct(t, east, "east", 10), publishDistinct(t, west, "west", 10),
		publishDistinct(t, as("shop", "us-east"), "shop-east", 10), publishDistinct(t, as("shop", "eu-west"), "shop-west", 10))
	for _, s := range readers {
		for _, m := range s.expect(want...) {
			if body := string(m.Data); m.Subject != "orders.created."+body || m.Header.Get(jetstream.MsgIDHeader) != body {
				t.Errorf("%s received %s with subject %s and headers %v", s.name, body, m.Subject, m.Header)
			}
		}
	}
	for _, s := range unauthorized {
		s.expect()
	}
	expectStored(t, east, "us-east", 20)
	expectStored(t, west, "eu-west", 20)

	// The local log has rejected the broadcast of west0 without recording its ID.
	if ack, err := east.Publish(t.Context(), "orders.created.again", nil, jetstream.WithMsgID("west0")); err != nil || ack.Duplicate {
		t.Errorf("publishing with the ID of a broadcast message: %+v, %v", ack, err)
	}

	// The redirect of a team's messages does not outlive its right to publish.
	writeBroadcastUsers(t, file, "read: [ORDERS]")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		js := as("shop", "us-east")
		defer js.Conn().Close()
		for _, subject := range []string{"orders.late.1", "GEOMQ.IN.orders.late.1"} {
			if _, err := js.Conn().Request(subject, nil, 200*time.Millisecond); err == nil {
				return fmt.Errorf("the team can still publish to %s", subject)
			}
		}
		return nil
	})
}
