package consensus

import (
	"slices"
	"testing"
)

// tickWithDelay lets time pass while every message takes some ticks to arrive. It returns the number of ticks with a Writer.
func (c *cluster) tickWithDelay(ticks, delay int) (led int) {
	travelling := make([][]packet, delay)
	for range ticks {
		c.tickClocks()
		c.deliver(travelling[0]...)
		for _, b := range c.brokers {
			b.run()
		}
		travelling = append(travelling[1:], c.take(func(packet) bool { return true }))
		if slices.ContainsFunc(c.brokers, (*broker).leads) {
			led++
		}
	}
	return led
}

func TestElectionTimeoutAdaptsToSlowMembers(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.kill()
	a.open()
	const delay = electionTicks // a round trip takes longer than any election timeout
	cl.tickWithDelay(60*electionTicks, delay)
	if led := cl.tickWithDelay(100, delay); led < 100 {
		t.Fatalf("the shard had a leader for %d of 100 ticks", led)
	}

	cl.tick(3 * relaxTicks)
	for _, member := range []*broker{a, b, c} {
		if member.pacer.doublings > 0 {
			t.Errorf("the election timeout of %s is still longer", member.name)
		}
	}
}

func TestLostQuorumKeepsElectionTimeout(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.kill()
	b.kill()
	cl.tick(longTicks)
	if c.pacer.doublings > 0 {
		t.Error("the election timeout is longer, although no member was slow")
	}
}

func TestLateHeartbeatsLengthenElectionTimeout(t *testing.T) {
	cl, a, _, _, _ := startCluster(t)
	cl.tick(1)
	term := a.term()
	// A starved broker stalls for longer and longer. Each stall would depose a leader whose timeouts had not grown after the previous one.
	for _, ticks := range []int{lateTicks, 2*lateTicks + 1, 3 * electionTicks} {
		for range ticks {
			cl.tickClocks()
			for _, b := range cl.brokers {
				b.run()
			}
		}
		cl.tick(2 * maxPace)
		if !a.leads() || a.term() != term {
			t.Fatalf("a stall of %d ticks has ended term %d", ticks, term)
		}
	}

	cl.tick(3 * relaxTicks)
	for _, member := range cl.brokers[:3] {
		if member.pacer.doublings > 0 {
			t.Errorf("the election timeout of %s is still longer", member.name)
		}
	}
}
