package node_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// processedBodies records the positions of the processed messages, by body.
type processedBodies struct {
	mu   sync.Mutex
	done map[string][]string
}

func (m *processedBodies) record(body, place string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done[body] = append(m.done[body], place)
}

// await waits until n messages are processed.
func (m *processedBodies) await(t *testing.T, n int) {
	t.Helper()
	testkit.Await(t, time.Minute, func(context.Context) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.done) < n {
			return fmt.Errorf("%d of %d messages are processed", len(m.done), n)
		}
		return nil
	})
}

// makeIDs returns a series of message IDs, which also serve as bodies.
func makeIDs(prefix string, from, to, step int) (ids []string) {
	for i := from; i <= to; i += step {
		ids = append(ids, fmt.Sprintf("%s%d", prefix, i))
	}
	return ids
}

func (w *deployment) send(region geo.Region, ids []string) {
	w.t.Helper()
	js := w.client(region)
	for _, id := range ids {
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			_, err := js.Publish(ctx, "orders.created.1", []byte(id), jetstream.WithMsgID(id))
			return err
		})
	}
}

// startMember runs a member on one log until the test ends. It does not acknowledge the message whose body is skip.
func (w *deployment) startMember(region geo.Region, stream string, did *processedBodies, skip string) {
	w.t.Helper()
	js := w.client(region)
	var c jetstream.Consumer
	testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
		c, err = js.Consumer(ctx, stream, "BILLING")
		return err
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	var working sync.WaitGroup
	w.t.Cleanup(func() { cancel(); working.Wait() })
	working.Go(func() {
		consumeUntilDone(ctx, c, func(m jetstream.Msg) {
			meta, err := m.Metadata()
			if err == nil && string(m.Data()) != skip && m.DoubleAck(ctx) == nil {
				did.record(string(m.Data()), fmt.Sprintf("%s/%d in %s", stream, meta.Sequence.Stream, region))
			}
		})
	})
}

// consumeUntilDone passes messages to work over one subscription until ctx is cancelled. A message that missed a fetch
// would stay in flight for the whole AckWait, and so would one dropped by an iterator, which pulls twice after a late
// heartbeat.
func consumeUntilDone(ctx context.Context, c jetstream.Consumer, work func(jetstream.Msg)) {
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

// awaitReportedSkips waits until eu-west's events report a total of skipped copies in ORDERS@us-east. Each covers only a few seconds.
func (w *deployment) awaitReportedSkips(at geo.Region, want int) {
	w.t.Helper()
	report := regexp.MustCompile(`skips (\d+) entr(y|ies) of ORDERS@us-east`)
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		found, _ := w.events(at, "eu-west", nil)
		total := 0
		for _, e := range found {
			if match := report.FindStringSubmatch(e.Text); match != nil {
				total += must.Get(strconv.Atoi(match[1]))(w.t)
			}
		}
		if total != want {
			return fmt.Errorf("%s shows %d skipped copies, want %d", at, total, want)
		}
		return nil
	})
}

// Producers retry in eu-west the messages that us-east stored before it failed. eu-west has some of the originals, and
// gets the rest when us-east returns. In both cases the group skips the duplicates of acknowledged messages. It does
// not skip those still in flight, or a different message with the same ID.
func TestGroupSkipsCrossRegionDuplicates(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west")
	did := &processedBodies{done: map[string][]string{}}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.created.*", Scope: group.Once, AckWait: 10 * time.Minute}); err != nil {
		t.Fatal(err)
	}
	w.send("us-east", makeIDs("known", 1, 90, 1))
	w.holds("eu-west", "ORDERS@us-east", 90)
	w.setFree("eu-west", 8) // pauses replication
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkWaiting })
	w.send("us-east", makeIDs("late", 1, 60, 1))
	w.stop("us-east")
	w.setFree("eu-west", 50)

	again := append(makeIDs("known", 1, 90, 3), makeIDs("late", 1, 60, 2)...)
	w.send("eu-west", again)
	if _, err := w.client("eu-west").PublishMsg(t.Context(), &nats.Msg{
		Subject: "orders.created.1", Header: nats.Header{"Nats-Msg-Id": {"known2"}}, Data: []byte("another known2"),
	}); err != nil {
		t.Fatal(err)
	}
	w.startMember("eu-west", "ORDERS@eu-west", did, "known4")
	did.await(t, len(again)) // all except the unacknowledged one, plus the one with the reused ID
	w.awaitPart("eu-west", "ORDERS@eu-west", func(p api.GroupPart) bool { return uint64(p.Floor)+p.Above == uint64(len(again)) })

	w.nodes["eu-west"].Decide(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"})
	w.startMember("eu-west", "ORDERS@us-east", did, "")
	did.await(t, 90+30+1)
	w.awaitPart("eu-west", "ORDERS@us-east", func(p api.GroupPart) bool { return p.Repeats == 29 && p.Floor == 90 })
	w.awaitReportedSkips("eu-west", 29)

	w.start("us-east")
	w.await("us-east")
	did.await(t, 90+60+1)
	w.nodes["us-east"].Decide(states.Decision{Region: "us-east", State: states.Up, Term: 2, StandIn: "us-east"})
	w.nodes["eu-west"].Decide(states.Decision{Region: "us-east", State: states.Up, Term: 2, StandIn: "us-east"})
	w.startMember("us-east", "ORDERS@us-east", did, "")
	w.awaitPart("us-east", "ORDERS@us-east", func(p api.GroupPart) bool { return p.Repeats == 59 && p.Floor == 150 && p.Region == "us-east" })
	w.send("us-east", makeIDs("new", 1, 10, 1))
	did.await(t, 90+60+1+10)
	w.awaitReportedSkips("us-east", 29+30)
	did.mu.Lock()
	for id, places := range did.done {
		if len(places) != 1 {
			t.Errorf("%s was processed at %v", id, places)
		}
	}
	clear(did.done)
	did.mu.Unlock()
	// A reset redelivers everything, including the skipped duplicates.
	op := api.ResetGroupRequest{Name: "BILLING", Log: "ORDERS@us-east", Beginning: true}
	if _, err := w.nodes["us-east"].Backend().ResetGroup(t.Context(), op, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	did.await(t, 90+60+10)
}

// All members are in us-east, which fails before it has replicated the last messages that they processed. Neither the
// wait for those messages nor a region without members may delay the other regions' messages by its 10 s timeout.
func TestGroupResumesAfterProcessingUnreplicatedMessages(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, threeRegions...)
	did, others := &processedBodies{done: map[string][]string{}}, threeRegions[1:]
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	for _, origin := range threeRegions {
		w.send(origin, []string{"first of " + string(origin)})
		w.startMember("us-east", "ORDERS@"+string(origin), did, "")
	}
	did.await(t, 3)
	for _, region := range others {
		w.setFree(region, 8) // pauses replication
		w.awaitLink(region, func(l api.Link) bool { return l.State == api.LinkWaiting })
	}
	w.send("us-east", []string{"unreplicated"})
	for _, region := range others {
		w.awaitPart(region, "ORDERS@us-east", func(p api.GroupPart) bool { return p.Floor == 2 })
	}
	w.stop("us-east")
	for _, region := range others {
		w.setFree(region, 50)
	}
	for _, region := range others {
		w.send(region, []string{"second of " + string(region)})
		w.holds("eu-west", "ORDERS@"+string(region), 2)
		w.startMember("eu-west", "ORDERS@"+string(region), did, "")
	}
	for _, region := range others {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"})
	}
	testkit.Await(t, 9*time.Second, func(context.Context) error {
		did.mu.Lock()
		defer did.mu.Unlock()
		if len(did.done) < 6 {
			return fmt.Errorf("the group has processed %v", did.done)
		}
		return nil
	})
}

// awaitPart waits until a region's view of the group on a log satisfies wanted.
func (w *deployment) awaitPart(region geo.Region, log string, wanted func(api.GroupPart) bool) {
	w.t.Helper()
	testkit.Await(w.t, time.Minute, func(ctx context.Context) error {
		all, err := w.nodes[region].Backend().Groups(ctx)
		for _, g := range all {
			for _, p := range g.Parts {
				if p.Log == log && wanted(p) {
					return nil
				}
			}
		}
		return fmt.Errorf("%s reports %+v, %v", region, all, err)
	})
}

// awaitGroupPart waits until a node's view of a group's work on ORDERS@us-east satisfies ok.
func (w *deployment) awaitGroupPart(at geo.Region, name string, ok func(api.GroupPart) bool) {
	w.t.Helper()
	testkit.Await(w.t, time.Minute, func(ctx context.Context) error {
		all, err := w.nodes[at].Backend().Groups(ctx)
		for _, g := range all {
			if g.Name == name && slices.ContainsFunc(g.Parts, func(p api.GroupPart) bool { return p.Log == "ORDERS@us-east" && ok(p) }) {
				return nil
			}
		}
		return fmt.Errorf("unexpected state of group %s at %s: %+v, %v", name, at, all, err)
	})
}
