package node_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func enableCopies(c *configs.Config) {
	enableDelayed(c)
	c.Logs[0].View = true
}

// filesWith returns the files of some nodes that have a text.
func (w *deployment) filesWith(text string, nodes ...geo.Region) (paths []string) {
	for _, at := range nodes {
		paths = append(paths, testkit.FilesWith(w.t, w.cfgs[at].Data, text)...)
	}
	return paths
}

// scatter gives a customer's secret to every feature that stores messages: a dead letter, a delivered and a pending delayed message,
// the merged view and the ledger. The log has them at offsets 1 to 3, all with the subject orders.paid.42.
func (w *deployment) scatter(writer geo.Region, secret string, all ...geo.Region) {
	w.t.Helper()
	w.createBilling(writer)
	js := w.client(writer)
	body := strings.Repeat("compressible ", 50) + secret
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "orders.paid.42", []byte(body))
		return err
	})
	w.rejectAll(js, "BILLING", 1)
	w.schedule(js, body, schedule.DeliverAfter, "1ms")
	w.holds(writer, orders.Stream(), 2)
	orphan := entry.Entry{Offset: 5000, Time: time.Now().UnixNano(), Subject: []byte("orders.paid.42"), Body: []byte(body)}
	must.NoError(w.t, w.nodes[writer].Orphan(w.t.Context(), orders, orphan))
	for _, at := range all {
		w.holdsEntries(at, orders, 3)
		w.holdsEntries(at, geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "all"}, 3)
		w.holdsEntries(at, geo.CommitLog{Log: "ORDERS-DLQ", Queue: geo.SoleQueue, Origin: "us-east"}, 1)
		must.NoError(w.t, w.storage(at).Erase(w.t.Context())) // moves them from the WAL to compressed segments
		if found := w.filesWith(secret, at); len(found) < 4 {
			w.t.Fatalf("the search finds the secret only in %q", found)
		}
	}
	w.publish(js, 20)
}

func (w *deployment) holdsEntries(at geo.Region, id geo.CommitLog, want uint64) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		store, err := w.storage(at).Open(id)
		if err == nil && store.Extent().Entries != want {
			err = fmt.Errorf("%s in %s has %d entries, want %d", id, at, store.Extent().Entries, want)
		}
		return err
	})
}

// removals each remove the messages of scatter.
var removals = map[string]api.Operation{
	"subject": api.PurgeRequest{Log: orders.Stream(), Subject: "orders.*.42"},
	"offsets": api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 1, Last: 3}}},
	"oldest":  api.PurgeRequest{Log: orders.Stream(), Before: 4},
}

func (w *deployment) checkErasure(writer geo.Region, removal string, all ...geo.Region) {
	w.t.Helper()
	secret := rand.Text()
	w.scatter(writer, secret, all...)
	if removal == "subject" { // this one is only in the WAL
		w.schedule(w.client(writer), secret, schedule.DeliverAfter, "10m")
	}
	w.mustExecute(writer, removals[removal])
	w.mustExecute("eu-west", api.AwaitErasureRequest{Log: "ORDERS"})
	if found := w.filesWith(secret, all...); len(found) > 0 {
		w.t.Errorf("the secret is still in %q", found)
	}
	for _, at := range all {
		w.holdsEntries(at, orders, 20)
	}
}

func TestErasureLeavesNoByteInAnyFile(t *testing.T) {
	t.Parallel()
	for name := range removals {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newDeployment(t, enableCopies, "us-east", "eu-west")
			w.checkErasure("us-east", name, "us-east", "eu-west")
		})
	}
}

func TestOutstandingRegionErasesWhenItReturns(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableCopies, "us-east", "eu-west")
	secret := rand.Text()
	w.scatter("us-east", secret, "us-east", "eu-west")
	w.stop("eu-west")
	w.mustExecute("us-east", removals["subject"])
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.execute("us-east", api.AwaitErasureRequest{Log: "ORDERS"})
		if err == nil {
			t.Fatal("the erasure is confirmed without eu-west")
		}
		if !strings.Contains(err.Error(), "outstanding in eu-west (it does not respond);") {
			return err
		}
		return nil
	})
	if found := w.filesWith(secret, "us-east"); len(found) > 0 {
		t.Errorf("the secret is still in %q", found)
	}

	w.start("eu-west")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if found := w.filesWith(secret, "eu-west"); len(found) > 0 {
			return fmt.Errorf("the secret is still in %q", found)
		}
		return nil
	})
}
