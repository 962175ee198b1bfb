package node_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node"
	"geomq/internal/testkit"
)

// refunds allows so many deliveries that only a member's request produces a dead letter.
var refunds = api.CreateGroupRequest{Name: "REFUNDS", Topic: "orders.refunded.>", Scope: group.Once, MaxDeliver: 100}

// teamUserDeadLetters checks that client.DeadLetter works for a user whose team has the group
// refunds and may publish and read orders.
func teamUserDeadLetters(t *testing.T, n *node.Node, login []nats.Option) {
	if _, err := dial(t, n.NATS(), login...).Publish(t.Context(), "orders.refunded.1", nil); err != nil {
		t.Fatal(err)
	}
	const reason = "unknown customer"
	var member sync.WaitGroup
	defer member.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg := client.WorkConfig{URL: n.NATS(), Group: refunds.Name, Options: login, Logger: testkit.Log(t)}
	member.Go(func() {
		err := client.Work(ctx, cfg, func(context.Context, client.Received) error { return client.DeadLetter(errors.New(reason)) })
		if ctx.Err() == nil {
			t.Errorf("the member stopped: %v", err)
		}
	})
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		letters, err := n.Backend().DeadLetters(ctx, refunds.Name, 10)
		if err != nil || len(letters) != 1 || letters[0].Subject != "orders.refunded.1" || letters[0].Reason != reason {
			return fmt.Errorf("dead letters %+v, %v; want one with the reason %q", letters, err, reason)
		}
		return nil
	})
}

// teamUserChecksRegionHealth sends the request by which a client.Producer decides to fail back.
func teamUserChecksRegionHealth(t *testing.T, n *node.Node, login []nats.Option) {
	conn := dial(t, n.NATS(), login...).Conn()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		reply, err := conn.RequestWithContext(ctx, states.WellSubject+"us-east", nil)
		if err == nil && string(reply.Data) != states.Well {
			err = fmt.Errorf("the health check returned %q, want %q", reply.Data, states.Well)
		}
		return err
	})
}
