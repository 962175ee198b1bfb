//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/testkit"
)

// newDelayingDeployment starts three regions that delay messages and fail over quickly.
func newDelayingDeployment(t *testing.T) *deployment {
	w := newDeployment(t, func(c *configs.Config) { enableDelayed(c); quickFailover(c) }, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	return w
}

func (w *deployment) awaitUnconfirmedDrop(region geo.Region, place string, missing geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		answer := w.decide(region, "Drop", place)
		if answer.Error == nil || answer.Error.Code < 500 {
			w.t.Fatalf("I11: the drop of %s has outcome %q, error %+v, although %s may deliver it", place, answer.Outcome, answer.Error, missing)
		}
		if !strings.Contains(answer.Error.Description, "but "+string(missing)+" did not confirm") {
			return errors.New(answer.Error.Description)
		}
		return nil
	})
}

func TestSlowDropNeedsEveryRegionThatCouldDeliver(t *testing.T) {
	t.Parallel()
	w := newDelayingDeployment(t)
	lost := w.schedule(w.client("us-east"), "lost", "Deliver-After", "1h")
	local := w.schedule(w.client("eu-west"), "local", "Deliver-After", "1h")
	retried := w.schedule(w.client("eu-west"), "retried", "Deliver-After", "1h", "Nats-Msg-Id", "a", "Later-Retry", "true")
	w.holds("eu-west", "ORDERS-LATER@us-east", 1)
	w.stop("us-east")
	w.awaitOutcome("ap-south", "Drop", local, schedule.Dropped)
	w.awaitUnconfirmedDrop("ap-south", lost, "us-east")
	w.awaitUnconfirmedDrop("eu-west", retried, "us-east")

	adminClient, err := apiclient.NewClient(w.nodes["eu-west"].Admin())
	if err != nil {
		t.Fatal(err)
	}
	defer adminClient.Close()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		page, err := adminClient.Events(ctx, api.EventQuery{Kinds: []string{"later.stalled"}, Limit: 10})
		if err != nil || len(page.Events) == 0 {
			return fmt.Errorf("no event: %v", err)
		}
		status, err := adminClient.Status(ctx, api.ScopeAll)
		if logs := fmt.Sprint(status.Logs); !strings.Contains(logs, "us-east did not confirm") {
			return fmt.Errorf("no log has the problem: %s, %v", logs, err)
		}
		return nil
	})

	w.start("us-east")
	w.awaitOutcome("ap-south", "Drop", lost, schedule.Dropped)
	w.awaitOutcome("eu-west", "Drop", retried, schedule.Dropped)
}

func TestSlowDropAppliesToCopiesAndRefusesTheID(t *testing.T) {
	t.Parallel()
	w := newDelayingDeployment(t)
	open := func(region geo.Region, id string) string {
		return w.schedule(w.client(region), "", "Deliver-After", "1h", "Nats-Msg-Id", id)
	}
	open("us-east", "a")
	open("us-east", "b")
	w.awaitOutcome("eu-west", "Drop", open("eu-west", "a"), schedule.Dropped)
	if list, err := w.nodes["us-east"].Backend().Later(t.Context(), "ORDERS@us-east", 9); err != nil || len(list.Messages) != 1 || list.Messages[0].ID != "b" {
		t.Errorf("I11: pending in us-east: %+v, %v; want only b", list, err)
	}
	for region, delay := range map[geo.Region]string{"eu-west": "1s", "ap-south": "1h"} {
		_, err := w.client(region).PublishMsg(t.Context(), &nats.Msg{Subject: "later.orders.paid.42", Header: nats.Header{"Deliver-After": {delay}, "Nats-Msg-Id": {"a"}}})
		if refused, ok := errors.AsType[*jetstream.APIError](err); !ok || refused.Code != 409 {
			t.Errorf("publishing the dropped id in %s: %v, want status 409", region, err)
		}
	}
}

func TestSlowTakeoverBehindPausedLinks(t *testing.T) {
	t.Parallel()
	w := newDelayingDeployment(t)
	us := w.client("us-east")
	for from, to := range map[geo.Region]geo.Region{"us-east": "eu-west", "eu-west": "us-east"} {
		wantOutcome(t, 0)(w.nodes[to].Backend().PauseLinks(t.Context(), api.PauseLinksRequest{From: from, To: to, Seconds: 3600, Anyway: true}, ignoreSteps))
	}
	w.awaitOutcome("eu-west", "Drop", w.schedule(us, "recalled", "Deliver-After", "1h"), schedule.Dropped)
	if _, err := us.Publish(t.Context(), "orders.paid.42", nil); err != nil {
		t.Fatal(err)
	}
	w.holds("ap-south", "ORDERS@us-east", 1)
	pending, _ := machine.ParsePosition(w.schedule(us, "pending", "Deliver-After", "10s"), "ORDERS-LATER")
	w.holds("ap-south", "ORDERS-LATER@us-east", uint64(pending.Offset))
	w.stop("us-east")
	w.awaitDelivered("eu-west", pending.String(), "pending")
	w.holds("eu-west", "ORDERS@us-east", 1)
}

func TestSlowDelayedMessagesKeepTheirOrderWhileTheLogIsClosed(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east")
	js, orders := w.client("us-east"), w.nodes["us-east"].Backend()
	retire := func(undo bool) {
		if _, err := orders.RetireLog(t.Context(), api.RetireRequest{Log: "ORDERS", Region: "us-east", Undo: undo}, ignoreSteps); err != nil {
			t.Fatal(err)
		}
	}
	const beforeRetirement = 20 * time.Second // a retired log accepts no messages
	blocked := w.schedule(js, "dropped while blocked", "Deliver-After", beforeRetirement.String())
	const n = 300
	var last string
	for i := range n {
		last = w.schedule(js, fmt.Sprint(i), "Deliver-After", fmt.Sprintf("%dms", int(beforeRetirement.Milliseconds())+20*i))
	}
	retire(false)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		list, err := orders.Later(ctx, last, 1)
		if err == nil && time.Until(list.Messages[0].Due) > 4*time.Second {
			err = errors.New("too few messages are due")
		}
		return err
	})
	w.awaitOutcome("us-east", "Drop", blocked, schedule.Dropped)
	retire(true)
	w.holds("us-east", "ORDERS@us-east", n)
	entries, err := w.nodes["us-east"].Held(t.Context(), geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"})
	if err != nil {
		t.Fatal(err)
	}
	for i, e := range entries {
		if string(e.Body) != fmt.Sprint(i) {
			t.Fatalf("message %s was delivered at position %d", e.Body, i)
		}
	}
}

func TestSlowRetentionKeepsPendingMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		enableDelayed(c)
		c.Logs[0].Retention.MaxAge, c.Logs[0].DedupeWindow = 5*time.Second, time.Second
	}, "us-east")
	w.schedule(w.client("us-east"), "finished", "Deliver-After", "0s")
	w.awaitDelivered("us-east", "us-east/1", "finished")
	pending, _ := machine.ParsePosition(w.schedule(w.client("us-east"), "pending", "Deliver-After", "20s"), "ORDERS-LATER")
	w.stop("us-east")
	w.cfgs["us-east"].Logs[0].Later = time.Second
	w.start("us-east")
	w.await("us-east")
	w.awaitDelivered("us-east", pending.String(), "pending")
	js := w.client("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		s, err := js.Stream(ctx, "ORDERS-LATER@us-east")
		if err == nil && s.CachedInfo().State.FirstSeq <= uint64(pending.Offset) {
			err = errors.New("the delivered message has not expired")
		}
		return err
	})
}
