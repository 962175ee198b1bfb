package node_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// In a group of scope everywhere, one region takes over the position of another. The third keeps its own.
func TestGroupResetToOtherRegionsPosition(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, threeRegions...)
	did := &work{done: map[string][]geo.Region{}}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "CACHES", Topic: "orders.>", Scope: group.Everywhere}); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 60)
	leave := w.join("eu-west", "CACHES", did)
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		if n := did.count(); n != 60 {
			return fmt.Errorf("eu-west has processed %d", n)
		}
		return nil
	})
	leave()
	reset := func(dry bool) (api.Outcome, error) {
		op := api.ResetGroupRequest{Name: "CACHES", Log: "ORDERS@us-east", Region: "us-east", Like: "eu-west", DryRun: dry}
		return w.nodes["ap-south"].Backend().ResetGroup(t.Context(), op, func(api.Step) {})
	}
	testkit.Await(t, 20*time.Second, func(context.Context) error { // until ap-south knows the position of eu-west
		plan, err := reset(true)
		if want := "group CACHES: ORDERS@us-east/us-east moves from offset 1 to 61"; err != nil || plan.Text != want {
			return fmt.Errorf("a dry run reports %q, %v", plan.Text, err)
		}
		return nil
	})
	if _, err := reset(false); err != nil {
		t.Fatal(err)
	}
	w.awaitCommitted("us-east", "ORDERS@us-east", "us-east", 60)
	w.join("us-east", "CACHES", did)
	w.join("ap-south", "CACHES", did)
	w.publishOrders("us-east", 20)
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		did.mu.Lock()
		defer did.mu.Unlock()
		for o := 1; o <= 80; o++ {
			want := []geo.Region{"ap-south", "eu-west"}
			if o > 60 {
				want = []geo.Region{"ap-south", "us-east"}
			}
			got := slices.Sorted(slices.Values(did.done[fmt.Sprintf("ORDERS@us-east/%d", o)]))
			if !slices.Equal(got, want) {
				return fmt.Errorf("%d was processed in %v, not in %v", o, got, want)
			}
		}
		return nil
	})
}

// awaitCommitted waits until region at sees the given committed offset for a region and log.
func (w *deployment) awaitCommitted(at geo.Region, log string, region geo.Region, floor geo.Offset) {
	w.t.Helper()
	testkit.Await(w.t, 20*time.Second, func(ctx context.Context) error {
		all, err := w.nodes[at].Backend().Groups(ctx)
		if err != nil || len(all) != 1 {
			return fmt.Errorf("%d groups, %v", len(all), err)
		}
		for _, p := range all[0].Parts {
			if p.Log == log && p.Region == region && p.Floor == floor {
				return nil
			}
		}
		return fmt.Errorf("%s reports %+v", at, all[0].Parts)
	})
}

// Redeliveries follow the backoff schedule, and other messages are delivered meanwhile.
func TestRedeliveryFollowsBackoff(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	backoff := []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond, 3 * time.Second}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, Backoff: backoff}); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 3)
	c, err := w.client("us-east").Consumer(t.Context(), "ORDERS@us-east", "BILLING")
	if err != nil {
		t.Fatal(err)
	}
	given, others := []time.Time{}, 0
	for len(given) <= len(backoff) {
		m, err := c.Next(jetstream.FetchMaxWait(20 * time.Second))
		if err != nil {
			t.Fatalf("after delivery %d: %v", len(given), err)
		}
		meta, err := m.Metadata()
		if err != nil {
			t.Fatal(err)
		}
		if meta.Sequence.Stream == 1 {
			given = append(given, time.Now()) // never acknowledged
			continue
		}
		if others++; m.DoubleAck(t.Context()) != nil {
			t.Fatalf("could not acknowledge %d", meta.Sequence.Stream)
		}
	}
	if others != 2 {
		t.Errorf("the others arrived %d times", others)
	}
	for n, want := range backoff {
		if waited := given[n+1].Sub(given[n]); waited < want*9/10 || waited > want+10*time.Second {
			t.Errorf("delivery %d arrived %s after the previous one, want %s", n+2, waited, want)
		}
	}
}
