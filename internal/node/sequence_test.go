package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/sequence"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

func readerConfig(after uint64) jetstream.ConsumerConfig {
	cfg := jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: startTimeout}
	if after > 0 {
		cfg.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
		cfg.OptStartSeq = after + 1
	}
	return cfg
}

// readerAfter returns a new consumer without acknowledgements that continues after a sequence of ORDERS.
func readerAfter(t *testing.T, js jetstream.JetStream, after uint64, filters ...string) (c jetstream.Consumer) {
	t.Helper()
	cfg := readerConfig(after)
	cfg.FilterSubjects = filters
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
		c, err = js.CreateConsumer(ctx, "ORDERS", cfg)
		return err
	})
	return c
}

// awaitOrder waits until a node has the order of ORDERS as far as another node's region has recorded it.
func (w *deployment) awaitOrder(at, of geo.Region) {
	w.t.Helper()
	stream := "GEOMQ-ORDER-ORDERS@" + string(w.cfgs[of].Region)
	w.holds(at, stream, w.lastOffset(of, stream))
}

// publishInOrder is like publishRange, but also waits until all nodes have the messages. A replica's timestamps include
// the link's delay, so later messages of another origin could otherwise be ordered first.
func (w *deployment) publishInOrder(node geo.Region, subject string, first, last int) {
	w.t.Helper()
	w.publishRange(node, subject, first, last)
	stream := "ORDERS@" + string(w.cfgs[node].Region)
	end := w.lastOffset(node, stream)
	for holder := range w.nodes {
		w.holds(holder, stream, end)
	}
}

// openOrder waits until a node numbers the messages of ORDERS, of which it must have one. On a busy machine, the first
// reader of a log might otherwise get sums.
func (w *deployment) openOrder(node geo.Region) {
	w.t.Helper()
	js := w.client(node)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		stream, err := js.Stream(ctx, "ORDERS")
		if err == nil {
			_, err = stream.GetMsg(ctx, stream.CachedInfo().State.FirstSeq)
		}
		return err
	})
}

// job keeps nothing between its runs but its highest sequence.
type job struct {
	t       *testing.T
	filters []string
	saved   uint64
}

// expect reads messages at a broker, and checks their bodies and that the sequence grows.
func (j *job) expect(js jetstream.JetStream, want ...string) {
	j.t.Helper()
	c := readerAfter(j.t, js, j.saved, j.filters...)
	msgs := fetchN(j.t, c, len(want))
	if got := bodiesOf(msgs); !slices.Equal(got, want) {
		j.t.Fatalf("received %q after the sequence %d, want %q", got, j.saved, want)
	}
	for _, m := range msgs {
		next := must.Get(m.Metadata())(j.t).Sequence.Stream
		if next <= j.saved || next < sequence.Base {
			j.t.Fatalf("%s has the sequence %d, after %d", m.Data(), next, j.saved)
		}
		j.saved = next
	}
	must.Get(0, js.DeleteConsumer(j.t.Context(), "ORDERS", c.CachedInfo().Name))(j.t)
}

func TestSavedSequenceResumesInAnyRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	east, west := w.client("us-east"), w.client("eu-west")
	w.publishInOrder("us-east", "orders.a", 1, 2)
	w.publishInOrder("eu-west", "orders.b", 1, 2)
	w.publishInOrder("us-east", "orders.b", 3, 3)
	awaitMessages(t, east, "ORDERS", 5)
	awaitMessages(t, west, "ORDERS", 5)
	w.openOrder("us-east")
	j, filtered := &job{t: t}, &job{t: t, filters: []string{"orders.b"}}
	filtered.expect(east, "eu-west 1")
	j.expect(east, "us-east 1")
	w.awaitOrder("eu-west", "us-east")
	j.expect(west, "us-east 2", "eu-west 1")
	filtered.expect(west, "eu-west 2", "us-east 3")
	w.awaitOrder("us-east", "eu-west")
	j.expect(east, "eu-west 2")

	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	east = w.client("us-east")
	j.expect(east, "us-east 3")

	// Behind a paused link, eu-west delivers its own messages, and us-east's older ones are not skipped afterwards.
	w.awaitOrder("eu-west", "us-east")
	j.expect(west)
	w.mustExecute("eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS", Seconds: 3600, Anyway: true})
	w.awaitLinkStopped("eu-west")
	w.publishRange("us-east", "orders.a", 4, 5)
	w.publishRange("eu-west", "orders.a", 3, 4)
	j.expect(west, "eu-west 3", "eu-west 4")
	w.awaitOrder("us-east", "eu-west")
	awaitMessages(t, east, "ORDERS", 9)
	j.expect(east, "us-east 4")

	// The reader is now ahead of eu-west's replica.
	w.awaitOrder("eu-west", "us-east")
	w.publishRange("eu-west", "orders.a", 5, 5)
	c := readerAfter(t, west, j.saved)
	got := bodiesOf(fetchN(t, c, int(c.CachedInfo().NumPending)))
	if got[len(got)-1] != "eu-west 5" {
		t.Errorf("received %q behind the paused link", got)
	}
	w.mustExecute("eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS"})
	if got := bodiesOf(fetchN(t, c, 1)); got[0] != "us-east 5" {
		t.Errorf("received %q after the pause", got)
	}
}

func TestSavedSequenceOutlivesItsRegion(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west", "tokyo")
	w.publishRange("tokyo", "orders.a", 1, 2)
	w.publishRange("us-east", "orders.a", 1, 3)
	for _, region := range []geo.Region{"us-east", "tokyo"} {
		awaitMessages(t, w.client(region), "ORDERS", 5)
		w.openOrder(region)
	}
	j := &job{t: t}
	j.expect(w.client("tokyo"), "tokyo 1")

	// A drained region keeps numbering.
	for _, region := range []geo.Region{"us-east", "eu-west", "tokyo"} {
		w.awaitState(region, states.Up, region)
	}
	w.mustExecute("tokyo", api.DrainRegionRequest{Region: "tokyo"})
	j.expect(w.client("tokyo"), "tokyo 2", "us-east 1")
	w.awaitOrder("us-east", "tokyo")
	w.mustExecute("tokyo", api.RemoveRegionRequest{Region: "tokyo", By: "tokyo"})
	w.awaitRegions("us-east", "eu-west", "us-east")
	w.stop("tokyo")
	delete(w.nodes, "tokyo")
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	j.expect(w.client("us-east"), "us-east 2", "us-east 3")
}

func TestLostOrderRepeatsButDoesNotSkip(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishRange("eu-west", "orders.a", 1, 1)
	awaitMessages(t, w.client("us-east"), "ORDERS", 1)
	w.openOrder("us-east")
	j := &job{t: t}
	j.expect(w.client("us-east"), "eu-west 1")
	w.awaitOrder("eu-west", "us-east")
	image := w.image("us-east")
	messages := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}
	order := geo.CommitLog{Log: orders.Log.OrderLog(), Queue: geo.SoleQueue, Origin: "us-east"}
	w.awaitLinkStarted("us-east", messages)

	// us-east orders its own message first, and no other region learns of that.
	for _, pause := range []api.PauseLinksRequest{{From: "eu-west", To: "us-east"}, {From: "us-east", To: "eu-west"}} {
		pause.Seconds = 3600
		pause.Anyway = true
		w.mustExecute(pause.To, pause)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		if !w.nodes["us-east"].LinkStopped(messages) || !w.nodes["eu-west"].LinkStopped(order) {
			return errors.New("a link is still running")
		}
		return nil
	})
	w.publishRange("eu-west", "orders.a", 2, 2)
	w.publishRange("us-east", "orders.a", 1, 1)
	j.expect(w.client("us-east"), "us-east 1")

	// With the older disk, the same rank goes to eu-west's message.
	w.wipe("us-east")
	must.Get(0, os.Rename(image, w.cfgs["us-east"].Data))(t)
	w.start("us-east")
	w.await("us-east")
	w.mustExecute("us-east", api.PauseLinksRequest{From: "eu-west", To: "us-east"})
	awaitMessages(t, w.client("us-east"), "ORDERS", 2)
	(&job{t: t}).expect(w.client("us-east"), "eu-west 1", "eu-west 2")
	j.expect(w.client("us-east"), "eu-west 2")
}

func TestSavedSequenceResumesAtAnyBroker(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	var want []string
	for i := 1; i <= 3; i++ {
		w.publishInOrder(brokers[0], "orders.a", i, i)
		w.publishInOrder("eu-west", "orders.a", i, i)
		want = append(want, fmt.Sprint("us-east ", i), fmt.Sprint("eu-west ", i))
	}
	for _, broker := range brokers {
		awaitMessages(t, w.client(broker), "ORDERS", 6)
		w.openOrder(broker)
	}
	j := &job{t: t}
	for i, body := range want {
		j.expect(w.client(brokers[i%3]), body)
	}

	// The brokers extend the order concurrently, and agree on it.
	var readers []jetstream.MessageBatch
	for _, broker := range brokers {
		readers = append(readers, must.Get(readerAfter(t, w.client(broker), j.saved).Fetch(60, jetstream.FetchMaxWait(startTimeout)))(t))
	}
	w.publishRange(brokers[0], "orders.a", 4, 33)
	w.publishRange("eu-west", "orders.a", 4, 33)
	var received [3][]string
	for i, batch := range readers {
		for m := range batch.Messages() {
			received[i] = append(received[i], fmt.Sprint(must.Get(m.Metadata())(t).Sequence.Stream, " ", string(m.Data())))
		}
		if len(received[i]) != 60 || !slices.Equal(received[i], received[0]) {
			t.Errorf("%s delivered %q, and %s %q", brokers[i], received[i], brokers[0], received[0])
		}
	}
}

func TestSavedSequenceResumesAtTheNextMaster(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	w.publishRange(master, "orders.a", 1, 2)
	w.publishRange("eu-west-1", "orders.a", 1, 2)
	awaitMessages(t, w.client(master), "ORDERS", 4)
	w.openOrder(master)
	j := &job{t: t}
	j.expect(w.client(master), "us-east 1", "us-east 2", "eu-west 1")

	_, err := w.client(slave).CreateConsumer(t.Context(), "ORDERS", readerConfig(j.saved))
	wantError(t, err, "only the master can write")

	w.awaitOrder(slave, master)
	w.inSync(master, slave)
	w.failOverTo(slave, master)
	awaitMessages(t, w.client(slave), "ORDERS", 4)
	j.expect(w.client(slave), "eu-west 2")
}

func TestSavedSumResumesWithoutASkip(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishRange("us-east", "orders.a", 1, 3)
	w.publishRange("eu-west", "orders.a", 1, 3)
	west := w.client("eu-west")
	awaitMessages(t, west, "ORDERS", 6)
	w.openOrder("eu-west")
	// A reader with the sum 5 is missing the last message of either region. If us-east answers late, it repeats more.
	c := readerAfter(t, west, 5)
	got := bodiesOf(fetchN(t, c, int(c.CachedInfo().NumPending)))
	if !slices.Contains(got, "us-east 3") || !slices.Contains(got, "eu-west 3") {
		t.Errorf("received %q after the sum 5", got)
	}

	// The sum may count messages that this region does not have.
	w.mustExecute("eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS", Seconds: 3600, Anyway: true})
	w.awaitLinkStopped("eu-west")
	w.publishRange("us-east", "orders.a", 4, 6)
	c = readerAfter(t, west, 6)
	got = bodiesOf(fetchN(t, c, int(c.CachedInfo().NumPending)))
	if !slices.Contains(got, "eu-west 1") {
		t.Errorf("received %q after the sum 6", got)
	}
}

func TestSequencesContinueWhenALogGetsASecondPart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}} }, "us-east")
	js := w.client("us-east")
	w.publishRange("us-east", "orders.a", 1, 2)
	c := readerAfter(t, js, 0)
	if got := must.Get(fetchN(t, c, 2)[1].Metadata())(t).Sequence.Stream; got != 2 {
		t.Errorf("the second message of the only part has the sequence %d", got)
	}
	w.mustExecute("us-east", api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: 2})
	j := &job{t: t, saved: 2}
	published := 2
	testkit.Await(t, startTimeout, func(context.Context) error {
		published++
		w.publishRange("us-east", "orders.a", published, published)
		next := must.Get(fetchN(t, c, 1)[0].Metadata())(t).Sequence.Stream
		if next <= j.saved {
			t.Fatalf("the sequence %d follows %d", next, j.saved)
		}
		j.saved = next
		if next < sequence.Base {
			return fmt.Errorf("the consumer still reports the sum %d", next)
		}
		return nil
	})
	w.publishRange("us-east", "orders.a", 100, 100)
	j.expect(js, "us-east 100")
}

func TestResumeIsRefusedWithTheReason(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.publishRange("us-east", "orders.a", 1, 2)
	w.openOrder("us-east")
	j := &job{t: t}
	j.expect(js, "us-east 1")
	w.setFree("us-east", 0)
	w.awaitRejected(js)
	_, err := js.CreateConsumer(t.Context(), "ORDERS", readerConfig(j.saved))
	wantError(t, err, "GEOMQ-ORDER-ORDERS@us-east cannot be written")
	fetchN(t, readerAfter(t, js, 0), 2) // a new reader gets sums
	w.setFree("us-east", 50)
	j.expect(js, "us-east 2")
}
