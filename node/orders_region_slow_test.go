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

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	geostates "geomq/geo/states"
	"geomq/geotest"
)

// One of two regions is drained, and the other fails. The drained region fails back when an operator confirms that the
// other is stopped, or automatically with on_silence: takeover.
func TestSlowADrainedOneOfTwoComesHome(t *testing.T) {
	for _, onSilence := range []configs.OnSilence{configs.SilenceWait, configs.SilenceTakeover} {
		t.Run(string(onSilence), func(t *testing.T) {
			w := newWorld(t, func(c *configs.Config) { quickFailover(c); c.Failover.OnSilence = onSilence }, "eu-west", "us-east")
			for region := range w.nodes {
				w.standing(region, geostates.Up, region)
			}
			orders, say := w.nodes["us-east"].Orders(), func(s admin.Step) { t.Logf("%+v", s) }
			if _, err := orders.DrainRegion(t.Context(), admin.DrainRegionOrder{Region: "us-east"}, say); err != nil {
				t.Fatal(err)
			}
			w.stops["eu-west"]()
			delete(w.nodes, "eu-west")
			if onSilence == configs.SilenceWait {
				geotest.Await(t, startPatience, func(context.Context) error { // until eu-west is seen as unreachable
					_, err := orders.Failback(t.Context(), admin.FailbackOrder{Region: "us-east", Stopped: true}, say)
					return err
				})
			}
			w.standing("us-east", geostates.Up, "us-east")
			geotest.Await(t, startPatience, func(context.Context) error { return w.publishes("us-east") })
			order := admin.FailoverOrder{From: "eu-west", To: "us-east"}
			if onSilence == configs.SilenceTakeover {
				w.standing("eu-west", geostates.Down, "us-east")
				return
			}
			if _, err := orders.Failover(t.Context(), order, say); !errors.Is(err, admin.ErrRefused) {
				t.Errorf("failover without Stopped: %v", err)
			}
			order.Stopped = true
			if _, err := orders.Failover(t.Context(), order, say); err != nil {
				t.Error(err)
			}
			w.standing("eu-west", geostates.Down, "us-east")
		})
	}
}

// The node that votes for a cluster leads none of its logs. During a drain and a failback, it asks the leaders whether
// publishes are blocked.
func TestSlowARegionOfSeveralBrokersComesHome(t *testing.T) {
	w, brokers := newCluster(t, quickFailover)
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.standing(region, geostates.Up, region)
	}
	voter := geo.Region("")
	geotest.Await(t, startPatience, func(ctx context.Context) error {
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
	give, say := w.nodes[voter].Orders(), func(s admin.Step) { t.Logf("%+v", s) }
	if _, err := give.DrainRegion(t.Context(), admin.DrainRegionOrder{Region: "us-east"}, say); err != nil {
		t.Fatal(err)
	}
	there := w.ends("eu-west", orders.Stream())
	t.Log(<-refused)
	if acked == 0 || there < acked {
		t.Errorf("eu-west has %d of %d entries when the region may be stopped", there, acked)
	}
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		_, err := give.Failback(ctx, admin.FailbackOrder{Region: "us-east"}, say)
		return err
	})
	w.standing("us-east", geostates.Up, "us-east")
}
