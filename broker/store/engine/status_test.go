package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/store/consensus"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestStatesDescribeFollowersAndSilentLeaders(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	idle, single := partID("IDLE"), partID("SINGLE")
	c.create(orders, Placement{Copies: Everywhere})
	c.create(idle, Placement{Copies: Everywhere})
	c.create(single, Placement{Copies: 1, Broker: "c"})
	a := c.brokers["a"]
	awaitFollower := func(id geo.CommitLog, inSync bool, lag uint64) {
		t.Helper()
		must.Eventually(t, testTimeout, func() error {
			states, _ := a.States(c.ctx)
			matches := func(f consensus.Follower) bool { return f.Broker == "c" && f.InSync == inSync && f.Lag == lag }
			if followers := states[id].Followers; len(followers) != 2 || !slices.ContainsFunc(followers, matches) {
				return fmt.Errorf("%s has the followers %+v", id, followers)
			}
			return nil
		})
	}
	must.NoError(t, a.Transfer(c.ctx, controlShard, "b"))
	c.awaitCopies(c.running(), idle, nil)
	awaitFollower(orders, true, 0)

	c.kill("c")
	c.publish(a, orders, numbered(1, 7)...)
	awaitFollower(orders, false, 7)
	awaitFollower(idle, false, 0)
	if _, silent := a.States(c.ctx); !slices.Equal(silent, []geo.CommitLog{single}) {
		t.Errorf("%v are silent, want %s", silent, single)
	}
	if _, err := a.State(c.ctx, single); !errors.Is(err, errBrokerDown) || c.ctx.Err() != nil {
		t.Errorf("a read of the only copy has returned %v, and its context %v", err, c.ctx.Err())
	}

	c.start("c")
	awaitFollower(orders, true, 0)
}

func TestBrokerIsBehindUntilItHasCaughtUp(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	c.create(orders, Placement{Copies: 3})
	bodies := randomBodies(40, 100<<10)
	c.publish(c.brokers["a"], orders, bodies...)
	c.wipe("c")
	c.start("c")
	b := c.brokers["c"]
	must.Eventually(t, testTimeout, b.Behind)
	if got := must.Get(b.Open(orders))(t).Extent().Entries; got != uint64(len(bodies)) {
		t.Errorf("it has caught up with %d of %d entries", got, len(bodies))
	}

	for _, name := range c.region {
		c.kill(name)
	}
	c.start("c")
	if b.Behind() == nil || b.CheckDirectory() == nil {
		t.Error("it has caught up without a leader")
	}
}

func TestHandOverChoosesAFitBroker(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	name := c.create(orders, Placement{Copies: 3}).Shard
	must.NoError(t, c.brokers["a"].Transfer(c.ctx, name, "a"))
	handOver := func(to string) error {
		return c.brokers["a"].HandOver(c.ctx, func(broker string) bool { return broker == to }, func(int, int) {})
	}
	wantError(t, handOver("none"), ErrUnavailable)
	must.Eventually(t, testTimeout, func() error { return handOver("c") })
	if leader := c.state(orders).Leader; leader != "c" || len(c.brokers["a"].ledReplicas()) > 0 {
		t.Errorf("%s leads, and a has the shards %+v", leader, c.brokers["a"].Shards())
	}
}

// A blocked member cannot notice its successor, so its subscriptions must end without it.
func TestStalledBrokerLeavesProducersToItsSuccessor(t *testing.T) {
	for _, blocks := range []bool{false, true} {
		t.Run(fmt.Sprint("blocks=", blocks), func(t *testing.T) {
			c := newCluster(t, "a", "b", "c")
			var stalled atomic.Bool
			c.configure = func(cfg *Config) { cfg.Stalled = func() bool { return cfg.Broker == "a" && stalled.Load() } }
			c.start("a", "b", "c")
			a := c.brokers["a"]
			name := c.create(orders, Placement{Copies: 3}).Shard
			c.awaitMembers(name, "a", "b", "c")
			must.NoError(t, a.Transfer(c.ctx, name, "a"))
			c.publish(a, orders, numbered(1, 1)...)

			blocked, release := context.WithCancel(c.ctx)
			defer release()
			if r, _ := a.replica(name); blocks {
				var entered sync.WaitGroup
				entered.Add(1)
				r.member.Confirm(func(error) { // it runs on the loop
					entered.Done()
					<-blocked.Done()
				})
				entered.Wait()
			}
			stalled.Store(true)
			must.WaitFor(t, testTimeout, "another leader", func() bool { return c.brokers["b"].Leads(orders) || c.brokers["c"].Leads(orders) })
			must.WaitFor(t, testTimeout, "the end of its subscriptions", func() bool {
				all := must.Get(a.server.Subsz(&server.SubszOptions{Subscriptions: true, Test: subjectOf(orders)}))(t)
				return len(all.Subs) == 0 && !a.Elected(orders)
			})
			c.publish(a, orders, numbered(2, 3)...)

			release()
			stalled.Store(false)
			must.NoError(t, a.Transfer(c.ctx, name, "a"))
			c.publish(a, orders, numbered(4, 4)...)
			c.awaitCopies(c.running(), orders, numbered(1, 4))
		})
	}
}

// A broker that has missed an addition must not take the new broker for lost.
func TestPartOfAnUnknownBrokerIsNotReplaced(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.configure = func(cfg *Config) { cfg.Removed = func(string) bool { return false } }
	c.start("a", "b", "c")
	c.create(orders, Placement{Copies: 1, Broker: "c"})
	must.NoError(t, c.brokers["b"].Transfer(c.ctx, controlShard, "b"))
	a := c.brokers["a"]
	must.WaitFor(t, testTimeout, "the directory", func() bool { return len(a.AllParts()) == 1 })
	a.SetRegion([]string{"a", "b"})
	wantError(t, a.create(c.ctx, a.directory.Load(), Request{Part: orders, Config: &shard.Config{}}, Placement{Copies: 1}), ErrUnavailable)
}
