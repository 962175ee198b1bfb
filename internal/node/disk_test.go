package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node"
	"geomq/internal/testkit"
)

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// setFree sets the free space of a region's disk.
func (w *deployment) setFree(region geo.Region, percent uint64) {
	node.SetFree(w.cfgs[region].Data, percent)
}

// publish sends n messages one after the other and returns the last offset.
func (w *deployment) publish(js jetstream.JetStream, n int) (last uint64) {
	w.t.Helper()
	for i := range n {
		ack, err := js.Publish(w.t.Context(), fmt.Sprintf("orders.created.%d", i%7), fmt.Appendf(nil, "message %d", i),
			jetstream.WithRetryAttempts(40)) // there may briefly be no leader
		if err != nil {
			w.t.Fatal(err)
		}
		last = ack.Sequence
	}
	return last
}

// publishID retries a message with the given ID until it is acknowledged, and returns its offset.
func (w *deployment) publishID(js jetstream.JetStream, id string) (offset uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a closed connection leaves the publish without a reply
		defer cancel()
		ack, err := js.Publish(ctx, "orders.created.0", nil, jetstream.WithMsgID(id))
		if err == nil {
			offset = ack.Sequence
		}
		return err
	})
	return offset
}

// awaitRejected waits until publishes fail with no responders, and returns the last offset acknowledged before.
func (w *deployment) awaitRejected(js jetstream.JetStream) (last uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		ack, err := js.Publish(ctx, "orders.x", nil, jetstream.WithRetryAttempts(0))
		if err == nil {
			last = ack.Sequence
		}
		if !errors.Is(err, jetstream.ErrNoStreamResponse) && !errors.Is(err, nats.ErrNoResponders) {
			return fmt.Errorf("publish returned %v", err)
		}
		return nil
	})
	return last
}

// awaitAccepted waits until a publish succeeds, and returns its offset.
func (w *deployment) awaitAccepted(js jetstream.JetStream) (offset uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond) // a failing engine does not reply
		defer cancel()
		ack, err := js.Publish(ctx, "orders.x", []byte("again"), jetstream.WithRetryAttempts(0))
		if err == nil {
			offset = ack.Sequence
		}
		return err
	})
	return offset
}

// awaitLink waits until the link for us-east's log in a region satisfies wanted.
func (w *deployment) awaitLink(region geo.Region, wanted func(api.Link) bool) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		for _, l := range w.nodes[region].Links() {
			if l.Log == "ORDERS" && l.Origin == "us-east" {
				if wanted(l) {
					return nil
				}
				return fmt.Errorf("the link is %+v", l)
			}
		}
		return errors.New("there is no such link")
	})
}

// linkOf returns the link into a region's replica of a log. The links of control logs come first in the list.
func (w *deployment) linkOf(region geo.Region, log geo.CommitLog) api.Link {
	w.t.Helper()
	for _, l := range w.nodes[region].Links() {
		if l.Log == log.Log && l.Origin == log.Origin {
			return l
		}
	}
	w.t.Fatalf("region %s has no link of %s", region, log)
	return api.Link{}
}

// log returns a region's status of us-east's log.
func (w *deployment) log(region geo.Region) api.Log {
	for _, l := range w.nodes[region].Backend().Local().Logs {
		if l.Stream == orders.Stream() {
			return l
		}
	}
	return api.Log{}
}

func streaming(l api.Link) bool { return l.State == api.LinkStreaming }

// When a replica's disk fills up, its link pauses with a reason and resumes once space is freed. Stored entries stay,
// and control logs keep replicating.
func TestReplicaPausesOnFullDisk(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	last := w.publish(js, 100)
	w.holds("eu-west", "ORDERS@us-east", last)
	w.setFree("eu-west", 8)
	w.awaitLink("eu-west", func(l api.Link) bool {
		return l.State == api.LinkWaiting && strings.Contains(l.Reason, "the disk of node") && !l.Since.IsZero()
	})
	last = w.publish(js, 100)
	if l := w.log("eu-west"); l.Last != 100 {
		t.Errorf("the replica advanced to %d without free space", l.Last)
	}
	if _, err := w.client("eu-west").Publish(t.Context(), "orders.x", nil); err != nil {
		t.Errorf("a disk that is full for replicas refuses producers: %v", err)
	}
	for _, l := range w.nodes["eu-west"].Links() {
		if l.Control() && l.State != api.LinkStreaming {
			t.Errorf("the control log is not streaming: %+v", l)
		}
	}
	w.setFree("eu-west", 50)
	w.awaitLink("eu-west", streaming)
	w.holds("eu-west", "ORDERS@us-east", last)
}

// An origin with a full disk rejects publishes immediately, also after a restart, until space is freed. Acknowledged
// messages stay.
func TestOriginRejectsPublishesOnFullDisk(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	last := w.publish(js, 200)
	w.setFree("us-east", 3)
	last = max(last, w.awaitRejected(js))
	testkit.Await(t, startTimeout, func(context.Context) error {
		if l := w.log("us-east"); l.State != api.LogFenced || !strings.Contains(l.Fenced, "free some space") || l.Last != geo.Offset(last) {
			return fmt.Errorf("the log is %s (%s) and ends at %d, not %d", l.State, l.Fenced, l.Last, last)
		}
		return nil
	})
	w.holds("eu-west", "ORDERS@us-east", last)

	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	js = w.client("us-east")
	w.awaitRejected(js)
	if l := w.log("us-east"); l.State != api.LogFenced || l.Last != geo.Offset(last) {
		t.Errorf("after a restart the log is %s and ends at %d", l.State, l.Last)
	}
	w.setFree("us-east", 20)
	if next := w.awaitAccepted(js); next != last+1 {
		t.Errorf("the log continues at %d after %d", next, last)
	}
	w.holds("eu-west", "ORDERS@us-east", last+1)
}

// A node that starts on a full disk must not accept messages before its first disk check.
func TestDiskIsCheckedBeforeAcceptingPublishes(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { node.SetFree(c.Data, 2) }, "us-east")
	if l := w.log("us-east"); l.State != api.LogFenced {
		t.Fatalf("the log is %s as soon as the node is ready", l.State)
	}
	w.awaitRejected(w.client("us-east"))
}

// A repair may free space, so it must be able to pause a link that is waiting for space.
func TestOperationPausesLinkWaitingForSpace(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.holds("eu-west", "ORDERS@us-east", w.publish(w.client("us-east"), 10))
	w.setFree("eu-west", 8)
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkWaiting })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	err := w.nodes["eu-west"].WithLinkPaused(ctx, orders, func() error {
		w.awaitLink("eu-west", func(l api.Link) bool { return strings.Contains(l.Reason, "operation") })
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	w.awaitLink("eu-west", func(l api.Link) bool { return strings.Contains(l.Reason, "disk") })
}

// longOpenWait makes recovery wait a minute for other regions, with a known admin port to observe it.
func longOpenWait(t *testing.T) func(*configs.Config) {
	return func(c *configs.Config) {
		c.Broker.OpenWait = time.Minute
		c.Listen.Admin = testkit.FreePort(t)
	}
}

// awaitRecovering waits until the recovery of us-east's log is waiting for another region, on one of the brokers.
func (w *deployment) awaitRecovering(brokers ...geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		var logs []api.Log
		for _, name := range brokers {
			client, err := apiclient.NewClient("http://" + w.cfgs[name].Listen.Admin)
			if err != nil {
				return err
			}
			defer client.Close()
			status, err := client.Status(ctx, api.ScopeLocal)
			if err != nil {
				return err
			}
			logs = append(logs, status.Logs...)
		}
		if !slices.ContainsFunc(logs, func(l api.Log) bool {
			return l.Stream == orders.Stream() && l.Opening != nil && len(l.Opening.Silent) > 0
		}) {
			return fmt.Errorf("the logs are %+v", logs)
		}
		return nil
	})
}
