package engine

import (
	"testing"

	"geomq/internal/testkit/must"
)

func TestShardsFollowEvacuatedLostAndAddedBrokers(t *testing.T) {
	c := startCluster(t, "a", "b", "c", "d")
	a := c.brokers["a"]
	everywhere := c.create(partID("WIDE"), Placement{Copies: 4}).Shard
	name := c.create(orders, Placement{Copies: 3, Brokers: []string{"a", "b", "c"}}).Shard
	c.publish(a, orders, numbered(1, 5)...)
	awaitLeft := func(broker string) {
		t.Helper()
		must.WaitFor(t, testTimeout, "the departure of "+broker, func() bool { return len(a.Leaving(c.ctx, broker)) == 0 })
	}

	must.NoError(t, a.Evacuate(c.ctx, "c"))
	awaitLeft("c")
	if members := c.brokers[c.state(orders).Leader].status(name).Members; len(members) != 3 || members[2].Broker != "d" {
		t.Fatalf("the evacuation has ended with the members %+v", members)
	}
	c.awaitMembers(name, "a", "b", "d")
	c.awaitMembers(everywhere, "a", "b", "c", "d")

	c.kill("d")
	c.setRegion("a", "b", "c")
	awaitLeft("d")
	c.awaitMembers(everywhere, "a", "b", "c")
	c.awaitCopies(c.running(), orders, numbered(1, 5))

	c.setRegion("a", "b", "c", "e")
	c.start("e")
	c.awaitMembers(everywhere, "a", "b", "c", "e")
	c.awaitMembers(name, "a", "b", "c")
}
