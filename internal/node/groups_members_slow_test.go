//go:build slow

package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// The only member in us-east crashes with a message in flight. The members in eu-west get that message and all later
// ones.
func TestSlowAbandonedMessageDoesNotBlockReassignment(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	did := &work{done: map[string][]geo.Region{}}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: 2 * time.Second}); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 10)
	w.ackHalf("us-east", "BILLING", did, 2)
	w.join("eu-west", "BILLING", did)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if did.count() < 10 {
			all, err := w.nodes["us-east"].Backend().Groups(ctx)
			return fmt.Errorf("%d of 10 are done; us-east reports %+v, %v", did.count(), all, err)
		}
		return nil
	})
	did.check(t, []geo.Region{"us-east"}, 10, 1)
}

// The only member in us-east fetches a message that is older than the ack wait, and holds it for most of the ack wait.
// The members in eu-west get nothing meanwhile.
func TestSlowBusyMemberKeepsAssignment(t *testing.T) {
	t.Parallel()
	const ackWait = 40 * time.Second
	w := newDeployment(t, nil, "us-east", "eu-west")
	did := &work{done: map[string][]geo.Region{}}
	w.publishOrders("us-east", 10)
	time.Sleep(ackWait)
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: ackWait}); err != nil {
		t.Fatal(err)
	}
	w.ackHalf("us-east", "BILLING", did, 2)
	w.join("eu-west", "BILLING", did)
	time.Sleep(ackWait - 5*time.Second)
	if did.count() != 1 {
		t.Errorf("the log was reassigned while a member was processing: %v", did.done)
	}
}

func TestSlowHandoverKeepsPendingMessagesInACluster(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	checkPendingMessagesMove(t, w, brokers[0], "eu-west")
}
