package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// awaitState waits until all running nodes report the given state of a region. It requires an explicit entry, because a
// node that just started defaults every region to up.
func (w *deployment) awaitState(region geo.Region, state states.State, failoverRegion geo.Region) (took time.Duration) {
	w.t.Helper()
	began := time.Now()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		for at, n := range w.nodes {
			s, known := n.States()[region]
			if !known {
				return fmt.Errorf("%s has no state for %s yet", at, region)
			}
			if s.State != state || s.StandIn != failoverRegion {
				return fmt.Errorf("%s reports: %s", at, s)
			}
		}
		return nil
	})
	return time.Since(began)
}

func quickFailover(c *configs.Config) {
	c.Failover.DownAfter, c.Failover.HomeAfter = 2*time.Second, 2*time.Second
}

// A witness holds only control logs. Its vote enables a failover between two regions.
func TestWitnessEnablesFailover(t *testing.T) {
	t.Parallel()
	sites := []geo.Region{"shanghai", "hangzhou"}
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		c.Regions, c.Witnesses = sites, []geo.Region{"office"}
		if c.Region == "office" {
			c.Role, c.Logs = configs.RoleWitness, nil
		}
	}, "shanghai", "hangzhou", "office")
	for _, region := range sites {
		w.awaitState(region, states.Up, region)
	}
	held, err := w.nodes["office"].Broker().CommitLogs(t.Context())
	if err != nil || len(held) != 3 {
		t.Errorf("the witness holds %d logs, not the three control logs: %v", len(held), err)
	}

	// It does not know a group's members, so it must not delete the group as inactive.
	c := must.Get(w.client("shanghai").CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{InactiveThreshold: time.Hour}))(t)
	testkit.Await(t, startTimeout, func(context.Context) error {
		if w.nodes["office"].Definition(groupBehind(c)) == nil || !w.nodes["shanghai"].GroupIdle(groupBehind(c)) {
			return errors.New("the witness does not know the group, or it is not idle in its region")
		}
		return nil
	})
	if w.nodes["office"].GroupIdle(groupBehind(c)) {
		t.Error("the witness considers a group idle")
	}

	w.stop("hangzhou")
	delete(w.nodes, "hangzhou")
	w.awaitState("hangzhou", states.Down, "shanghai")
}

func TestAutomaticFailoverAndFailback(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.stop("us-east")
	delete(w.nodes, "us-east")
	t.Logf("declared down after %v", w.awaitState("us-east", states.Down, "eu-west"))
	w.start("us-east")
	w.await("us-east")
	t.Logf("failed back after %v", w.awaitState("us-east", states.Up, "us-east"))
}
