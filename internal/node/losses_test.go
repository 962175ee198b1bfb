package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// losses returns the text of the critical problems about possible losses that a node reports.
func (w *deployment) losses(at geo.Region) (text string) {
	status := w.nodes[at].Backend().Local()
	for _, p := range assess.Critical(&status) {
		if p.Kind == api.ProblemLoss {
			text += p.Text
		}
	}
	return text
}

// awaitLoss waits until the nodes report a possible loss that includes text, or none if text is empty.
func (w *deployment) awaitLoss(text string, nodes ...geo.Region) {
	w.t.Helper()
	for _, at := range nodes {
		testkit.Await(w.t, startTimeout, func(context.Context) error {
			if got := w.losses(at); !strings.Contains(got, text) || text == "" && got != "" {
				return fmt.Errorf("%s reports the losses %q, want %q", at, got, text)
			}
			return nil
		})
	}
}

// acceptLosses waits until a node reports a possible loss that includes text, and accepts it.
func (w *deployment) acceptLosses(at geo.Region, text string) {
	w.t.Helper()
	w.awaitLoss(text, at)
	w.mustExecute(at, api.AcceptLossRequest{Reason: "it is a test"})
	w.awaitLoss("", at)
}

// awaitEpochEvents waits until a node has read the events of all epochs that a log has begun.
func (w *deployment) awaitEpochEvents(at geo.Region, id geo.CommitLog) {
	w.t.Helper()
	extent := must.Get(must.Get(w.nodes[at].Broker().Lookup(w.t.Context(), id))(w.t).Extent(w.t.Context()))(w.t)
	w.awaitEvent(at, id.Origin, fmt.Sprintf("%s continues in epoch %d", id, extent.Epochs.Latest().Number))
}

func TestLostDiskFailsStatusUntilAccepted(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 10))
	w.awaitEvent("eu-west", "us-east", "ORDERS@us-east is open")
	if got := w.losses("us-east") + w.losses("eu-west"); got != "" {
		t.Errorf("a new deployment reports %q", got)
	}
	w.wipe("us-east")
	w.startAndAwaitReady("us-east")
	const report = "us-east may have lost acknowledged messages of ORDERS@us-east, any unreplicated log or stream on its previous disks; " +
		"see geomq log losses, and to accept that: geomq log accept-loss --region us-east"
	w.awaitLoss(report, "us-east", "eu-west")

	// The report survives a restart, and is visible while its region is down.
	w.stop("us-east")
	w.stop("eu-west")
	w.startAndAwaitReady("eu-west")
	w.awaitLoss(report, "eu-west")
	plan := w.mustExecute("eu-west", api.AcceptLossRequest{DryRun: true})
	if !slices.ContainsFunc(plan.Steps, func(s api.Step) bool { return strings.Contains(s.Note, "The previous epoch ended at 10") }) {
		t.Errorf("the plan is %+v", plan)
	}
	w.mustExecute("eu-west", api.AcceptLossRequest{Region: "eu-west"})
	response := must.Get(http.Get(w.nodes["eu-west"].Admin() + "/metrics"))(t)
	defer response.Body.Close()
	if metrics := must.Get(io.ReadAll(response.Body))(t); !strings.Contains(string(metrics), `geomq_troubles{kind="loss"} 1`) {
		t.Error("no metric shows the loss")
	}

	w.mustExecute("eu-west", api.AcceptLossRequest{Region: "us-east"})
	if got := w.losses("eu-west"); got != "" {
		t.Errorf("after the acceptance, it reports %q", got)
	}
	w.startAndAwaitReady("us-east")
	w.awaitEpochEvents("us-east", orders)
	w.awaitLoss("", "us-east")

	w.stop("us-east")
	w.crashed("us-east", true)
	w.startAndAwaitReady("us-east")
	w.awaitLoss("messages of ORDERS@us-east;", "us-east", "eu-west")
}

func TestHandoverToASlaveIsNoLoss(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, func(c *configs.Config) {
		idle := c.Logs[0]
		idle.Name, idle.Topics = "IDLE", []geo.Topic{"idle.>"}
		c.Logs = append(c.Logs, idle)
	})
	master, slave := w.master()
	awaitAck(t, w.client(master), startTimeout)
	w.inSync(master, slave)
	w.stop(master)
	awaitAck(t, w.client(slave), startTimeout)
	w.awaitEpochEvents(slave, orders)
	w.awaitEvent(slave, "us-east", "IDLE@us-east continues in epoch")
	if got := w.losses(slave); got != "" {
		t.Errorf("a handover reports %q", got)
	}
}

func TestForcedBucketMoveIsALossOnlyOnce(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	buckets := w.bucket("conf", "us-east", "us-east", "eu-west", "ap-south")
	revision := must.Get(buckets["us-east"].PutString(t.Context(), "color", "red"))(t)
	w.awaitValue(buckets["eu-west"], "color", "red", revision)
	w.stop("us-east")
	move := func(home geo.Region, lost bool) {
		testkit.Await(t, startTimeout, func(context.Context) error {
			_, err := w.move("conf", home, lost)
			return err
		})
	}
	move("eu-west", true)
	w.acceptLosses("ap-south", "eu-west may have lost acknowledged messages of KV")
	move("ap-south", false)
	w.awaitEvent("ap-south", "ap-south", "=conf@ap-south is open")
	if got := w.losses("ap-south"); got != "" {
		t.Errorf("a move without a loss reports %q", got)
	}
}

func TestClusterReportsLostClientStreams(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	js := w.client(brokers[0])
	var home geo.Region
	for name, replicas := range map[string]int{"JOBS": 1, "SAFE": 3} {
		stream := must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Replicas: replicas}))(t)
		must.Get(js.Publish(t.Context(), name, nil))(t)
		if replicas == 1 {
			home = geo.Region(stream.CachedInfo().Cluster.Leader)
		}
	}
	w.wipe(home)
	w.startAndAwaitReady(home)
	w.awaitLoss("messages of clients' streams on "+string(home)+";", "eu-west", home)
	w.awaitEvent("eu-west", "us-east", "the only replica of the clients' streams JOBS, and its data directory is new")
	w.acceptLosses("eu-west", "clients' streams")
	w.awaitLoss("", brokers...)
}
