package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// groupBehind returns the name of a consumer's group, or "" if it is local to a broker.
func groupBehind(c jetstream.Consumer) string {
	return c.CachedInfo().Config.Metadata["_nats.geomq.group"]
}

// fetchNow acknowledges and returns the bodies that a consumer delivers without waiting.
func fetchNow(t *testing.T, c jetstream.Consumer) (bodies []string) {
	t.Helper()
	for m := range must.Get(c.FetchNoWait(1000))(t).Messages() {
		bodies = append(bodies, string(m.Data()))
		must.Get(0, m.DoubleAck(t.Context()))(t)
	}
	return bodies
}

// awaitGroup waits until a region has a group for which ok returns true. A group that does not exist has no name.
func (w *deployment) awaitGroup(t *testing.T, at geo.Region, name string, ok func(api.Group) bool) {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		var found api.Group
		for _, g := range must.Get(w.nodes[at].Backend().Groups(ctx))(t) {
			if g.Name == name {
				found = g
			}
		}
		if !ok(found) {
			return fmt.Errorf("%s has the group %+v", at, found)
		}
		return nil
	})
}

// hasProcessed returns a condition for awaitGroup: the committed offsets add up to n.
func hasProcessed(n geo.Offset) func(api.Group) bool {
	return func(g api.Group) bool {
		var sum geo.Offset
		for _, part := range g.Parts {
			sum += part.Floor
		}
		return sum == n
	}
}

func TestEphemeralGroups(t *testing.T) {
	t.Parallel()
	teams := withTeams(t)
	w := newDeployment(t, func(c *configs.Config) {
		teams(c)
		c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}, {Name: "BILLS", Topics: []geo.Topic{"bills.>"}}}
	}, "us-east", "eu-west")
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.publishRange(region, "orders.created", 1, 5)
	}
	w.publishRange("eu-west", "bills.sent", 1, 2)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		awaitMessages(t, w.client(region), "ORDERS", 10)
		awaitMessages(t, w.client(region), "BILLS", 2)
	}
	t.Run("first fetch has all origins", func(t *testing.T) { ephemeralFirstFetch(t, w) })
	t.Run("recreated in another region", func(t *testing.T) { ephemeralRecreated(t, w) })
	t.Run("shared between regions", func(t *testing.T) { ephemeralShared(t, w) })
	t.Run("names", func(t *testing.T) { ephemeralNames(t, w) })
	t.Run("rights", func(t *testing.T) { ephemeralRights(t, w) })
	t.Run("no dead letters", func(t *testing.T) { ephemeralDeliveryLimit(t, w) })
}

// The name is used repeatedly, so that the claim also meets a tombstone.
func ephemeralFirstFetch(t *testing.T, w *deployment) {
	for _, region := range []geo.Region{"us-east", "us-east", "eu-west"} {
		js := w.client(region)
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: "job"}))(t)
		if got := fetchNow(t, c); len(got) != 10 || groupBehind(c) == "" {
			t.Errorf("in %s, the group %q delivered %v", region, groupBehind(c), got)
		}
		w.awaitGroup(t, "eu-west", groupBehind(c), hasProcessed(10))
		must.Get(0, js.DeleteConsumer(t.Context(), "ORDERS", "job"))(t)
		w.awaitGroup(t, "eu-west", groupBehind(c), func(g api.Group) bool { return g.Name == "" })
	}
}

// The group of a deleted consumer had members in us-east. If they counted for its successor in eu-west, that region
// could hand a log over before its client's only fetch.
func ephemeralRecreated(t *testing.T, w *deployment) {
	hasMembersIn := func(g api.Group, region geo.Region) bool {
		return slices.ContainsFunc(g.Parts, func(p api.GroupPart) bool { return slices.Contains(p.Members, region) })
	}
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		js := w.client(region)
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: "again", InactiveThreshold: time.Hour}))(t)
		consuming := must.Get(c.Consume(new(inbox).ack))(t)
		w.awaitGroup(t, "us-east", groupBehind(c), func(g api.Group) bool {
			if region == "eu-west" && hasMembersIn(g, "us-east") {
				t.Fatalf("the new group has the members of the deleted one: %+v", g.Parts)
			}
			return hasProcessed(10)(g) && hasMembersIn(g, region)
		})
		w.awaitGroup(t, "eu-west", groupBehind(c), hasProcessed(10))
		consuming.Stop()
		must.Get(0, js.DeleteConsumer(t.Context(), "ORDERS", "again"))(t)
		w.awaitGroup(t, "eu-west", groupBehind(c), func(g api.Group) bool { return g.Name == "" })
	}
}

// Both regions create the consumer at once, while it has a backlog.
func ephemeralShared(t *testing.T, w *deployment) {
	cfg := jetstream.ConsumerConfig{Name: "billing", InactiveThreshold: time.Hour}
	in := new(inbox)
	var wg sync.WaitGroup
	for _, js := range []jetstream.JetStream{w.client("us-east"), w.client("eu-west")} {
		wg.Go(func() {
			c, err := js.CreateOrUpdateConsumer(t.Context(), "ORDERS", cfg)
			if err == nil {
				_, err = c.Consume(in.ack) // ends with the connection
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	cfg.AckWait = time.Hour
	c := must.Get(w.client("us-east").UpdateConsumer(t.Context(), "ORDERS", cfg))(t)
	if got := c.CachedInfo().Config; got.AckWait != time.Hour || got.Durable != "" {
		t.Errorf("after an update the consumer has %+v", got)
	}
	w.awaitGroup(t, "us-east", groupBehind(c), func(g api.Group) bool {
		return hasProcessed(10)(g) && g.Ephemeral == "billing" && len(g.Parts[0].Members) == 2
	})
	in.expect(t, 10)
}

func ephemeralNames(t *testing.T, w *deployment) {
	js := w.client("us-east")
	must.Get(js.CreateConsumer(t.Context(), "BILLS", jetstream.ConsumerConfig{Durable: "taken"}))(t)
	for _, name := range []string{"host:1@zoné", strings.Repeat("n", 255), "taken"} {
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: name}))(t)
		if got := fetchNow(t, c); len(got) != 10 || groupBehind(c) == "" {
			t.Errorf("%s has the group %q, and delivered %v", name, groupBehind(c), got)
		}
	}
	c := must.Get(js.CreateConsumer(t.Context(), "BILLS", jetstream.ConsumerConfig{Name: "host:1@zoné"}))(t)
	if got := fetchNow(t, c); len(got) != 2 {
		t.Errorf("the same name on another log delivered %v", got)
	}
}

// The team audit may read ORDERS, and may not create groups.
func ephemeralRights(t *testing.T, w *deployment) {
	ctx, audit, shop := t.Context(), w.login("eu-west", "audit"), w.login("eu-west", "shop")
	cfg := jetstream.ConsumerConfig{Name: "reader", InactiveThreshold: time.Hour}
	theirs := must.Get(shop.CreateConsumer(ctx, "ORDERS", cfg))(t)
	held := fetchN(t, theirs, 1)[0]
	for _, name := range []string{"reader", "shop@reader", groupBehind(theirs)} {
		if err := audit.DeleteConsumer(ctx, "ORDERS", name); !errors.Is(err, jetstream.ErrConsumerNotFound) {
			t.Errorf("deleting another team's consumer as %s: %v", name, err)
		}
		if _, err := audit.Conn().Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS."+name, nil, startTimeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("pulling from another team's consumer as %s: %v", name, err)
		}
	}
	must.Get(0, audit.Conn().Publish(held.Reply(), nil))(t)

	own := must.Get(audit.CreateConsumer(ctx, "ORDERS", cfg))(t)
	if got := fetchNow(t, own); len(got) != 10 {
		t.Errorf("the team received %v", got)
	}
	w.awaitGroup(t, "us-east", groupBehind(own), hasProcessed(10))
	awaitCounts(t, theirs, 9, 1) // the other team's acknowledgement had no effect
	var names []string
	for name := range must.Get(audit.Stream(ctx, "ORDERS"))(t).ConsumerNames(ctx).Name() {
		names = append(names, name)
	}
	if !slices.Equal(names, []string{"reader"}) {
		t.Errorf("the team sees the consumers %v", names)
	}
	must.Get(audit.PauseConsumer(ctx, "ORDERS", "reader", time.Now()))(t)
	must.Get(0, audit.DeleteConsumer(ctx, "ORDERS", "reader"))(t)
	_, err := audit.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Name: "audited"}) // reserved for its group
	wantError(t, err, "create_groups: true")
}

func ephemeralDeliveryLimit(t *testing.T, w *deployment) {
	js := w.client("us-east")
	c := must.Get(js.CreateConsumer(t.Context(), "BILLS", jetstream.ConsumerConfig{MaxDeliver: 2, InactiveThreshold: time.Hour}))(t)
	in := new(inbox)
	defer must.Get(c.Consume(func(m jetstream.Msg) {
		in.add(m.Data())
		_ = m.Nak() // otherwise the ack wait passes
	}))(t).Stop()
	w.awaitGroup(t, "eu-west", groupBehind(c), hasProcessed(2))
	if got := in.all(); len(got) != 4 {
		t.Errorf("delivered %v, want each message twice", got)
	}
	if _, err := js.Stream(t.Context(), "BILLS-DLQ"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("the dead-letter log: %v", err)
	}
}

// subscribeWithoutNames starts a push and a pull consumer with default settings, and returns their inboxes.
func subscribeWithoutNames(t *testing.T, js jetstream.JetStream) []*inbox {
	push, pull := new(inbox), new(inbox)
	must.Get(legacy(t, js).Subscribe("orders.>", func(m *nats.Msg) { push.add(m.Data) }))(t)
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{}))(t)
	t.Cleanup(must.Get(c.Consume(pull.ack, jetstream.PullExpiry(2*time.Second)))(t).Stop)
	return []*inbox{push, pull}
}

// expectProcessed checks that each inbox has n messages, and waits until a region knows that for as many groups.
func (w *deployment) expectProcessed(t *testing.T, at geo.Region, inboxes []*inbox, n int) {
	t.Helper()
	for _, in := range inboxes {
		in.expect(t, n)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		groups := must.Get(w.nodes[at].Backend().Groups(ctx))(t)
		done := slices.DeleteFunc(groups, func(g api.Group) bool { return !hasProcessed(geo.Offset(n))(g) })
		if len(done) != len(inboxes) {
			return fmt.Errorf("%d groups have processed %d messages", len(done), n)
		}
		return nil
	})
}

func TestEphemeralConsumersSurviveARestart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	js := dial(t, w.cfgs["us-east"].Listen.NATS, nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond))
	inboxes := subscribeWithoutNames(t, js)
	w.publishRange("us-east", "orders.1", 1, 3)
	w.expectProcessed(t, "us-east", inboxes, 3)
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.publishRange("us-east", "orders.1", 4, 5)
	w.expectProcessed(t, "us-east", inboxes, 5)
}

func TestEphemeralConsumersFailOver(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	urls := w.cfgs["us-east"].Listen.NATS + "," + w.cfgs["eu-west"].Listen.NATS
	inboxes := subscribeWithoutNames(t, dial(t, urls, nats.DontRandomize(), nats.MaxReconnects(-1)))
	for _, region := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		w.publishRange(region, "orders.1", 1, 2)
	}
	w.expectProcessed(t, "eu-west", inboxes, 6)
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.stop("us-east")
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.publishRange(region, "orders.1", 3, 4)
	}
	w.expectProcessed(t, "eu-west", inboxes, 10)
}

// A group would deliver nothing at a slave, or in a drained region.
func TestEphemeralConsumerIsLocalWhereGroupsAreNotServed(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	w.publishRange(master, "orders.1", 1, 2)
	check := func(node geo.Region, local bool) {
		t.Helper()
		js := w.client(node)
		awaitMessages(t, js, "ORDERS", 2)
		c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{}))(t)
		if fetchN(t, c, 2); (groupBehind(c) == "") != local {
			t.Errorf("at %s the consumer has the group %q", node, groupBehind(c))
		}
	}
	check(slave, true)
	w.awaitState("eu-west", states.Up, "eu-west")
	w.mustExecute("eu-west-1", api.DrainRegionRequest{Region: "eu-west"})
	w.awaitState("eu-west", states.Drained, "us-east")
	check("eu-west-1", true)
}

func TestEphemeralConsumerReadsWhileTheDiskIsFull(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	js := w.client("us-east")
	w.publishRange("us-east", "orders.1", 1, 2)
	w.setFree("us-east", 0)
	w.awaitRejected(js)
	fetchN(t, must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{FilterSubject: "orders.1"}))(t), 2)
}
