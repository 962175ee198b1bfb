package engine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"geomq/broker/log/part"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestConcurrentCreationsAgreeOnOneShard(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	var ids []geo.CommitLog
	var calls sync.WaitGroup
	for i := range 12 {
		id := partID(fmt.Sprint("LOG", i))
		ids = append(ids, id)
		for _, b := range c.running() {
			calls.Go(func() {
				// Each broker wants a single copy for itself.
				err := b.Create(c.ctx, id, Placement{Copies: 1 + i%2*2}, shard.Config{})
				if err == nil && i < 4 {
					err = errors.Join(b.Remove(c.ctx, id), b.Create(c.ctx, id, Placement{Copies: 1 + i%2*2}, shard.Config{}))
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
	}
	calls.Wait()
	for _, id := range ids {
		if names := c.shardsWith(id); len(names) != 1 || names[0] != c.state(id).Shard {
			t.Errorf("%s is in the shards %q, and the directory has %s", id, names, c.state(id).Shard)
		}
	}
	if placements := c.brokers["a"].Placements(); len(placements) > 1+3 {
		t.Errorf("three brokers have the shards %v", placements)
	}
	wantError(t, c.brokers["a"].Create(c.ctx, ids[0], Placement{Copies: 3}, shard.Config{}), ErrExists)
}

// interrupt performs steps 1 and 2 of a creation or a removal in a broker's own shard, and returns step 3.
func (c *cluster) interrupt(b *broker, op operation, id geo.CommitLog) (finish func() error) {
	name := soloShard(b.name)
	var fence uint64
	must.NoError(c.t, b.repeat(c.ctx, func(d *directory) (err error) {
		if _, fence, err = b.locate(c.ctx, name); err != nil {
			return err
		}
		changes := map[string]string{partKey(id): name}
		if op == opRemove {
			changes[removalKey(id)] = "1"
		}
		return b.changeDirectory(c.ctx, d, nil, changes)
	}))
	return func() error {
		_, err := b.ask(c.ctx, b.name, &call{Op: op, Shard: name, Fence: fence, Request: Request{Part: id, Config: &shard.Config{}}})
		return err
	}
}

func TestInterruptedCreationAndRemovalAreSafe(t *testing.T) {
	c := startCluster(t, "a", "b")
	a := c.brokers["a"]
	wantShards := func(want ...string) {
		t.Helper()
		if got := c.shardsWith(orders); !slices.Equal(got, want) {
			t.Fatalf("the part is in the shards %q, want %q", got, want)
		}
	}

	stalledCreation := c.interrupt(a, opCreate, orders)
	_, err := a.State(c.ctx, orders)
	wantError(t, err, ErrNoPart)
	must.NoError(t, c.brokers["b"].Remove(c.ctx, orders))
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	wantError(t, stalledCreation(), ErrConflict)
	wantShards("local@b")

	must.NoError(t, a.Remove(c.ctx, orders))
	c.interrupt(a, opCreate, orders)
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	wantShards("local@a")

	must.NoError(t, a.Do(c.ctx, Request{Part: orders, IfNext: 1, Append: entries(1)}))
	stalledRemoval := c.interrupt(a, opRemove, orders)
	if state := c.create(orders, Placement{Copies: 1, Broker: "a"}); state.Extent.Entries != 0 {
		t.Fatal("a creation has revived a part that was being removed")
	}
	wantError(t, stalledRemoval(), ErrConflict)
	wantShards("local@a")
}

func TestShardMovesToFourthBroker(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	state := c.create(orders, Placement{Copies: 3})
	c.awaitMembers(state.Shard, "a", "b", "c")
	evacuated := c.brokers[state.Leader]
	producer := c.startProducer(c.others(evacuated.name)[0], orders)
	c.setRegion("a", "b", "c", "d")
	c.start("d")
	c.awaitMembers(controlShard, "a", "b", "c", "d")

	remaining := slices.DeleteFunc([]string{"d", "a", "b", "c"}, func(name string) bool { return name == evacuated.name })
	must.NoError(t, evacuated.SetBrokers(c.ctx, state.Shard, remaining))
	c.awaitMembers(state.Shard, remaining...)
	c.awaitCopies(c.others(evacuated.name), orders, producer.stop())
	must.WaitFor(t, testTimeout, "the removal of the old copy", func() bool { return evacuated.status(state.Shard).Shard == "" })
	if names := must.Get(evacuated.disk.List("."))(t); slices.Contains(names, state.Shard) {
		t.Errorf("the evacuated broker still has %q", names)
	}
	_, err := evacuated.Open(orders)
	wantError(t, err, part.ErrNoCopy)

	c.setRegion(remaining...)
	c.awaitMembers(controlShard, remaining...)
	c.kill(evacuated.name)
	c.create(partID("LATER"), Placement{Copies: 3})
}

func TestSurvivorOfTwoWipedBrokersKeepsItsLogs(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	single := partID("SINGLE")
	c.create(single, Placement{Copies: 1, Broker: "c"})
	name := c.create(orders, Placement{Copies: 3}).Shard
	c.publish(c.brokers["a"], orders, numbered(1, 10)...)
	c.awaitCopies(c.running(), orders, numbered(1, 10))
	c.wipe("a")
	c.wipe("b")
	c.kill("c")
	c.start("a", "b", "c")

	if state := c.create(single, Placement{Copies: 1, Broker: "a"}); state.Shard != "local@c" {
		t.Errorf("%s was created again in %s", single, state.Shard)
	}
	if state := c.create(orders, Placement{Copies: 3}); state.Shard != name || !state.Unclean {
		t.Fatalf("got the state %+v, want an unclean part in %s", state, name)
	}
	must.NoError(t, c.brokers["a"].Do(c.ctx, Request{Part: orders, Epoch: 11}))
	c.publish(c.brokers["a"], orders, numbered(11, 20)...)
	c.awaitCopies(c.running(), orders, numbered(1, 20))
}

// The only copy of the control shard that survives has missed a new shard, and a part's removal and creation.
func TestOldDirectoryIsRebuiltFromTheShards(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	moved := partID("MOVED")
	c.create(moved, Placement{Copies: 1, Broker: "a"})
	must.WaitFor(t, testTimeout, "the record at c", func() bool { return c.brokers["c"].directory.Load().shardOf(moved) != "" })
	oldDisk := c.brokers["c"].disk.Clone()
	must.NoError(t, c.brokers["a"].Remove(c.ctx, moved))
	c.create(moved, Placement{Copies: 1, Broker: "b"})
	name := c.create(orders, Placement{Copies: 2}).Shard
	c.awaitMembers(name, "a", "b")
	c.publish(c.brokers["a"], orders, numbered(1, 5)...)
	for _, b := range c.running() {
		c.kill(b.name)
	}
	c.brokers["c"].disk = oldDisk
	for _, name := range []string{"a", "b"} {
		must.NoError(t, shard.Delete(c.brokers[name].disk, controlShard))
	}

	c.start("a", "b", "c")
	for id, want := range map[geo.CommitLog]string{moved: "local@b", orders: name} {
		must.NoError(t, c.brokers["c"].Create(c.ctx, id, Placement{Copies: copiesOf(want)}, shard.Config{}))
		if got := c.shardsWith(id); !slices.Equal(got, []string{want}) {
			t.Errorf("%s is in the shards %q, want %s", id, got, want)
		}
	}
	if got := c.brokers["c"].Placements()[name]; !slices.Equal(slices.Sorted(slices.Values(got)), []string{"a", "b"}) {
		t.Errorf("the shard is placed on %q, where it has no members", got)
	}
	c.awaitCopies(c.others("c"), orders, numbered(1, 5))
}

func TestLeadersAreSpreadOverTheBrokers(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	var ids []geo.CommitLog
	for i := range 6 {
		ids = append(ids, partID(fmt.Sprint("LOG", i)))
		c.create(ids[i], Placement{Copies: 3})
	}
	isSpread := func() error {
		for _, b := range c.running() {
			if _, err := b.Rebalance(c.ctx, anyBroker); err != nil {
				return err
			}
		}
		leaders := map[string]string{}
		for _, id := range ids {
			state := c.state(id)
			leaders[state.Shard] = state.Leader
		}
		if !slices.Equal(slices.Sorted(maps.Values(leaders)), c.region) {
			return fmt.Errorf("the shards have the leaders %v", leaders)
		}
		return nil
	}
	must.Eventually(t, testTimeout, isSpread)
	c.shutDown("b")
	c.start("b")
	must.Eventually(t, testTimeout, isSpread)
}

func anyBroker(string) bool { return true }

func TestQueuesThatAreCreatedTogetherAreSpreadEvenly(t *testing.T) {
	c := startCluster(t, "a", "b", "c", "d")
	queues := geo.Spread{Queues: 4}.CommitLogs("ORDERS", "east")
	var calls sync.WaitGroup
	for _, id := range queues {
		calls.Go(func() {
			if err := c.brokers["a"].Create(c.ctx, id, Placement{Copies: 2}, shard.Config{}); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	copies := map[string]int{}
	for _, id := range queues {
		for _, broker := range c.brokers["a"].Placements()[c.state(id).Shard] {
			copies[broker]++
		}
	}
	if want := map[string]int{"a": 2, "b": 2, "c": 2, "d": 2}; !maps.Equal(copies, want) {
		t.Errorf("the brokers have %v copies", copies)
	}
}
