//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// One of two regions is drained, and the other fails. The drained region fails back when an operator confirms that the
// other is stopped, or automatically with on_silence: takeover.
func TestSlowDrainedRegionFailsBackWhenPeerFails(t *testing.T) {
	for _, onSilence := range []configs.OnSilence{configs.SilenceWait, configs.SilenceTakeover} {
		t.Run(string(onSilence), func(t *testing.T) {
			w := newDeployment(t, func(c *configs.Config) { quickFailover(c); c.Failover.OnSilence = onSilence }, "eu-west", "us-east")
			for region := range w.nodes {
				w.awaitState(region, states.Up, region)
			}
			orders, logStep := w.nodes["us-east"].Backend(), func(s api.Step) { t.Logf("%+v", s) }
			if _, err := orders.DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, logStep); err != nil {
				t.Fatal(err)
			}
			w.stop("eu-west")
			delete(w.nodes, "eu-west")
			if onSilence == configs.SilenceWait {
				testkit.Await(t, startTimeout, func(context.Context) error { // until eu-west is seen as unreachable
					_, err := orders.Failback(t.Context(), api.FailbackRequest{Region: "us-east", Stopped: true}, logStep)
					return err
				})
			}
			w.awaitState("us-east", states.Up, "us-east")
			testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish("us-east") })
			op := api.FailoverRequest{From: "eu-west", To: "us-east"}
			if onSilence == configs.SilenceTakeover {
				w.awaitState("eu-west", states.Down, "us-east")
				return
			}
			if _, err := orders.Failover(t.Context(), op, logStep); !errors.Is(err, api.ErrRefused) {
				t.Errorf("failover without Stopped: %v", err)
			}
			op.Stopped = true
			if _, err := orders.Failover(t.Context(), op, logStep); err != nil {
				t.Error(err)
			}
			w.awaitState("eu-west", states.Down, "us-east")
		})
	}
}

// The node that votes for a cluster leads none of its logs. During a drain and a failback, it asks the leaders whether
// publishes are blocked.
func TestSlowClusterDrainAndFailback(t *testing.T) {
	w, brokers := newCluster(t, quickFailover)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.awaitState(region, states.Up, region)
	}
	voter := geo.Region("")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		control, err := w.nodes[brokers[0]].Broker().Lookup(ctx, geo.ControlLog("us-east"))
		if err != nil {
			return err
		}
		name, err := control.Leader(ctx)
		if voter = geo.Region(name); err != nil || name == "" {
			return fmt.Errorf("no leader for the control log: %v", err)
		}
		if w.leader(voter) != voter {
			return nil
		}
		other := brokers[(slices.Index(brokers, voter)+1)%len(brokers)]
		return fmt.Errorf("%s leads both: %v", voter, w.nodes[other].Broker().TakeLead(ctx, orders))
	})
	js, acked, refused := w.client(voter), uint64(0), make(chan error)
	go func() {
		for {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			ack, err := js.Publish(ctx, "orders.x", nil, jetstream.WithRetryAttempts(0))
			cancel()
			if err != nil {
				refused <- err
				return
			}
			acked = ack.Sequence
		}
	}()
	backend, logStep := w.nodes[voter].Backend(), func(s api.Step) { t.Logf("%+v", s) }
	if _, err := backend.DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, logStep); err != nil {
		t.Fatal(err)
	}
	there := w.lastOffset("eu-west", orders.Stream())
	t.Log(<-refused)
	if acked == 0 || there < acked {
		t.Errorf("eu-west has %d of %d entries when the region may be stopped", there, acked)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := backend.Failback(ctx, api.FailbackRequest{Region: "us-east"}, logStep)
		return err
	})
	w.awaitState("us-east", states.Up, "us-east")
}
