package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"geomq/client"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// A member is shut down while processing a message, more often than MaxDeliver. The message is not dead-lettered, but
// one that fails still is.
func TestMemberShutdownDoesNotDeadLetter(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 2, AckWait: time.Second}); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 1)
	cfg := client.WorkConfig{URL: w.nodes["us-east"].NATS(), Group: "BILLING", Finish: -1}
	work := func(do func(ctx context.Context, deploy func()) error) {
		ctx, deploy := context.WithTimeout(t.Context(), 20*time.Second)
		defer deploy()
		begun := false
		_ = client.Work(ctx, cfg, func(ctx context.Context, _ client.Received) error {
			begun = true
			return do(ctx, deploy)
		})
		if !begun {
			t.Fatal("the message is no longer delivered")
		}
	}
	for range 4 {
		work(func(ctx context.Context, deploy func()) error {
			deploy()
			<-ctx.Done()
			return ctx.Err()
		})
	}
	work(func(_ context.Context, deploy func()) error { deploy(); return nil })
	w.publishOrders("us-east", 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		_ = client.Work(ctx, cfg, func(context.Context, client.Received) error { return errors.New("it can't be billed") })
	}()
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		letters, err := w.nodes["us-east"].Backend().DeadLetters(ctx, "BILLING", 10)
		if err != nil || len(letters) != 1 || letters[0].From != "ORDERS@us-east/2" {
			return fmt.Errorf("the dead letters are %+v, %v", letters, err)
		}
		return nil
	})
}
