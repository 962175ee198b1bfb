package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// startGoMember runs client.Work at a node until leave is called. It returns once the node knows the member.
func (w *deployment) startGoMember(at geo.Region, name string) (leave func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		cfg := client.WorkConfig{URL: w.nodes[at].NATS(), Group: name}
		for ctx.Err() == nil { // the group may not have arrived yet
			_ = client.Work(ctx, cfg, func(context.Context, client.Received) error { return nil })
		}
	}()
	leave = func() {
		cancel()
		<-done
	}
	w.t.Cleanup(leave)
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		members, err := w.nodes[at].Broker().GroupMembers(name)
		if len(members) == 0 {
			return errors.Join(errors.New("the broker does not know the member"), err)
		}
		return nil
	})
	return leave
}

// As at a failback, the only member of a region disconnects, and another region has one.
func TestRegionHandsOverWhenItsGoMemberHasLeft(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	if err := w.createGroup(brokers[0], api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	follower := brokers[0]
	if w.leader(follower) == follower {
		follower = brokers[1]
	}
	leave := w.startGoMember(follower, "BILLING")
	w.startGoMember("eu-west", "BILLING")
	w.publishOrders(follower, 1)
	w.awaitCommitted("eu-west", "ORDERS@us-east", "us-east", 1)

	leave()
	left := time.Now()
	w.publishOrders(follower, 1)
	w.awaitCommitted("eu-west", "ORDERS@us-east", "eu-west", 2)
	if took := time.Since(left); took > must.Bound(3*time.Second) {
		t.Errorf("eu-west processed the next message after %s", took)
	}
}
