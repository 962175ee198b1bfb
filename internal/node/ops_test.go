package node_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// held returns a region's entries of us-east's log.
func (w *deployment) held(region geo.Region) []entry.Entry {
	w.t.Helper()
	all, err := w.nodes[region].Held(w.t.Context(), orders)
	if err != nil {
		w.t.Fatal(err)
	}
	return all
}

// awaitEqual waits until two regions hold the same entries, and returns their offsets.
func (w *deployment) awaitEqual(a, b geo.Region) (offsets []geo.Offset) {
	w.t.Helper()
	testkit.Await(w.t, time.Minute, func(ctx context.Context) error {
		there, err := w.nodes[a].Held(ctx, orders)
		if err != nil {
			return err
		}
		here, err := w.nodes[b].Held(ctx, orders)
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(there, here) {
			return fmt.Errorf("%s holds %d entries and %s %d, or they differ; links: %+v", a, len(there), b, len(here), w.nodes[b].Links())
		}
		offsets = nil
		for i := range there {
			offsets = append(offsets, there[i].Offset)
		}
		return nil
	})
	return offsets
}

func upTo(n geo.Offset, without ...geo.Offset) (all []geo.Offset) {
	for o := geo.Offset(1); o <= n; o++ {
		if !slices.Contains(without, o) {
			all = append(all, o)
		}
	}
	return all
}

func (w *deployment) wantOffsets(got, want []geo.Offset) {
	w.t.Helper()
	if !slices.Equal(got, want) {
		w.t.Fatalf("got offsets %v, want %v", got, want)
	}
}

// wantOutcome returns a function that checks that an operation succeeded for the given number of entries.
func wantOutcome(t testing.TB, entries uint64) func(api.Outcome, error) {
	return func(o api.Outcome, err error) {
		t.Helper()
		if err != nil || o.Entries != entries {
			t.Fatalf("the operation returned %+v (%v), want %d entries", o, err, entries)
		}
	}
}

func ignoreSteps(api.Step) {}

// A purge has the same result in every region. Keep counts entries, not holes.
func TestPurge(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publish(w.client("us-east"), 100) // subjects orders.created.0 to 6
	w.holds("eu-west", "ORDERS@us-east", 100)
	us, ctx := w.nodes["us-east"].Backend(), t.Context()

	wantOutcome(t, 10)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 11, DryRun: true}, ignoreSteps))
	wantOutcome(t, 15)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Subject: "orders.*.0", DryRun: true}, ignoreSteps))
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(100))
	if _, err := us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 102}, ignoreSteps); !errors.Is(err, api.ErrRefused) {
		t.Errorf("purging future offsets: %v", err)
	}
	wantOutcome(t, 10)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 11}, ignoreSteps))
	wantOutcome(t, 0)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 11}, ignoreSteps))
	wantOutcome(t, 13)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Subject: "orders.*.0"}, ignoreSteps))
	wantOutcome(t, 0)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Subject: "orders.*.0"}, ignoreSteps))
	var left []geo.Offset
	for o := geo.Offset(11); o <= 100; o++ {
		if (o-1)%7 != 0 {
			left = append(left, o)
		}
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		if l := w.log("eu-west"); l.First != 11 {
			return fmt.Errorf("the replica begins at %d", l.First)
		}
		return nil
	})
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), left)

	wantOutcome(t, 34)(us.Delete(ctx, api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 61, Last: 100}}}, ignoreSteps))
	left = slices.DeleteFunc(left, func(o geo.Offset) bool { return o > 60 })
	keep := uint64(5)
	wantOutcome(t, uint64(len(left))-keep)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Keep: &keep}, ignoreSteps))
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), left[len(left)-5:])
	keep = 0
	wantOutcome(t, 5)(us.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Keep: &keep}, ignoreSteps))
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), nil)
	if next := w.publish(w.client("us-east"), 1); next != 101 {
		t.Errorf("the log continues at %d", next)
	}
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), []geo.Offset{101})
}

// TestDelete deletes the first, the last and nonexistent entries, twice, while the replica lags.
func TestDelete(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.publish(js, 50)
	w.holds("eu-west", "ORDERS@us-east", 50)
	w.setFree("eu-west", 8)
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkWaiting })
	w.publish(js, 50)
	us, ctx := w.nodes["us-east"].Backend(), t.Context()
	op := api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 1, Last: 1}, {First: 40, Last: 41}, {First: 60, Last: 61}, {First: 100, Last: 140}}}
	dry := op
	dry.DryRun = true
	wantOutcome(t, 6)(us.Delete(ctx, dry, ignoreSteps))
	if n := len(w.held("us-east")); n != 100 {
		t.Fatalf("planning a deletion leaves %d entries", n)
	}
	wantOutcome(t, 6)(us.Delete(ctx, op, ignoreSteps))
	wantOutcome(t, 0)(us.Delete(ctx, op, ignoreSteps))
	beyond := api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 101, Last: 140}}}
	if _, err := us.Delete(ctx, beyond, ignoreSteps); !errors.Is(err, api.ErrRefused) {
		t.Errorf("a future offset: %v", err)
	}
	w.setFree("eu-west", 50)
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(100, 1, 40, 41, 60, 61, 100))
	if next := w.publish(js, 1); next != 101 {
		t.Errorf("after deleting the last entry the log continues at %d", next)
	}
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(101, 1, 40, 41, 60, 61, 100))
	if l := w.log("eu-west"); l.Deletions != 1 {
		t.Errorf("the replica reports %d deletions", l.Deletions)
	}
}

// A recorded deletion is completed by the next recovery or the next deletion.
func TestRecordedDeletionIsCompleted(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publish(w.client("us-east"), 20)
	w.holds("eu-west", "ORDERS@us-east", 20)
	record := func(number uint64, offset geo.Offset) {
		var h entry.Hasher
		deletion := geo.Deletion{Number: number, Offsets: []geo.Offset{offset}, At: 1}
		deletion.Digests = append(deletion.Digests, h.Entry(&w.held("us-east")[offset-1]))
		if err := w.nodes["us-east"].RecordDeletion(t.Context(), orders, deletion); err != nil {
			t.Fatal(err)
		}
	}
	record(1, 20)
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 20))
	record(2, 7)
	wantOutcome(t, 1)(w.nodes["us-east"].Backend().Delete(t.Context(), api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 9, Last: 9}}}, ignoreSteps))
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 7, 9, 20))
}

// Concurrent deletions are refused or serialized, and none is lost.
func TestConcurrentDeletions(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publish(w.client("us-east"), 400)
	var group sync.WaitGroup
	for i := range geo.Offset(4) {
		group.Go(func() {
			op := api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 1 + 100*i, Last: 99 + 100*i}}}
			testkit.Await(t, startTimeout, func(ctx context.Context) error {
				_, err := w.nodes["us-east"].Backend().Delete(ctx, op, ignoreSteps)
				if err != nil && !errors.Is(err, api.ErrRefused) {
					t.Errorf("the operation failed: %v", err)
				}
				return err
			})
		})
	}
	group.Wait()
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), []geo.Offset{100, 200, 300, 400})
}

// A recorded deletion completes even if the caller cancels, as it does in the replicas.
func TestCancelledDeletionCompletes(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publish(w.client("us-east"), 100)
	ctx, cancel := context.WithCancel(t.Context())
	wantOutcome(t, 50)(w.nodes["us-east"].Backend().Delete(ctx, api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 1, Last: 50}}}, func(s api.Step) {
		if s.Name == "remove the entries" {
			cancel()
		}
	}))
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(100)[50:])
}
