package rollout

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

// simulate runs a test with regions of that many brokers.
func simulate(t *testing.T, brokers []int, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, newCluster(t, brokers...)) })
}

// succeed runs an upgrade that must complete.
func (c *cluster) succeed(generation string) {
	c.t.Helper()
	if err := c.upgrade(generation, day); err != nil {
		c.t.Fatal(err)
	}
	for _, set := range c.sets {
		if set.held || set.converting {
			c.t.Errorf("the upgrade has left %+v", set)
		}
	}
}

// stall runs an upgrade that must still be waiting after a while.
func (c *cluster) stall(generation string, timeout time.Duration) {
	c.t.Helper()
	if err := c.upgrade(generation, timeout); !errors.Is(err, context.DeadlineExceeded) {
		c.t.Fatalf("the upgrade has not waited: %v", err)
	}
}

func TestRolloutWaitsUntilAllCopiesAreInSync(t *testing.T) {
	simulate(t, []int{3, 1}, func(t *testing.T, c *cluster) {
		c.succeed("")
		c.expect("us-east-3 us-east-2 us-east-1 eu-west-1")
		c.succeed("")
		c.expect("us-east-3 us-east-2 us-east-1 eu-west-1")
	})
}

func TestRolloutStopsNoSecondBroker(t *testing.T) {
	simulate(t, []int{3}, func(t *testing.T, c *cluster) {
		first := c.sets[0].pods[0]
		first.lost = true
		c.stall("", 10*time.Minute)
		c.expect("us-east-1")
		first.lost = false
		c.succeed("")
		c.expect("us-east-1 us-east-3 us-east-2")
	})
}

// The second broker may still be a part of the quorum.
func TestUnreadyBrokerKeepsRunningWhileAnotherIsDown(t *testing.T) {
	simulate(t, []int{3}, func(t *testing.T, c *cluster) {
		c.sets[0].pods[0].lost = true
		c.sets[0].pods[1].readyAt = never
		c.stall("", 10*time.Minute)
		c.expect("")
	})
}

func TestRolloutNoticesAnEvictionDuringItsQuery(t *testing.T) {
	simulate(t, []int{3}, func(t *testing.T, c *cluster) {
		first := c.sets[0].pods[0]
		nodes := &evictingNodes{cluster: c, victim: first}
		rollout := c.rollout()
		rollout.Nodes = nodes
		c.sets[0].revision = "new"
		if err := rollout.Restart(t.Context(), []string{"us-east"}); err != nil {
			t.Fatal(err)
		}
		c.expect("us-east-3 us-east-2")
	})
}

// evictingNodes evicts a pod just after it has reported that it is ready.
type evictingNodes struct {
	*cluster
	victim *fakePod
}

func (n *evictingNodes) Ready(ctx context.Context, url string) error {
	err := n.cluster.Ready(ctx, url)
	if _, p := n.find(url); p == n.victim && p.uid == 1 {
		p.deleted = time.Now()
	}
	return err
}

func TestBrokenPodsDoNotWaitForTheirTurn(t *testing.T) {
	simulate(t, []int{1, 3}, func(t *testing.T, c *cluster) {
		for _, p := range c.sets[1].pods {
			p.readyAt = never
		}
		c.succeed("")
		c.expect("eu-west-3 eu-west-2 eu-west-1 us-east-1")
	})
	simulate(t, []int{1, 5}, func(t *testing.T, c *cluster) {
		c.sets[1].pods[0].crashed = true
		c.sets[1].pods[1].crashed = true
		c.succeed("")
		c.expect("eu-west-2 eu-west-1 us-east-1 eu-west-5 eu-west-4 eu-west-3")
	})
}

func TestRolloutBeginsIfOnlyNewPodsAcceptItsLogin(t *testing.T) {
	simulate(t, []int{3}, func(t *testing.T, c *cluster) {
		c.silent = true
		c.succeed("")
		c.expect("us-east-3 us-east-2 us-east-1")
	})
}

func TestRolloutIsRefusedDuringARemoval(t *testing.T) {
	simulate(t, []int{3}, func(t *testing.T, c *cluster) {
		c.sets[0].brokers = 4
		if err := c.upgrade("", day); !errors.Is(err, errRefused) {
			t.Errorf("the upgrade returns %v", err)
		}
		c.expect("")
	})
}

// The converting pods are ready, because their region has failed over.
func TestNewGenerationConvertsOneRegionAtATime(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		simulate(t, []int{3, 1}, func(t *testing.T, c *cluster) {
			c.sets[0].conversion = time.Hour
			c.sets[1].conversion = time.Hour
			if interrupted {
				c.stall("1", 30*time.Minute)
				c.expect("drain:us-east us-east-3 us-east-2 us-east-1")
				c.stall("1", 2*time.Hour)
			}
			c.succeed("1")
			c.expect("drain:us-east us-east-3 us-east-2 us-east-1 drain:eu-west eu-west-1")
			if !c.sets[1].works() {
				t.Error("the upgrade has ended before the last failback")
			}
		})
	}
}

func TestOnlyRegionConvertsWithoutADrain(t *testing.T) {
	simulate(t, []int{3}, func(t *testing.T, c *cluster) {
		c.sets[0].conversion = time.Hour
		c.sets[0].pods[1].crashed = true // it has rejected the new configuration
		c.succeed("1")
		c.expect("us-east-3 us-east-2 us-east-1")
	})
}

func TestConversionWaitsForAllMachinesAndRegions(t *testing.T) {
	simulate(t, []int{3, 1}, func(t *testing.T, c *cluster) {
		c.sets[0].pods[0].lost = true
		c.stall("1", 10*time.Minute)
		c.sets[0].pods[0].lost = false
		c.sets[1].drained = true // as by the upgrade of another release
		c.stall("1", 10*time.Minute)
		c.expect("")
	})
}

func TestHoldRefusesOnlyAChangeOfTheGeneration(t *testing.T) {
	simulate(t, []int{1, 1}, func(t *testing.T, c *cluster) {
		regions := []string{"us-east", "eu-west", "new"}
		refusals := map[string]string{"eu-west": "it would be down", "new": "it would be down"}
		err := c.rollout().Hold(t.Context(), regions, "1", refusals)
		if err == nil || err.Error() != refusals["eu-west"] || c.sets[0].held {
			t.Errorf("the hold returns %v, and leaves %+v", err, c.sets[0])
		}
		c.sets[1].generation = "1"
		if err := c.rollout().Hold(t.Context(), regions, "1", refusals); err != nil || !c.sets[0].held {
			t.Errorf("the hold returns %v, and leaves %+v", err, c.sets[0])
		}
	})
}
