package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// awaitFirst waits until a part begins at an offset, and fails if it begins later.
func (w *deployment) awaitFirst(id geo.CommitLog, want geo.Offset, nodes ...geo.Region) {
	w.t.Helper()
	for _, at := range nodes {
		testkit.Await(w.t, startTimeout, func(context.Context) error {
			store, err := w.storage(at).Open(id)
			if err != nil {
				return err
			}
			switch first := store.Extent().First; {
			case first > want:
				w.t.Fatalf("%s in %s begins at %d, but offset %d is needed", id, at, first, want)
			case first < want:
				return fmt.Errorf("%s in %s begins at %d, want %d", id, at, first, want)
			}
			return nil
		})
	}
}

// awaitHold waits until a node reports that retention waits, and returns the hold and the problem's text.
func (w *deployment) awaitHold(at geo.Region, holder string) (hold api.RetentionHold, text string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		status := w.nodes[at].Backend().Local()
		found := slices.IndexFunc(status.Holds, func(h api.RetentionHold) bool { return h.Holder() == holder })
		for _, p := range assess.Assess(status).Troubles {
			if found >= 0 && p.Kind == api.ProblemRetention && strings.Contains(p.Text, holder) {
				hold, text = status.Holds[found], p.Text
				return nil
			}
		}
		return fmt.Errorf("%s reports the holds %+v, want %s", at, status.Holds, holder)
	})
	return hold, text
}

func keepTen(c *configs.Config) { c.Logs[0].Retention.MaxEntries = 10 }

func TestRetentionWaitsForGroupsAndRegions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, keepTen, "us-east", "eu-west")
	js := w.client("us-east")
	// Offset 4 is the first with the subject of AUDIT. No message has that of IDLE.
	for name, topic := range map[string]geo.Topic{"AUDIT": "orders.created.3", "IDLE": "orders.none"} {
		must.NoError(t, w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: topic, Scope: group.Once}))
	}
	w.holds("eu-west", orders.Stream(), w.publish(js, 30))
	w.awaitFirst(orders, 4, "us-east", "eu-west")
	must.NoError(t, w.nextMessage(js, orders.Stream(), "AUDIT").Ack())
	w.awaitFirst(orders, 11, "us-east", "eu-west")

	w.stop("eu-west")
	w.publish(js, 30)
	hold, text := w.awaitHold("us-east", "group AUDIT")
	if hold.Offset != 11 || hold.Entries != 40 || hold.Refusing || !strings.Contains(text, "geomq group delete AUDIT") {
		t.Errorf("the hold is %+v: %s", hold, text)
	}
	const metric = `geomq_retention_held_entries{holder="region",name="eu-west",region="us-east",stream="ORDERS@us-east"} 20`
	response := must.Get(http.Get(w.nodes["us-east"].Admin() + "/metrics"))(t)
	defer response.Body.Close()
	if metrics := must.Get(io.ReadAll(response.Body))(t); !strings.Contains(string(metrics), metric) {
		t.Errorf("the metrics lack %s", metric)
	}
	w.mustExecute("us-east", api.DeleteGroupRequest{Name: "AUDIT"})
	w.awaitFirst(orders, 31, "us-east")

	w.startAndAwaitReady("eu-west")
	w.awaitFirst(orders, 51, "us-east", "eu-west")
	w.holds("eu-west", orders.Stream(), 60)
}

func TestHardRetentionWaitsForNothing(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, keepTen, "us-east")
	w.createBilling("us-east")
	w.publish(w.client("us-east"), 30)
	w.reload(func(c *configs.Config) { c.Logs[0].Retention.Hard = true }, "us-east")
	w.awaitFirst(orders, 21, "us-east")
}

func TestOpenDeadLetterHoldsOnlyItsOwnLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Retention.MaxAge = time.Second }, "us-east")
	w.createBilling("us-east")
	js := w.client("us-east")
	w.publish(js, 2)
	w.rejectAll(js, "BILLING", 2)
	letters := w.awaitDeadLetters("BILLING", 2)
	w.awaitFirst(orders, 3, "us-east")
	w.awaitHold("us-east", "the dead letters of BILLING")
	w.awaitDeadLetters("BILLING", 2)

	// The retries wait for the group.
	w.mustExecute("us-east", api.RetryDeadRequest{Name: "BILLING", Region: "us-east"})
	w.awaitHold("us-east", "group BILLING")
	dead := must.Get(geo.ParseCommitLog(letters[0].Log))(t)
	w.awaitFirst(dead, 3, "us-east")
	for range 2 {
		must.NoError(t, w.nextMessage(js, dead.Stream(), "BILLING").Ack())
	}
	w.awaitFirst(dead, 5, "us-east")
}

// The disk of another region counts, because its replica grows with the held log.
func TestHeldLogRefusesOnlyItsOwnProducers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		other := c.Logs[0]
		other.Name, other.Topics = "OTHER", []geo.Topic{"other.>"}
		c.Logs = append(c.Logs, other)
		keepTen(c)
	}, "us-east", "eu-west")
	w.createBilling("us-east")
	js := w.client("us-east")
	w.publish(js, 30)
	w.setFree("eu-west", 10) // no room, although its replicas are still written
	w.awaitProblem("us-east", "would fill the disk of eu-west-1, and retention waits for group BILLING")
	last := max(w.awaitRejected(js), 30)
	ack := must.Get(js.Publish(t.Context(), "other.x", nil))(t)
	w.holds("eu-west", ack.Stream, ack.Sequence)

	for range last {
		must.NoError(t, w.nextMessage(js, orders.Stream(), "BILLING").Ack())
	}
	w.awaitProblem("us-east", "")
	w.awaitAccepted(js)
}
