package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var ordersView = geo.CommitLog{Log: orders.Log, Queue: geo.SoleQueue, Origin: "all"}

// newViewOfFive starts one broker whose view has "message 0" to "message 4".
func newViewOfFive(t *testing.T) *deployment {
	w := newDeployment(t, func(c *configs.Config) {
		enableView(c)
		c.Logs[0].Flush = configs.FlushAsync
	}, "us-east")
	w.publish(w.client("us-east"), 5)
	w.awaitViewCount([]geo.Region{"us-east"}, "orders.>", 5)
	return w
}

// wantInView checks the numbers that end the bodies of all messages which a new consumer of the view receives.
func (w *deployment) wantInView(at geo.Region, want string) {
	w.t.Helper()
	n := len(strings.Fields(want))
	var got []string
	messages := w.readView(at, n)
	for _, m := range messages {
		got = append(got, strings.Fields(string(m.Data()))[1])
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("the consumer has received %v, not %s", got, want)
	}
	if pending := must.Get(messages[n-1].Metadata())(w.t).NumPending; pending > 0 {
		w.t.Fatalf("%d messages follow %s", pending, want)
	}
}

// deleteAndPrune deletes an entry of us-east's log, and waits until the view has the given number of entries left.
func (w *deployment) deleteAndPrune(offset geo.Offset, left uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error { // a new log queries all regions first
		_, err := w.delete(one(offset))
		return err
	})
	w.awaitViewCount([]geo.Region{"us-east"}, "orders.>", left)
}

func (w *deployment) restartEast(whileStopped func()) {
	w.stop("us-east")
	whileStopped()
	w.up("us-east")
}

// restartWithCorruptView restarts us-east with a corrupt entry in its view.
func (w *deployment) restartWithCorruptView(offset geo.Offset) {
	w.lose(ordersView, offset, "us-east")
	w.restartEast(func() {})
}

// An entry that the view's own files have lost is merged again, once, and merging continues after a restart.
func TestViewRestoresItsLostEntries(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		damage func(*deployment)
		want   string
	}{
		"missing":            {want: "0 1 3 4 2", damage: func(w *deployment) { w.lose(ordersView, 3, "us-east") }},
		"newest":             {want: "0 1 2 3 4", damage: func(w *deployment) { w.lose(ordersView, 5, "us-east") }},
		"corrupt at a start": {want: "0 1 3 4 2", damage: func(w *deployment) { w.restartWithCorruptView(3) }},
		"oldest":             {want: "1 2 3 4 0", damage: func(w *deployment) { w.restartWithCorruptView(1) }},
		"missing file": {want: "0 1 2 3 4", damage: func(w *deployment) {
			w.restartEast(func() {
				must.NoError(w.t, os.Remove(storetest.Find(w.t, w.cfgs["us-east"].Data, ordersView, 1)[0].Path))
			})
		}},
		"beside a pruned entry": {want: "0 3 4 2", damage: func(w *deployment) {
			w.deleteAndPrune(2, 4)
			w.lose(ordersView, 3, "us-east")
		}},
		"beside an entry that was never merged": {want: "0 3 4 2", damage: func(w *deployment) {
			w.deleteAndPrune(2, 4)
			must.NoError(w.t, w.nodes["us-east"].Broker().Remove(w.t.Context(), ordersView))
			w.restartEast(func() {})
			w.wantInView("us-east", "0 2 3 4")
			w.restartWithCorruptView(2)
		}},
		"restored entry": {want: "0 1 3 4 2", damage: func(w *deployment) {
			w.lose(ordersView, 3, "us-east")
			w.lose(ordersView, geo.Offset(must.Get(w.readView("us-east", 5)[4].Metadata())(w.t).Sequence.Stream), "us-east")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newViewOfFive(t)
			c.damage(w)
			w.wantInView("us-east", c.want)
			w.restartEast(func() {})
			w.publishRange("us-east", "orders.created.1", 5, 5)
			w.wantInView("us-east", c.want+" 5")
		})
	}
}

// A restored entry has an old merge position. Merging does not resume there after that entry has been pruned.
func TestViewPrunesRestoredEntry(t *testing.T) {
	t.Parallel()
	w := newViewOfFive(t)
	w.lose(ordersView, 3, "us-east")
	w.wantInView("us-east", "0 1 3 4 2")
	w.deleteAndPrune(3, 4)
	w.restartEast(func() {})
	w.publishRange("us-east", "orders.created.1", 5, 5)
	w.wantInView("us-east", "0 1 3 4 5")
}

// After a restart, nothing records why these holes exist. Consumers pass them, and they do not count as a loss.
func TestViewConsumerPassesPrunedEntriesAndSkippedOffsets(t *testing.T) {
	t.Parallel()
	w := newViewOfFive(t)
	w.deleteAndPrune(2, 4)
	w.deleteAndPrune(5, 3)
	w.wantInView("us-east", "0 2 3")
	w.restartEast(func() {})
	w.wantInView("us-east", "0 2 3")
	w.restartEast(func() { w.markUnclean("us-east", ordersView) })
	w.publishRange("us-east", "orders.created.1", 5, 5)
	w.wantInView("us-east", "0 2 3 5")
	w.restartEast(func() {})
	w.wantInView("us-east", "0 2 3 5")
	view := must.Get(w.nodes["us-east"].Broker().Lookup(t.Context(), ordersView))(t)
	if last := must.Get(view.Extent(t.Context()))(t).Last; last != 1_000_006 {
		t.Errorf("the view ends at %d", last)
	}
	if lost := must.Get(view.Gaps(t.Context()))(t); len(lost) > 0 {
		t.Errorf("offsets %s were treated as lost", lost)
	}
}

// markUnclean makes a stopped node assume that a power failure has truncated a stream.
func (w *deployment) markUnclean(name geo.Region, id geo.CommitLog) {
	w.t.Helper()
	mark := must.Get(checkpoint.Open(w.cfgs[name].Data))(w.t)
	must.NoError(w.t, mark.MarkUnclean(id.Stream(), "the host was started anew, as after a power cut"))
}

// The hole spans the merge position of a duplicate, which does not enter the view with the lost entry.
func TestViewRestoresNoDuplicate(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableView, "us-east", "eu-west")
	publish := func(at geo.Region, n int) {
		body := fmt.Sprint("message ", n)
		must.Get(w.client(at).Publish(t.Context(), "orders.created.1", []byte(body), jetstream.WithMsgID(body)))(t)
	}
	publish("us-east", 0)
	w.wantInView("us-east", "0")
	publish("eu-west", 0)
	publish("eu-west", 1)
	publish("eu-west", 2)
	w.wantInView("us-east", "0 1 2")
	w.lose(ordersView, 2, "us-east")
	w.wantInView("us-east", "0 2 1")
}

func TestViewRestoresLostEntryWithSeveralBrokers(t *testing.T) {
	t.Parallel()
	t.Run("master and slave", func(t *testing.T) {
		t.Parallel()
		w := newPairDeployment(t, enableView)
		master, slave := w.master()
		w.publishRange(master, "orders.created.1", 0, 4)
		w.wantInView(master, "0 1 2 3 4")
		w.lose(ordersView, 3, master, slave)
		w.wantInView(master, "0 1 3 4 2")
		w.wantInView(slave, "0 1 3 4 2")
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		w, brokers := newCluster(t, enableView)
		w.publishRange(brokers[0], "orders.created.1", 0, 4)
		w.wantInView(brokers[0], "0 1 2 3 4")
		w.lose(ordersView, 3, brokers...)
		for _, name := range brokers {
			w.wantInView(name, "0 1 3 4 2")
		}
	})
	t.Run("follower", func(t *testing.T) {
		t.Parallel()
		w, brokers := newCluster(t, enableView)
		w.publishRange(brokers[0], "orders.created.1", 0, 4)
		w.wantInView(brokers[0], "0 1 2 3 4")
		view := must.Get(w.nodes[brokers[0]].Broker().Lookup(t.Context(), ordersView))(t)
		follower := brokers[0]
		if must.Get(view.Leader(t.Context()))(t) == string(follower) {
			follower = brokers[1]
		}
		w.lose(ordersView, 3, follower)
		files := must.Get(w.storage(follower).Copy(ordersView))(t)
		testkit.Await(t, startTimeout, func(context.Context) error {
			if e, _ := files.Entry(3); string(e.Body) != "us-east 2" {
				return fmt.Errorf("the follower has %q", e.Body)
			}
			return nil
		})
	})
}

// If the log has lost the entry too, status reports the view's loss until that of the log is recorded.
func TestViewReportsEntryThatCannotBeRestored(t *testing.T) {
	t.Parallel()
	w := newViewOfFive(t)
	w.lose(orders, 3, "us-east")
	w.lose(ordersView, 3, "us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if out, code := w.command("us-east", "status"); code == 0 || !strings.Contains(out, "restore the lost entries of a merged view") {
			return fmt.Errorf("status exits with %d:\n%s", code, out)
		}
		return nil
	})
	w.recordLoss("us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if out, _ := w.command("us-east", "status"); strings.Contains(out, "merged view") {
			return errors.New(out)
		}
		return nil
	})
	w.wantInView("us-east", "0 1 3 4")
}

// receive acknowledges a consumer's messages, and sends their bodies to the returned channel.
func receive(t *testing.T, consumer jetstream.Consumer) <-chan string {
	bodies := make(chan string, 100)
	consuming := must.Get(consumer.Consume(func(m jetstream.Msg) {
		bodies <- string(m.Data())
		_ = m.Ack() // an ordered consumer takes none
	}))(t)
	t.Cleanup(consuming.Stop)
	return bodies
}

// wantReceived waits for the messages with the given numbers, and checks that no other has arrived.
func wantReceived(t *testing.T, bodies <-chan string, numbers ...int) {
	t.Helper()
	for _, n := range numbers {
		select {
		case got := <-bodies:
			if want := fmt.Sprint("message ", n); got != want {
				t.Fatalf("received %q in place of %q", got, want)
			}
		case <-time.After(startTimeout):
			t.Fatalf("message %d has not arrived", n)
		}
	}
	if len(bodies) > 0 {
		t.Fatalf("%q has arrived too early", <-bodies)
	}
}

// An ordered consumer on the log's stream and a durable one on a part wait at a corrupt entry until it has been restored.
func TestConsumersWaitForCorruptEntry(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = time.Second }, "us-east", "eu-west")
	js := w.client("us-east")
	w.publish(js, 5)
	w.holds("eu-west", orders.Stream(), 5)
	w.stop("eu-west")
	w.lose(orders, 3, "us-east")
	ordered := receive(t, must.Get(js.OrderedConsumer(t.Context(), "ORDERS", jetstream.OrderedConsumerConfig{}))(t))
	durable := receive(t, must.Get(js.CreateConsumer(t.Context(), orders.Stream(), jetstream.ConsumerConfig{Durable: "reader"}))(t))
	w.awaitLossCommand("us-east")
	wantReceived(t, ordered, 0, 1)
	wantReceived(t, durable, 0, 1)
	w.up("eu-west")
	wantReceived(t, ordered, 2, 3, 4)
	wantReceived(t, durable, 2, 3, 4)
}
