//go:build slow

package chaos

import (
	"context"
	"testing"

	"geomq/internal/testkit"
)

func TestSlowReplicaEntriesHaveTheirOffsetWhileABrokerIsDown(t *testing.T) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3}})
	down := r.site(t, "us-east-3")
	down.up = false
	down.process.Interrupt()

	origin, replica := connect(t, r.All()[1]), connect(t, r.All()[0])
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		_, err := origin.Publish(ctx, "orders.created", nil)
		return err
	})
	var offset string
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		log, err := replica.Stream(ctx, stream("eu-west"))
		if err != nil {
			return err
		}
		m, err := log.GetMsg(ctx, 1)
		if err == nil {
			offset = m.Header.Get("Geomq-Offset")
		}
		return err
	})
	if offset != "1" {
		t.Errorf("the first entry has the header Geomq-Offset %q", offset)
	}
}
