package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/consumers"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var billing = consumers.Config{Name: "BILLING", Topic: "orders.>", AckWait: time.Minute, MaxAckPending: 1000}

// member fetches up to n entries from a group's consumer with a standard NATS client.
func member(t *testing.T, b *Broker, log geo.CommitLog, n int) []jetstream.Msg {
	t.Helper()
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	c, err := js.Consumer(deadline(t), log.Stream(), billing.Name)
	if err != nil {
		t.Fatal(err)
	}
	batch, err := c.Fetch(n, jetstream.FetchMaxWait(300*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	var all []jetstream.Msg
	for m := range batch.Messages() {
		all = append(all, m)
	}
	return all
}

func offsetsOf(t *testing.T, all []jetstream.Msg) []geo.Offset {
	t.Helper()
	var offsets []geo.Offset
	for _, m := range all {
		meta, err := m.Metadata()
		if err != nil {
			t.Fatal(err)
		}
		offsets = append(offsets, geo.Offset(meta.Sequence.Stream))
	}
	return offsets
}

// errOf returns only the error of a call that returns a Consumer.
func errOf[T any](_ T, err error) error { return err }

// resetConsumer positions a consumer after all offsets up to floor.
func resetConsumer(ctx context.Context, log *CommitLog, name string, floor geo.Offset) error {
	return errOf(log.PositionConsumer(ctx, name, group.UpTo(floor), group.Snapshot{}))
}

func TestGroupConsumerLifecycle(t *testing.T) {
	t.Parallel()
	b, _, replica := region(t)
	if err := errOf(replica.MakeConsumer(deadline(t), billing)); err != nil {
		t.Fatal(err)
	}
	state := func() consumers.Consumer {
		t.Helper()
		all, err := replica.Consumers(deadline(t))
		if err != nil || len(all) != 1 {
			t.Fatalf("%+v, %v", all, err)
		}
		return all[billing.Name]
	}
	if c := state(); !c.Paused || c.Marks != (consumers.Marks{}) || c.Pending != 10 {
		t.Errorf("just made: %+v", c)
	}
	if got := member(t, b, foreign, 5); len(got) != 0 {
		t.Errorf("a paused consumer delivers %d entries", len(got))
	}
	if err := resetConsumer(deadline(t), replica, billing.Name, 11); !errors.Is(err, logstore.ErrBeyondEnd) {
		t.Errorf("a floor beyond the end: %v", err)
	}
	steps := []error{
		resetConsumer(deadline(t), replica, billing.Name, 3),
		replica.MarkConsumer(deadline(t), billing.Name, consumers.Marks{Life: 7, Turn: 2}),
		errOf(replica.MakeConsumer(deadline(t), billing)), // updates only the settings
		replica.ResumeConsumer(deadline(t), billing.Name),
	}
	if err := errors.Join(steps...); err != nil {
		t.Fatal(err)
	}
	got := member(t, b, foreign, 4)
	if offsets := offsetsOf(t, got); !slices.Equal(offsets, []geo.Offset{4, 5, 6, 7}) {
		t.Fatalf("a member gets %v after a reset to 3", offsets)
	}
	if err := errors.Join(got[0].DoubleAck(deadline(t)), got[2].DoubleAck(deadline(t))); err != nil {
		t.Fatal(err)
	}
	if c := state(); c.Paused || c.Marks != (consumers.Marks{Life: 7, Turn: 2}) || c.Open != 2 || c.Pending != 3 || c.Active.IsZero() {
		t.Errorf("after two acknowledgements of four: %+v", c)
	}
	await(t, func() bool {
		acked, err := replica.Acked(billing.Name)
		return err == nil && acked.Last == 7 && slices.Equal(acked.Open, []geo.Offset{5, 7})
	})
	if err := replica.PauseConsumer(deadline(t), billing.Name); err != nil {
		t.Fatal(err)
	}
	if err := got[1].DoubleAck(deadline(t)); err != nil { // a member can still acknowledge
		t.Fatal(err)
	}
	if c := state(); !c.Paused || c.Open != 1 {
		t.Errorf("paused: %+v", c)
	}
	if err := replica.RemoveConsumer(deadline(t), billing.Name); err != nil {
		t.Fatal(err)
	}
	if err := replica.RemoveConsumer(deadline(t), billing.Name); err != nil {
		t.Errorf("removed twice: %v", err)
	}
}

func TestMakeConsumerRejectsForeignConsumer(t *testing.T) {
	b, _, replica := region(t)
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateConsumer(deadline(t), foreign.Stream(), jetstream.ConsumerConfig{Durable: billing.Name}); err != nil {
		t.Fatal(err)
	}
	if err := errOf(replica.MakeConsumer(deadline(t), billing)); !errors.Is(err, jsapi.ErrConflict) {
		t.Errorf("got %v", err)
	}
	if all, err := replica.Consumers(deadline(t)); err != nil || len(all) != 0 {
		t.Errorf("%+v, %v", all, err)
	}
}

// Acked must be exact for any mix of acks, naks and terminations.
func TestAckedMatchesClientAcks(t *testing.T) {
	b, origin, _ := region(t)
	js, err := connect(t, b).JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now().Truncate(time.Second)
	for range 500 {
		if _, err := js.PublishAsync("orders.a", nil); err != nil {
			t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	steps := []error{
		errOf(origin.MakeConsumer(deadline(t), billing)), resetConsumer(deadline(t), origin, billing.Name, 5),
		origin.ResumeConsumer(deadline(t), billing.Name),
	}
	if err := errors.Join(steps...); err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	open, last := map[geo.Offset]bool{}, geo.Offset(5)
	for _, m := range member(t, b, origin.ID(), 400) {
		o := offsetsOf(t, []jetstream.Msg{m})[0]
		last = max(last, o)
		switch random.IntN(4) {
		case 0:
			open[o] = true
		case 1:
			open[o] = true
			err = m.NakWithDelay(time.Hour)
		case 2:
			err = m.Term()
		default:
			err = m.DoubleAck(deadline(t))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if last != 405 {
		t.Fatalf("400 entries after 5 end at %d", last)
	}
	var acked consumers.Acked
	await(t, func() bool {
		if acked, err = origin.Acked(billing.Name); err != nil {
			t.Fatal(err)
		}
		return acked.Last == last && slices.Equal(acked.Open, sorted(open))
	})
	if acked.Held.Before(began) || acked.Held.After(time.Now()) {
		t.Errorf("entries were stored since %s, and held at %s", began, acked.Held)
	}
	stamp := origin.AckedStamp(billing.Name)
	if err := resetConsumer(deadline(t), origin, billing.Name, 100); err != nil {
		t.Fatal(err)
	}
	if acked, err := origin.Acked(billing.Name); err != nil || acked.Last != 100 || len(acked.Open) > 0 || origin.AckedStamp(billing.Name) == stamp {
		t.Errorf("after a reset: %+v, %v", acked, err)
	}
}

func sorted(set map[geo.Offset]bool) []geo.Offset {
	all := make([]geo.Offset, 0, len(set))
	for o := range set {
		all = append(all, o)
	}
	slices.Sort(all)
	return all
}

// A group's position is shared by all regions.
func TestClientsMayNotResetConsumers(t *testing.T) {
	b, origin, _ := region(t)
	if err := errOf(origin.MakeConsumer(deadline(t), billing)); err != nil {
		t.Fatal(err)
	}
	c, _ := plainClient(t, b)
	for _, prefix := range []string{"$JS.API.", "$JS.us-east.API."} {
		subject := fmt.Sprintf("%sCONSUMER.RESET.%s.%s", prefix, origin.ID().Stream(), billing.Name)
		answer, err := c.RequestWithContext(deadline(t), subject, []byte("{}"))
		if err != nil || !strings.Contains(string(answer.Data), "cannot be reset") {
			t.Errorf("%s is answered by %v, %v", subject, answer, err)
		}
	}
}

func TestPositionConsumerKeepsPendingMessages(t *testing.T) {
	t.Parallel()
	b, _, replica := region(t)
	cfg := billing
	cfg.AckWait, cfg.MaxDeliver = time.Hour, 3
	if err := errOf(replica.MakeConsumer(deadline(t), cfg)); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	previous := group.Snapshot{Last: 8, Sequence: 40, Pending: group.PendingList{
		{Offset: 2, Deliveries: 2, Since: now}, // in flight
		{Offset: 3, Deliveries: 1},             // due
		{Offset: 4},                            // returned
		{Offset: 5, Deliveries: 3},             // no delivery left
		{Offset: 6, Deliveries: 2, Since: now.Add(time.Second - time.Hour)}, // due in a second
	}}
	if again, err := replica.PositionConsumer(deadline(t), cfg.Name, previous.Done(), previous); err != nil || again != 0 {
		t.Fatalf("%d will be redelivered, %v", again, err)
	}
	if err := replica.ResumeConsumer(deadline(t), cfg.Name); err != nil {
		t.Fatal(err)
	}
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	c, err := js.Consumer(deadline(t), foreign.Stream(), cfg.Name)
	if err != nil {
		t.Fatal(err)
	}
	counts := map[uint64]uint64{}
	for range 5 {
		m, err := c.Next()
		if err != nil {
			t.Fatalf("after %v: %v", counts, err)
		}
		meta, err := m.Metadata()
		if err != nil || meta.Sequence.Consumer <= previous.Sequence {
			t.Fatalf("%+v, %v", meta, err)
		}
		if meta.Sequence.Stream == 6 && time.Since(now) < time.Second {
			t.Error("offset 6 was redelivered early")
		}
		counts[meta.Sequence.Stream] = meta.NumDelivered
	}
	if want := map[uint64]uint64{3: 2, 4: 1, 6: 3, 9: 1, 10: 1}; !maps.Equal(counts, want) {
		t.Errorf("the delivery counts are %v, want %v", counts, want)
	}
	await(t, func() bool {
		acked, err := replica.Acked(cfg.Name)
		return err == nil && slices.Equal(acked.GivenUp, []geo.Offset{5}) && slices.Equal(acked.Open, []geo.Offset{2, 3, 4, 6, 9, 10})
	})
}

// A consumer's limits may have been lowered since the messages between the acknowledged ones were delivered.
func TestPositionConsumerIsExactWithAnyLimits(t *testing.T) {
	t.Parallel()
	_, _, replica := region(t)
	done := group.Except(8, []geo.Offset{3, 6})
	for _, c := range []struct{ maxAckPending, maxDeliver int }{{2, 0}, {1, 0}, {2, 1}} {
		cfg := billing
		cfg.MaxAckPending, cfg.MaxDeliver = c.maxAckPending, c.maxDeliver
		if err := errOf(replica.MakeConsumer(deadline(t), cfg)); err != nil {
			t.Fatal(err)
		}
		again, err := replica.PositionConsumer(deadline(t), cfg.Name, done, group.Snapshot{})
		if err != nil || again != 0 {
			t.Errorf("%+v: %d will be redelivered, %v", c, again, err)
		}
		state, err := replica.SnapshotConsumer(deadline(t), cfg.Name)
		if err != nil || !slices.Equal(state.Done(), done) {
			t.Errorf("%+v: the state is %+v, %v", c, state, err)
		}
	}
}

// A member consumes throughout, and must receive exactly the unacknowledged entries.
func TestPositionConsumerSetsExactPosition(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Groups = []string{billing.Name}
	b := openBroker(t, cfg)
	log := openOrigin(t, b)
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	const n = 3000
	for i := range n {
		if _, err := js.PublishAsync([]string{"orders.a", "orders.b"}[i%2], nil); err != nil {
			t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	topic := billing
	topic.Topic, topic.MaxDeliver = "orders.a", 3 // odd offsets
	if err := errOf(log.MakeConsumer(deadline(t), topic)); err != nil {
		t.Fatal(err)
	}
	c, err := js.Consumer(deadline(t), log.ID().Stream(), billing.Name)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	got := map[geo.Offset]int{}
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(got)
	}
	consuming, err := c.Consume(func(m jetstream.Msg) {
		meta, err := m.Metadata()
		if err != nil || m.Ack() != nil {
			t.Error("a member can't acknowledge")
			return
		}
		mu.Lock()
		defer mu.Unlock()
		got[geo.Offset(meta.Sequence.Stream)]++
	}, jetstream.PullExpiry(2*time.Second), jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) {
		// A missed heartbeat is a time bound of the client.
		if must.Timed() || !errors.Is(err, jetstream.ErrNoHeartbeat) {
			t.Errorf("a waiting member got the error %v", err)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer consuming.Stop()
	await(t, func() bool {
		all, err := log.Consumers(deadline(t))
		return err == nil && all[billing.Name].Waiting == 1
	})
	asked, err := b.api.Conn.SubscribeSync(jsapi.Prefix + jsapi.NextEndpoint + ">")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := asked.NextMsgWithContext(deadline(t)); err != nil { // the request expired and was repeated
		t.Fatal(err)
	}
	if count() != 0 {
		t.Fatalf("a waiting member received %d entries", count())
	}
	done, want := geo.Ranges{{First: 1, Last: 100}}, 0
	for o := geo.Offset(101); o <= n; o++ {
		switch {
		case o <= 2000 && o%7 != 0:
			done = done.Add(geo.Range{First: o, Last: o})
		case o%2 == 1:
			want++
		}
	}
	began := time.Now()
	again, err := log.PositionConsumer(deadline(t), billing.Name, group.Position(done), group.Snapshot{})
	t.Logf("positioned within %s", time.Since(began))
	if err != nil || again != 0 || count() != 0 {
		t.Fatalf("%d will be redelivered, %d were delivered already, %v", again, count(), err)
	}
	if err := log.ResumeConsumer(deadline(t), billing.Name); err != nil {
		t.Fatal(err)
	}
	defer func() { t.Logf("%d of %d came", count(), want) }()
	await(t, func() bool { return count() >= want })
	mu.Lock()
	defer mu.Unlock()
	for o, times := range got {
		if done.Contains(o) || times != 1 || o%2 != 1 {
			t.Errorf("offset %d was delivered %d times, already acknowledged: %t", o, times, done.Contains(o))
		}
	}
	if len(got) != want {
		t.Errorf("%d entries came, not %d", len(got), want)
	}
}

// JetStream treats such an entry as done, but geomq must track it until it is dead-lettered.
func TestExhaustedEntriesStayTracked(t *testing.T) {
	t.Parallel()
	b, origin, _ := region(t)
	twice := billing
	twice.MaxDeliver = 2
	steps := []error{errOf(origin.MakeConsumer(deadline(t), twice)), origin.ResumeConsumer(deadline(t), billing.Name)}
	if err := errors.Join(steps...); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		for i, m := range member(t, b, origin.ID(), 10) {
			if o := offsetsOf(t, []jetstream.Msg{m})[0]; o == 3 || o == 9 || i > 8 {
				steps = append(steps, m.Nak())
				continue
			}
			steps = append(steps, m.DoubleAck(deadline(t)))
		}
	}
	if err := errors.Join(steps...); err != nil {
		t.Fatal(err)
	}
	is := func(givenUp ...geo.Offset) {
		t.Helper()
		await(t, func() bool {
			acked, err := origin.Acked(billing.Name)
			return err == nil && acked.Last == 10 && len(acked.Open) == 0 && slices.Equal(acked.GivenUp, givenUp)
		})
	}
	is(3, 9)
	if err := origin.AckGivenUp(deadline(t), billing.Name, 3); err != nil {
		t.Fatal(err)
	}
	is(9)
}

// The request may name the domain, and the group may be registered at startup or later.
func TestMembersAreHeldForAllRequestSubjects(t *testing.T) {
	for _, later := range []bool{false, true} {
		cfg := testConfig(t, "us-east")
		if !later {
			cfg.Groups = []string{billing.Name}
		}
		b := openBroker(t, cfg)
		log := openOrigin(t, b)
		if later {
			b.gate.HoldMembers(billing.Name)
		}
		if err := errOf(log.MakeConsumer(deadline(t), billing)); err != nil {
			t.Fatal(err)
		}
		// A broker that has just started also holds each request, and would serve it a second time.
		if err := (virtualBroker{b}).ReleasePulls(); err != nil {
			t.Fatal(err)
		}
		c := connect(t, b)
		for range 3 {
			for _, api := range []string{"$JS.API.", "$JS.us-east.API."} {
				inbox := c.NewInbox()
				answers, err := c.SubscribeSync(inbox)
				if err != nil {
					t.Fatal(err)
				}
				request := api + jsapi.NextEndpoint + log.ID().Stream() + "." + billing.Name
				if err := c.PublishRequest(request, inbox, []byte(`{"batch":1,"expires":60000000000}`)); err != nil {
					t.Fatal(err)
				}
				waiting := func() int { return must.Get(log.Consumer(deadline(t), billing.Name))(t).Waiting }
				await(t, func() bool { return waiting() == 1 })
				if err := answers.Unsubscribe(); err != nil {
					t.Fatal(err)
				}
				await(t, func() bool { return waiting() == 0 })
			}
			if err := b.Block([]geo.Topic{"orders.>"}); err != nil { // removing a mapping reorders the others
				t.Fatal(err)
			}
			b.gate.Admit([]geo.Topic{"orders.>"})
		}
	}
}
