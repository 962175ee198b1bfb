package engine

import (
	"sync"
	"testing"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestFollowerReadHasEveryEarlierCommit(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	led := c.create(orders, Placement{Copies: 3})
	leader := c.brokers[led.Leader]
	var writers sync.WaitGroup
	for _, follower := range c.others(led.Leader) {
		id := partID("OF" + follower.name)
		c.create(id, Placement{Copies: 3, Brokers: leader.Placements()[led.Shard]})
		writers.Go(func() { // the rounds of one overlap the commits of the other
			for offset := geo.Offset(1); offset <= 200 && !t.Failed(); offset++ {
				if err := leader.Do(c.ctx, Request{Part: id, IfNext: offset, Append: entries(offset)}); err != nil {
					t.Error(err)
				}
				var readers sync.WaitGroup
				for _, b := range c.running() {
					readers.Go(func() {
						state, err := b.State(c.ctx, id)
						if err != nil || state.Extent.Last != offset || state.Leader == "" || len(state.Followers) == 0 {
							t.Errorf("after offset %d, %s reads %+v, %v", offset, b.name, state, err)
						}
					})
				}
				readers.Wait()
			}
		})
	}
	writers.Wait()
}

func TestConcurrentFollowerReadsShareTheirMessages(t *testing.T) {
	const reads = 2000
	c := startCluster(t, "a", "b", "c")
	led := c.create(orders, Placement{Copies: 3})
	follower := c.others(led.Leader)[0]
	c.publish(follower, orders, numbered(1, 1)...)
	c.awaitCopies(c.running(), orders, numbered(1, 1))
	sent := func() int64 {
		follower.transport.mu.Lock()
		defer follower.transport.mu.Unlock()
		var all int64
		for _, p := range follower.transport.peers {
			bytes, _ := p.progress()
			all += bytes
		}
		return all
	}

	before := sent()
	var readers sync.WaitGroup
	for range reads {
		readers.Go(func() {
			if state, err := follower.State(c.ctx, orders); err != nil || state.Extent.Last != 1 {
				t.Errorf("got %+v, %v", state.Extent, err)
			}
		})
	}
	readers.Wait()
	if messages := (sent() - before) / fragmentOverhead; messages >= reads {
		t.Errorf("%d reads have cost about %d messages", reads, messages)
	}
}

func TestListOfPartsFollowsChanges(t *testing.T) {
	c := startCluster(t, "a")
	b := c.brokers["a"]
	c.create(orders, Placement{Copies: 1})
	for _, value := range []string{"1", "2"} {
		must.NoError(t, b.Do(c.ctx, Request{Part: orders, Metadata: map[string]string{"key": value}}))
		var values []string
		for info := range b.Led() {
			values = append(values, info.Metadata["key"])
		}
		if len(values) != 1 || values[0] != value {
			t.Errorf("got %q, want %q", values, value)
		}
	}
	must.NoError(t, b.Remove(c.ctx, orders))
	if left := b.Parts(); len(left) > 0 {
		t.Errorf("%v is still listed", left)
	}
}
