package node_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// orphaned returns an entry whose ID and body are key. headers are further names and values.
func orphaned(offset geo.Offset, subject, key string, headers ...string) entry.Entry {
	all := map[string][]string{entry.MessageID: {key}}
	for pair := range slices.Chunk(headers, 2) {
		all[pair[0]] = pair[1:]
	}
	return entry.Entry{Offset: offset, Time: time.Now().UnixNano(), Subject: []byte(subject), Header: entry.Block(all), Body: []byte(key)}
}

// awaitClosed waits until the records of a node's ledger are closed as in want, by key. A position is given without its epoch
// and offset.
func (w *deployment) awaitClosed(node geo.Region, want map[string]string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		got := map[string]string{}
		for _, r := range w.ledger(node) {
			got[r.Key] = ""
			if r.Again != nil {
				got[r.Key], _, _ = strings.Cut(r.Again.As, "/")
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the records of %s are closed as %q, want %q", node, got, want)
		}
		return nil
	})
}

// awaitBodies waits until a node's copy of a log has exactly these bodies.
func (w *deployment) awaitBodies(node geo.Region, log geo.CommitLog, want ...string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		held, err := w.nodes[node].Held(ctx, log)
		var got []string
		for _, e := range held {
			got = append(got, string(e.Body))
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("%s in %s has %q, want %q", log, node, got, want)
		}
		return err
	})
}

// The master republishes what its slave has orphaned, and another region what its replica has. A purge at the origin covers the
// orphans of both.
func TestOrphansOfASlaveAreRepublished(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	w := newPairDeployment(t)
	master, slave := w.master()
	erased := orphaned(7001, "orders.4711", "erased")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes[master].Backend().Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Subject: "orders.4711"}, ignoreSteps)
		return err
	})
	must.NoError(t, w.nodes[slave].Orphan(ctx, orders, orphaned(7000, "orders.1", "first"), erased, orphaned(7002, "orders.1", "second")))
	must.NoError(t, w.nodes["eu-west-1"].Orphan(ctx, orders, erased, orphaned(7003, "orders.1", "third")))

	w.awaitClosed(slave, map[string]string{"first": "ORDERS@us-east", "erased": api.OrphanPurged, "second": "ORDERS@us-east"})
	w.awaitClosed("eu-west-1", map[string]string{"erased": api.OrphanPurged, "third": "ORDERS@eu-west"})
	w.awaitBodies("eu-west-1", orders, "first", "second")
	w.awaitBodies(master, geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}, "third")
}

func TestOrphansOfAClusterAreRepublishedOnce(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	must.NoError(t, w.nodes[brokers[1]].Orphan(t.Context(), orders, orphaned(7000, "orders.1", "first"), orphaned(7001, "orders.1", "second")))
	w.awaitClosed(brokers[2], map[string]string{"first": "ORDERS@us-east", "second": "ORDERS@us-east"})
	w.awaitBodies("eu-west", orders, "first", "second")
}

// An orphaned delayed message is delivered at its original time, unless it was dropped: in its own history, or after its
// delivery was orphaned.
func TestOrphanedDelayedMessagesAreDeliveredUnlessDropped(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	w := newDeployment(t, enableDelayed, "us-east")
	position := w.schedule(w.client("us-east"), "rolled back", schedule.DeliverOn, schedule.OnCommit, schedule.Producer, "shop")
	w.awaitOutcome("us-east", schedule.DropHeader, position, schedule.Dropped)
	_, name, _ := strings.Cut(position, "@")
	must.NoError(t, w.nodes["us-east"].Orphan(ctx, orders, orphaned(7000, "orders.paid.42", "rolled back", schedule.Origin, name)))

	pending := func(offset geo.Offset, key string) entry.Entry {
		e := orphaned(offset, schedule.PendingSubject("ORDERS", "orders.paid.42"), key, schedule.DeliverAfter, "30m")
		e.Time = time.Now().Add(-30 * time.Minute).UnixNano()
		return e
	}
	drop := orphaned(7002, schedule.Records("ORDERS"), "the drop")
	drop.Body = machine.NewRecord(schedule.Cancelled, machine.Position{Origin: "us-east", Offset: 7000}).Encode()
	later := geo.CommitLog{Log: "ORDERS-LATER", Queue: geo.SoleQueue, Origin: "us-east"}
	must.NoError(t, w.nodes["us-east"].Orphan(ctx, later, drop, pending(7000, "dropped"), pending(7001, "due")))

	w.awaitClosed("us-east", map[string]string{
		"rolled back": api.OrphanSettled, "the drop": api.OrphanSettled, "dropped": api.OrphanSettled, "due": later.Stream(),
	})
	w.awaitBodies("us-east", orders, "due")
}

// Held orphans fail the status until an operator decides, even if their log is no longer configured.
func TestOpenOrphansAreCritical(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].HoldOrphans = true }, "us-east")
	n := w.nodes["us-east"]
	gone := geo.CommitLog{Log: "GONE", Queue: geo.SoleQueue, Origin: "us-east"}
	must.NoError(t, n.Orphan(t.Context(), orders, orphaned(7000, "orders.1", "held")))
	must.NoError(t, n.Orphan(t.Context(), gone, orphaned(7000, "gone.1", "retired")))
	awaitCritical := func(want ...string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			verdict := assess.Assess(n.Backend().Local())
			var got []string
			for _, p := range verdict.Troubles {
				if p.Kind == api.ProblemLedger && p.Grave {
					got = append(got, p.Log)
				}
			}
			slices.Sort(got)
			if !slices.Equal(got, want) || verdict.Critical() != (len(want) > 0) {
				return fmt.Errorf("the status has the problems %+v, want ledgers of %q", verdict.Troubles, want)
			}
			return nil
		})
	}
	awaitCritical(gone.Stream(), orders.Stream())
	wantOutcome(t, 1)(n.Backend().Republish(t.Context(), api.RepublishRequest{Log: orders.Stream()}, ignoreSteps))
	discard := api.RepublishRequest{Elsewhere: []api.Republished{{ID: "GONE@us-east/1/7000", As: api.OrphanDiscarded, At: time.Now()}}}
	wantOutcome(t, 1)(n.Backend().Republish(t.Context(), discard, ignoreSteps))
	awaitCritical()
}
