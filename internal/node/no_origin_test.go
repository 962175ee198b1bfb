package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// awaitCount waits until a stream has want messages on a subject at each of the nodes.
func (w *deployment) awaitCount(stream, subject string, want uint64, nodes ...geo.Region) {
	w.t.Helper()
	for _, name := range nodes {
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			if got := w.count(ctx, name, stream, subject); got != want {
				return fmt.Errorf("%s has %d messages on %s in %s, not %d", stream, got, subject, name, want)
			}
			return nil
		})
	}
}

// awaitNoProblems waits until the status of the deployment, as one node sees it, has no problems.
func (w *deployment) awaitNoProblems(at geo.Region) {
	w.t.Helper()
	adminClient, err := apiclient.NewClient(w.nodes[at].Admin())
	if err != nil {
		w.t.Fatal(err)
	}
	defer adminClient.Close()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		status, err := adminClient.Status(ctx, api.ScopeAll)
		if err == nil && (status.Verdict.Code != 0 || len(status.Verdict.Troubles) > 0) {
			err = fmt.Errorf("%+v", status.Verdict)
		}
		return err
	})
}

// publishAlternately publishes n messages, of which the even offsets are on orders.erased and the others on orders.kept.
func (w *deployment) publishAlternately(at geo.Region, n int) {
	w.t.Helper()
	js := w.client(at)
	for i := range n {
		if _, err := js.PublishAsync([]string{"orders.kept", "orders.erased"}[i%2], nil); err != nil {
			w.t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
}

// wipe stops a node and deletes its data.
func (w *deployment) wipe(name geo.Region) {
	w.t.Helper()
	w.stop(name)
	if err := os.RemoveAll(w.cfgs[name].Data); err != nil {
		w.t.Fatal(err)
	}
}

func (w *deployment) removeRegion(region geo.Region) {
	w.t.Helper()
	for name := range w.nodes {
		w.awaitState(w.cfgs[name].Region, states.Up, w.cfgs[name].Region)
	}
	w.mustExecute(region, api.RemoveRegionRequest{Region: region, By: region})
}

func (w *deployment) addRegion(region, at geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error { // until its node is known
		_, err := w.execute(at, api.AddRegionRequest{Region: region})
		return err
	})
}

func (w *deployment) purgeErased(at geo.Region, stream string, entries uint64, outstanding ...geo.Region) {
	w.t.Helper()
	out := w.mustExecute(at, api.PurgeRequest{Log: stream, Subject: "orders.erased"})
	if out.Entries != entries || !slices.Equal(out.Outstanding, outstanding) {
		w.t.Errorf("purged %d entries, outstanding in %v: %s", out.Entries, out.Outstanding, out.Text)
	}
}

// The messages of a removed region stay part of the log. They can be purged, are fetched again after a disk loss, and go
// back to the region if it is added again without its data. The log has a sealed block, which must stay verifiable.
func TestRemovedRegionsMessagesKeepAnOwner(t *testing.T) {
	t.Parallel()
	const stream, each = "ORDERS@tokyo", 600
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		c.Logs[0].View = true
	}, "eu-west", "us-east", "tokyo")
	w.publishAlternately("tokyo", 2*each)
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, l := range w.nodes["eu-west"].Backend().Local().Logs {
			if l.Stream == stream && l.SealedTo == geo.BlockSize {
				return nil
			}
		}
		return errors.New("eu-west has no seal yet")
	})
	w.removeRegion("tokyo")
	if _, err := w.execute("tokyo", api.PurgeRequest{Log: stream, Subject: "orders.erased"}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("a purge in the removed region, which no other region would follow: %v", err)
	}
	w.wipe("tokyo")
	w.awaitCount("ORDERS", "orders.>", 2*each, originalRegions...)

	consumer, err := w.client("us-east").CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "late", FilterSubject: "orders.kept"})
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := consumer.Next(jetstream.FetchMaxWait(time.Second))
		return err
	})

	w.purgeErased("us-east", stream, each, "tokyo")
	for _, region := range originalRegions {
		if got := w.count(t.Context(), region, stream, "orders.erased"); got != 0 {
			t.Errorf("%s still has %d purged messages", region, got)
		}
	}
	w.awaitViewCount(originalRegions, "orders.erased", 0)
	w.mustExecute("eu-west", api.DeleteRequest{Log: stream, Offsets: geo.Ranges{{First: 3, Last: 3}}})
	w.awaitCount(stream, "orders.>", each-1, originalRegions...)

	w.wipe("us-east") // it has recorded the first purge
	w.start("us-east")
	w.await("us-east")
	w.holds("us-east", stream, 2*each)
	w.awaitCount(stream, "orders.>", each-1, "us-east")
	w.acceptLosses("us-east", "any unreplicated log or stream on its previous disks")
	w.awaitNoProblems("us-east")

	w.start("tokyo")
	w.await("tokyo")
	w.addRegion("tokyo", "eu-west")
	w.awaitCount(stream, "orders.>", each-1, "tokyo")
	w.publishRange("tokyo", "orders.erased", 1, 1)
	w.awaitCount(stream, "orders.erased", 1, "eu-west", "us-east", "tokyo")
	w.acceptLosses("tokyo", "ORDERS@tokyo, any unreplicated log or stream on its previous disks")
	w.awaitNoProblems("tokyo")
}

// An origin that was down applies a purge before it serves, also to entries that no other region has. It keeps those that
// were published after the purge. Its replicas expire meanwhile.
func TestPurgeAndRetentionWhileOriginIsDown(t *testing.T) {
	t.Parallel()
	const stream = "ORDERS@us-east"
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		c.Logs = append(c.Logs, configs.Log{Name: "CLICKS", Topics: []geo.Topic{"clicks.>"}})
	}, "eu-west", "us-east", "tokyo")
	replicas := []geo.Region{"eu-west", "tokyo"}
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.publishAlternately("us-east", 4)
	w.publishRange("us-east", "clicks.x", 1, 2)
	w.awaitCount(stream, "orders.>", 4, replicas...)
	w.awaitCount("CLICKS@us-east", "clicks.>", 2, replicas...)
	for _, region := range replicas {
		w.mustExecute(region, api.PauseLinksRequest{From: "us-east", To: region, Seconds: 3600, Anyway: true})
		w.awaitLinkStopped(region)
	}
	w.publishAlternately("us-east", 2)
	w.stop("us-east")
	time.Sleep(geo.ClockTolerance) // a purge may spare more recent entries that only the origin has

	w.purgeErased("eu-west", stream, 2, "us-east")
	w.awaitCount(stream, "orders.>", 2, replicas...)
	w.reload(func(c *configs.Config) {
		c.Logs[1].Retention.MaxAge, c.Logs[1].DedupeWindow = time.Second, time.Second
	}, replicas...)
	w.awaitCount("CLICKS@us-east", "clicks.>", 0, replicas...)

	w.start("us-east")
	w.await("us-east")
	if got := w.count(t.Context(), "us-east", stream, "orders.erased"); got != 0 {
		t.Errorf("the origin serves %d purged messages", got)
	}
	w.publishRange("us-east", "orders.erased", 1, 1)
	for _, region := range replicas {
		w.mustExecute(region, api.PauseLinksRequest{From: "us-east", To: region})
	}
	all := append(replicas, "us-east")
	w.awaitCount(stream, "orders.kept", 3, all...)
	w.awaitCount(stream, "orders.erased", 1, all...)
}

// checkLogRegionsReload takes ORDERS away from the nodes of us-east and gives it back, while eu-west keeps publishing.
// writer returns a node of us-east that accepts publishes.
func (w *deployment) checkLogRegionsReload(writer func() geo.Region) {
	var all []geo.Region
	for name := range w.nodes {
		all = append(all, name)
	}
	setRegions := func(regions ...geo.Region) {
		w.reload(func(c *configs.Config) { c.Logs[0].Regions = regions }, all...)
	}
	const stream = "ORDERS@us-east"
	w.publishRange(writer(), "orders.before", 1, 2)
	stopPublishing := w.publishWithoutFailure("eu-west")

	setRegions("eu-west", "tokyo")
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if w.tryPublish(writer()) == nil {
			return errors.New("us-east accepts messages of a log that it no longer holds")
		}
		return nil
	})
	w.awaitCount("ORDERS", "orders.before", 2, "eu-west")
	w.mustExecute("eu-west", api.DeleteRequest{Log: stream, Offsets: geo.Ranges{{First: 1, Last: 1}}})
	w.awaitCount(stream, "orders.before", 1, "eu-west")

	setRegions("eu-west", "tokyo", "us-east")
	w.publishRange(writer(), "orders.after", 1, 1)
	w.awaitCount(stream, "orders.after", 1, "eu-west")
	w.awaitCount("ORDERS@eu-west", "orders.steady", stopPublishing()["eu-west"], writer())
	for _, name := range all {
		if starts := w.runners[name].State().Starts; starts != w.starts[name] {
			w.t.Errorf("%s has restarted", name)
		}
	}
	w.awaitNoProblems("eu-west")
}

func TestLogRegionsChangeOnReload(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "eu-west", "tokyo", "us-east")
	w.checkLogRegionsReload(func() geo.Region { return "us-east" })

	// Operators may remove the former origin's copy, and a replica without an origin. That must not be fetched again.
	w.reload(func(c *configs.Config) { c.Logs[0].Regions = []geo.Region{"eu-west", "tokyo"} }, "eu-west", "tokyo", "us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.removeLog("us-east", api.RemoveLogRequest{Log: "ORDERS"})
		return err
	})
	if out := w.mustExecute("eu-west", api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.after"}); out.Entries != 1 || len(out.Outstanding) > 0 {
		t.Errorf("a purge after the former origin has removed its copy: %s", out.Text)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.removeLog("eu-west", api.RemoveLogRequest{Log: "ORDERS@us-east"})
		return err
	})
	w.restart(func(*configs.Config) {}, "eu-west")
	w.publishRange("tokyo", "orders.last", 1, 1)
	w.awaitCount("ORDERS", "orders.last", 1, "eu-west")
	w.awaitCount("ORDERS", "orders.before", 0, "eu-west")
	w.awaitCount("ORDERS", "orders.before", 1, "tokyo")
}
