package node_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// readView reads the first count entries of a region's view as a plain NATS client.
func (w *deployment) readView(region geo.Region, count int) []jetstream.Msg {
	w.t.Helper()
	js := w.client(region)
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	var consumer jetstream.Consumer
	testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
		consumer, err = js.OrderedConsumer(ctx, "ORDERS@all", jetstream.OrderedConsumerConfig{FilterSubjects: []string{"orders.>"}})
		return err
	})
	var all []jetstream.Msg
	messages, err := consumer.Messages()
	if err != nil {
		w.t.Fatal(err)
	}
	defer messages.Stop()
	for len(all) < count {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			w.t.Fatalf("%v after %d of %d entries of the view of %s", err, len(all), count, region)
		}
		all = append(all, m)
	}
	return all
}

// Every region's view has each key once, even if several logs have it, and clients cannot modify the view.
func TestViewHasEachKeyOnce(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	regions := []geo.Region{"us-east", "eu-west"}
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].View = true }, regions...)
	clients := map[geo.Region]jetstream.JetStream{}
	for _, region := range regions {
		clients[region] = w.client(region)
	}
	for n := range 300 {
		for i, region := range regions {
			key := fmt.Sprint(n)
			if n%3 > 0 {
				key += string(region)
			}
			js := clients[region]
			if _, err := js.Publish(t.Context(), fmt.Sprintf("orders.%d", i), []byte(key), jetstream.WithMsgID(key)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, region := range regions {
		seen := map[string]bool{}
		for _, m := range w.readView(region, 500) {
			if key := string(m.Data()); seen[key] || m.Headers().Get("Gq-Nats-Msg-Id") != key || !strings.Contains(m.Headers().Get("Merged"), "ORDERS@") {
				t.Fatalf("I2: %s: %v is duplicated or modified: %v", region, key, m.Headers())
			}
			seen[string(m.Data())] = true
		}
		stream, err := w.client(region).Stream(t.Context(), "ORDERS@all")
		if err != nil || stream.CachedInfo().State.LastSeq != 500 {
			t.Errorf("%s: %+v, %v", region, stream.CachedInfo().State, err)
		}
		if err := stream.Purge(t.Context()); err == nil {
			t.Errorf("%s: a client has purged the view", region)
		}
	}
	w.checkViewDeletion(t, regions)
	w.checkViewPurge(t, regions)

	w.stop("eu-west")
	w.cfgs["eu-west"].Logs[0].View = false
	w.start("eu-west")
	w.await("eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if _, err := w.client("eu-west").Stream(ctx, "ORDERS@all"); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return fmt.Errorf("the disabled view still exists: %v", err)
		}
		return nil
	})
}

// checkViewDeletion checks that deleting an entry removes it from the views.
func (w *deployment) checkViewDeletion(t *testing.T, regions []geo.Region) {
	op := api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 2, Last: 2}}} // "1us-east"
	wantOutcome(t, 1)(w.nodes["us-east"].Backend().Delete(t.Context(), op, ignoreSteps))
	for _, region := range regions {
		js := w.client(region)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			stream, err := js.Stream(ctx, "ORDERS@all")
			if err == nil && stream.CachedInfo().State.Msgs != 499 {
				err = fmt.Errorf("the view of %s has %d entries", region, stream.CachedInfo().State.Msgs)
			}
			return err
		})
		for _, m := range w.readView(region, 499) {
			if string(m.Data()) == "1us-east" {
				t.Errorf("%s still has the deleted entry", region)
			}
		}
	}
}

// checkViewPurge purges us-east's log, and then the views' last entry. The views follow immediately, and merging
// continues normally.
func (w *deployment) checkViewPurge(t *testing.T, regions []geo.Region) {
	last := w.log("us-east").Last
	wantOutcome(t, uint64(last)-1)(w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: orders.Stream(), Before: last + 1}, ignoreSteps))
	w.awaitViewCount(regions, "orders.0", 0)
	if _, err := w.client("us-east").Publish(t.Context(), "orders.0", []byte("newest")); err != nil {
		t.Fatal(err)
	}
	w.awaitViewCount(regions, "orders.0", 1)
	wantOutcome(t, 1)(w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: orders.Stream(), Subject: "orders.0"}, ignoreSteps))
	w.awaitViewCount(regions, "orders.0", 0)
	others := map[geo.Region]uint64{}
	for _, region := range regions {
		others[region] = w.inView(t.Context(), region, "orders.1")
	}
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	if _, err := w.client("us-east").Publish(t.Context(), "orders.0", []byte("next")); err != nil {
		t.Fatal(err)
	}
	w.awaitViewCount(regions, "orders.0", 1)
	for _, region := range regions {
		if now := w.inView(t.Context(), region, "orders.1"); now != others[region] {
			t.Errorf("the view of %s had %d entries of eu-west, and has %d", region, others[region], now)
		}
	}
}

// awaitViewCount waits until all views have want entries on a subject.
func (w *deployment) awaitViewCount(regions []geo.Region, subject string, want uint64) {
	w.t.Helper()
	for _, region := range regions {
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			if got := w.inView(ctx, region, subject); got != want {
				return fmt.Errorf("the view of %s has %d entries at %s, not %d", region, got, subject, want)
			}
			return nil
		})
	}
}

// inView counts the entries on a subject in a region's view. It returns MaxUint64 on error.
func (w *deployment) inView(ctx context.Context, region geo.Region, subject string) uint64 {
	return w.count(ctx, region, "ORDERS@all", subject)
}

// count is inView for any stream.
func (w *deployment) count(ctx context.Context, region geo.Region, name, subject string) (count uint64) {
	stream, err := w.client(region).Stream(ctx, name)
	if err != nil {
		return math.MaxUint64
	}
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(subject))
	if err != nil {
		return math.MaxUint64
	}
	for _, n := range info.State.Subjects {
		count += n
	}
	return count
}

// A view merges all queues of all origins. Confirmations are requested per queue.
func TestSeveralQueuesInOneView(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].View, c.Logs[0].Queues = true, 3 }, "us-east", "eu-west")
	streams := map[string]uint64{}
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		js := w.client(region)
		for n := range 60 {
			ack, err := js.Publish(t.Context(), fmt.Sprintf("orders.%d", n), nil, jetstream.WithMsgID(fmt.Sprint(n)))
			if err != nil {
				t.Fatal(err)
			}
			streams[ack.Stream] = ack.Sequence
		}
	}
	if len(streams) != 6 {
		t.Fatalf("messages went to %v", streams)
	}
	for stream, last := range streams {
		if answer := w.requestConfirm("us-east", stream, fmt.Sprintf(`{"offset": %d, "timeout": "30s"}`, last)); !answer.Confirmed {
			t.Errorf("%+v", answer)
		}
	}
	seen := map[string]bool{}
	for _, m := range w.readView("eu-west", 60) {
		seen[m.Subject()] = true
	}
	if len(seen) != 60 {
		t.Errorf("the view has %d of 60 keys", len(seen))
	}
}

// The view has merged a later and longer history than the one with which its replica is rebuilt.
func TestViewReportsAnotherHistoryAfterARepair(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].View = true }, "us-east", "eu-west")
	w.publishOrders("us-east", 10)
	w.readView("eu-west", 10)
	must.NoError(t, w.nodes["eu-west"].WithLinkPaused(t.Context(), orders, func() error {
		w.publishOrders("us-east", 10)
		held := w.held("eu-west")
		for offset := geo.Offset(11); offset <= 30; offset++ {
			held = append(held, entry.Entry{Offset: offset, Time: time.Now().UnixNano(), Subject: []byte("orders.other")})
		}
		w.replace("eu-west", orders, held)
		return nil
	}))
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkHalted })
	w.readView("eu-west", 30)

	w.mustExecute("eu-west", api.RepairRequest{Log: orders.Stream(), Region: "eu-west"})
	must.WaitFor(t, time.Minute, "the report of the view", func() bool {
		return slices.ContainsFunc(w.nodes["eu-west"].Backend().Local().Logs, func(l api.Log) bool { return strings.Contains(l.Problem, "rebuild the view") })
	})
}
