//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/internal/testkit"
)

// The client has a stream of its own, which does not prevent a move within the cluster.
func TestSlowBrokerDrainWaitsForGateways(t *testing.T) {
	r := cluster(t, configs.FlushAsync, false)
	nc, err := nats.Connect(gatewayTo(t, r, "us-east"))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := nc.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "JOBS", Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	drained := nc.ConnectedServerName()
	testkit.Await(t, time.Minute, func(context.Context) error { // until the other brokers are ready
		if out, code := testkit.Run(t, "broker", "drain", drained, "--yes", "--admin", r.admin("us-east")); code != 0 {
			return fmt.Errorf("exit code %d\n%s", code, out)
		}
		return nil
	})
	if err := nc.Flush(); err != nil { // the name of the new broker precedes the reply
		t.Fatal(err)
	}
	if at, reconnects := nc.ConnectedServerName(), nc.Stats().Reconnects; at == drained || reconnects > 0 {
		t.Errorf("after the drain of %s, the client is at %s, and has reconnected %d times", drained, at, reconnects)
	}
}
