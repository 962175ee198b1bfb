//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/jserr"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// Any broker can serve the link, and any can lead the log.
func TestSlowConfirmedLogInACluster(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withConfirm)
	for _, broker := range brokers {
		w.moveLead(orders, broker)
		for _, at := range brokers {
			w.publishConfirmed(w.client(at), fmt.Sprintf("at %s, led by %s", at, broker), "eu-west")
		}
		w.awaitConfirmState(broker, api.ConfirmSynchronous, true)
	}

	w.stop("eu-west")
	for _, broker := range brokers {
		w.moveLead(orders, broker)
		w.awaitRefusal(w.client(brokers[0]), "led by "+string(broker))
	}
	w.mustExecute(brokers[0], api.AdmitRequest{Log: orders.Stream(), Seconds: 3600})
	for _, broker := range brokers {
		w.moveLead(orders, broker)
		w.publishID(w.client(brokers[0]), "admitted at "+string(broker))
		w.awaitConfirmState(broker, api.ConfirmAsynchronous, false)
	}
}

func TestSlowConfirmedLogWithMasterAndSlave(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, withConfirm)
	master, slave := w.master()
	west := w.client("eu-west-1")
	w.publishConfirmed(w.client(master), "from the master", "eu-west-1")
	w.publishConfirmed(west, "to the master", master)

	// The slave keeps replicating, but the master could not fetch a message from it.
	w.setFree(master, 8) // pauses its links, but does not make it yield
	w.awaitLinkOf(master, geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}, false)
	if ack, err := publishOnce(west, "only at the slave"); err == nil {
		t.Errorf("a slave has confirmed %+v", ack)
	}

	w.stop(master)
	w.failOverTo(slave, master)
	w.publishConfirmed(west, "to the new master", slave)
	w.publishConfirmed(w.client(slave), "from the new master", "eu-west-1")
}

// awaitLinkOf waits until a node's link of a log is streaming, or is not.
func (w *deployment) awaitLinkOf(node geo.Region, id geo.CommitLog, wantStreaming bool) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if link := w.linkOf(node, id); streaming(link) != wantStreaming {
			return fmt.Errorf("the link is %+v", link)
		}
		return nil
	})
}

func TestSlowReplicaWithoutFlushDoesNotConfirm(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withConfirm(c)
		c.Logs[0].Flush = configs.FlushAsync
		if c.Region == "us-east" {
			c.Logs[0].Flush = configs.FlushSync
			c.Logs[0].ConfirmsSynced = true
		}
	}, "us-east", "eu-west")
	w.publishConfirmed(w.client("eu-west"), "first", "us-east")
	w.awaitRefusal(w.client("us-east"), "first")
	w.awaitEvent("us-east", "us-east", "the log lacks flush: sync in eu-west")
}

// The log has too few regions afterwards, which must neither prevent the removal nor a restart.
func TestSlowLostRegionOfAConfirmedLogCanBeRemoved(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		c.Logs[0].Confirm = configs.Confirm{Regions: 2}
	}, "eu-west", "us-east", "ap-south")
	w.publishConfirmed(w.client("us-east"), "first", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.stop("eu-west")
	delete(w.nodes, "eu-west")
	w.awaitState("eu-west", states.Down, "us-east")
	w.mustExecute("us-east", api.RemoveRegionRequest{Region: "eu-west", By: "us-east", Lost: true})
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitRefusal(w.client("us-east"), "second")
	w.awaitEvent("us-east", "us-east", "removals have left it with 1")
	w.mustExecute("us-east", api.AdmitRequest{Log: orders.Stream(), Seconds: 3600})
	w.publishID(w.client("us-east"), "second")
}

// The long heartbeat keeps the stopped region reachable, so that the log stores the message.
func TestSlowUnconfirmedMessageHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Link.Heartbeat = 10 * time.Second
		c.Logs[0].Confirm = configs.Confirm{Regions: 1, Timeout: 500 * time.Millisecond}
	}, "us-east", "eu-west")
	w.publishConfirmed(w.client("us-east"), "first", "eu-west")
	w.stop("eu-west")

	cfg := client.PublishConfig{URL: w.nodes["us-east"].NATS(), Subject: "orders.created", Header: nats.Header{"Nats-Msg-Id": {"second"}}}
	failure := client.Publish(t.Context(), cfg, func(client.Ack) error { return nil })
	if !errors.Is(failure, client.ErrNoAck) || errorCode(failure) != jserr.Unconfirmed || !strings.Contains(failure.Error(), "offset 2") {
		t.Fatalf("got %v, want an unknown outcome", failure)
	}
	w.awaitRefusal(w.client("us-east"), "third")

	w.start("eu-west")
	if ack := w.publishConfirmed(w.client("us-east"), "second", "eu-west"); !ack.Duplicate || ack.Sequence != 2 {
		t.Errorf("the retry got %+v, want a duplicate of offset 2", ack)
	}
}

// Only eu-west has confirmed the second message. If us-east opened its log without it, no consumer would receive it.
func TestSlowWipedOriginWaitsForTheRegionThatHasConfirmed(t *testing.T) {
	t.Parallel()
	const openWait = 2 * time.Second
	w := newDeployment(t, func(c *configs.Config) {
		withConfirm(c)
		c.Broker.OpenWait = openWait
		c.Listen.Admin = testkit.FreePort(t)
	}, "ap-south", "us-east", "eu-west")
	wipeWithoutEUWest := func() {
		w.stop("eu-west")
		w.stop("us-east")
		must.Get(0, os.RemoveAll(w.cfgs["us-east"].Data))(t)
		w.start("us-east")
		select {
		case <-w.nodes["us-east"].Ready():
			t.Fatal("the log has opened without eu-west")
		case <-time.After(3 * openWait):
		}
	}
	w.pause("ap-south") // otherwise it could confirm before eu-west
	w.publishConfirmed(w.client("us-east"), "first", "eu-west")
	w.publishConfirmed(w.client("us-east"), "second", "eu-west")
	wipeWithoutEUWest()
	w.start("eu-west")
	w.await("us-east")
	if ack := w.publishConfirmed(w.client("us-east"), "second", "eu-west"); !ack.Duplicate || ack.Sequence != 2 {
		t.Errorf("after the recovery, a retry of the second message got %+v", ack)
	}

	wipeWithoutEUWest()
	adminClient := must.Get(apiclient.NewClient("http://" + w.cfgs["us-east"].Listen.Admin))(t)
	defer adminClient.Close()
	must.Get(adminClient.Do(t.Context(), api.AdmitRequest{Log: orders.Stream(), Seconds: 3600}, ignoreSteps))(t)
	w.openRegion("us-east") // ap-south has no record of the log
}

func TestSlowAdmitCoversAllQueues(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withConfirm(c)
		c.Logs[0].Queues = 2
	}, "us-east", "eu-west")
	w.stop("eu-west")
	js := w.client("us-east")
	w.awaitRefusal(js, "refused")
	w.mustExecute("us-east", api.AdmitRequest{Log: "ORDERS@us-east", Seconds: 3600})
	streams := map[string]bool{}
	for key := 0; len(streams) < 2; key++ {
		streams[must.Get(js.Publish(t.Context(), fmt.Sprint("orders.", key), nil))(t).Stream] = true
	}
}
