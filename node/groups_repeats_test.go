package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
	decided "geomq/geo/states"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// chores are what members worked on: where each message stood, by its body.
type chores struct {
	mu   sync.Mutex
	done map[string][]string
}

func (m *chores) note(body, place string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done[body] = append(m.done[body], place)
}

// await waits until n messages are worked on.
func (m *chores) await(t *testing.T, n int) {
	t.Helper()
	geotest.Await(t, time.Minute, func(context.Context) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.done) < n {
			return fmt.Errorf("%d of %d messages are worked on", len(m.done), n)
		}
		return nil
	})
}

// each names messages by their ids, which are their bodies, too.
func each(prefix string, from, to, step int) (ids []string) {
	for i := from; i <= to; i += step {
		ids = append(ids, fmt.Sprintf("%s%d", prefix, i))
	}
	return ids
}

func (w *world) send(region geo.Region, ids []string) {
	w.t.Helper()
	js := w.client(region)
	for _, id := range ids {
		geotest.Await(w.t, startPatience, func(ctx context.Context) error {
			_, err := js.Publish(ctx, "orders.created.1", []byte(id), jetstream.WithMsgID(id))
			return err
		})
	}
}

// employ has a member in a region work on one log until the test ends, but for what it
// leaves lying.
func (w *world) employ(region geo.Region, stream string, did *chores, leaves string) {
	w.t.Helper()
	js := w.client(region)
	var c jetstream.Consumer
	geotest.Await(w.t, startPatience, func(ctx context.Context) (err error) {
		c, err = js.Consumer(ctx, stream, "BILLING")
		return err
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	var working sync.WaitGroup
	w.t.Cleanup(func() { cancel(); working.Wait() })
	working.Go(func() {
		worksOn(ctx, c, func(m jetstream.Msg) {
			meta, err := m.Metadata()
			if err == nil && string(m.Data()) != leaves && m.DoubleAck(ctx) == nil {
				did.note(string(m.Data()), fmt.Sprintf("%s/%d in %s", stream, meta.Sequence.Stream, region))
			}
		})
	})
}

// worksOn gives a member all that comes until ctx ends, by one subscription. What came too late for a fetch would be
// under way for all of AckWait; so would what an iterator drops, which asks twice after a late heartbeat.
func worksOn(ctx context.Context, c jetstream.Consumer, work func(jetstream.Msg)) {
	for ctx.Err() == nil {
		all, err := c.Consume(work, jetstream.PullMaxMessages(20), jetstream.PullExpiry(2*time.Second))
		if err != nil {
			<-time.After(50 * time.Millisecond)
			continue
		}
		closed := all.Closed()
		stop := context.AfterFunc(ctx, all.Stop)
		<-closed
		stop()
	}
}

// TestAGroupWorksOncePerKey: producers sent again in eu-west what us-east had taken before
// it was lost: some of it eu-west has, some comes with us-east's return. What eu-west has
// finished is left out in both cases, what is only under way there is not, nor is another
// message under the same id.
func TestAGroupWorksOncePerKey(t *testing.T) {
	sidebyside.Long(t)
	w := newWorld(t, nil, "us-east", "eu-west")
	did := &chores{done: map[string][]string{}}
	if err := w.create("us-east", admin.CreateGroupOrder{Name: "BILLING", Topic: "orders.created.*", Scope: group.Once, AckWait: 10 * time.Minute}); err != nil {
		t.Fatal(err)
	}
	w.send("us-east", each("known", 1, 90, 1))
	w.holds("eu-west", "ORDERS@us-east", 90)
	w.free("eu-west", 8) // it takes no more of other regions
	w.link("eu-west", func(l admin.Link) bool { return l.State == admin.LinkWaiting })
	w.send("us-east", each("late", 1, 60, 1))
	w.stops["us-east"]()
	w.free("eu-west", 50)

	again := append(each("known", 1, 90, 3), each("late", 1, 60, 2)...)
	w.send("eu-west", again)
	if _, err := w.client("eu-west").PublishMsg(t.Context(), &nats.Msg{
		Subject: "orders.created.1", Header: nats.Header{"Nats-Msg-Id": {"known2"}}, Data: []byte("another known2"),
	}); err != nil {
		t.Fatal(err)
	}
	w.employ("eu-west", "ORDERS@eu-west", did, "known4")
	did.await(t, len(again)) // all but the one that is left lying, and another
	w.knowsOf("eu-west", "ORDERS@eu-west", func(p admin.GroupPart) bool { return uint64(p.Floor)+p.Above == uint64(len(again)) })

	w.nodes["eu-west"].Decide(decided.Standing{Region: "us-east", State: decided.Down, Term: 1, StandIn: "eu-west"})
	w.employ("eu-west", "ORDERS@us-east", did, "")
	did.await(t, 90+30+1)
	w.knowsOf("eu-west", "ORDERS@us-east", func(p admin.GroupPart) bool { return p.Repeats == 29 && p.Floor == 90 })

	w.start("us-east")
	w.await("us-east")
	did.await(t, 90+60+1)
	w.nodes["us-east"].Decide(decided.Standing{Region: "us-east", State: decided.Up, Term: 2, StandIn: "us-east"})
	w.nodes["eu-west"].Decide(decided.Standing{Region: "us-east", State: decided.Up, Term: 2, StandIn: "us-east"})
	w.employ("us-east", "ORDERS@us-east", did, "")
	w.knowsOf("us-east", "ORDERS@us-east", func(p admin.GroupPart) bool { return p.Repeats == 59 && p.Floor == 150 && p.Region == "us-east" })
	w.send("us-east", each("new", 1, 10, 1))
	did.await(t, 90+60+1+10)
	w.awaitEvent("us-east", "eu-west", "leaves out 30 entries of ORDERS@us-east")
	did.mu.Lock()
	for id, places := range did.done {
		if len(places) != 1 {
			t.Errorf("%s was worked on at %v", id, places)
		}
	}
	clear(did.done)
	did.mu.Unlock()
	// An order has the group work on everything again, on what it left out, too.
	order := admin.ResetGroupOrder{Name: "BILLING", Log: "ORDERS@us-east", Beginning: true}
	if _, err := w.nodes["us-east"].Orders().ResetGroup(t.Context(), order, func(admin.Step) {}); err != nil {
		t.Fatal(err)
	}
	did.await(t, 90+60+10)
}

// knowsOf waits until a region knows the group's work on a log as it should be.
func (w *world) knowsOf(region geo.Region, log string, wanted func(admin.GroupPart) bool) {
	w.t.Helper()
	geotest.Await(w.t, time.Minute, func(ctx context.Context) error {
		all, err := w.nodes[region].Orders().Groups(ctx)
		for _, g := range all {
			for _, p := range g.Parts {
				if p.Log == log && wanted(p) {
					return nil
				}
			}
		}
		return fmt.Errorf("%s knows %+v, %v", region, all, err)
	})
}
