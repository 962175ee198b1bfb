package consensus

import (
	"slices"
	"testing"

	"geomq/broker/store/shard"
	"geomq/internal/testkit/must"
)

func TestWipedBrokersFoundNoSecondShardWhileABrokerIsSilent(t *testing.T) {
	cl, a, b, c, d := startCluster(t)
	cl.place("abd")
	cl.converge()
	cl.await("the removal", func() bool { return c.absent })
	a.publish(3)
	cl.converge()

	// Only d has the entries, and the outdated placement does not even name it.
	d.kill()
	a.wipe()
	b.wipe()
	cl.place("abc")
	cl.tick(10 * longTicks)
	for _, broker := range []*broker{a, b, c} {
		if identity := broker.Identity(); identity.Promise != (shard.Generation{}) {
			t.Fatalf("broker %s has begun a founding: %+v", broker.name, identity)
		}
	}
	d.open()
	cl.expect(1, 3)
	if !a.isUnclean() {
		t.Error("the part is clean")
	}
}

func TestBrokerThatLeavesTheRegionIsNotAwaited(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(3)
	a.kill()
	b.kill()
	cl.tick(longTicks)
	cl.placement.Region = []string{"c", "d"}
	cl.place("cd")
	cl.expect(1, 3)
	if !c.isUnclean() {
		t.Error("the part is clean")
	}
}

func TestBrokerOutsideTheRegionCannotStopTheShard(t *testing.T) {
	cl, a, _, _, d := startCluster(t)
	d.open()
	must.NoError(t, d.promise(shard.Generation{Number: 9, Founder: d.Identity().ID}))
	cl.placement.Region = []string{"a", "b", "c"}
	cl.place("abc")
	cl.tick(longTicks)
	if !a.leads() || a.isUnclean() {
		t.Fatal("the shard was founded again")
	}
}

func TestShardIsNotFoundedWhileAnElectionCanSucceed(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	generation := a.Identity().Generation
	c.wipe()
	cl.drop = func(p packet) bool { return p.kind == kindRaft }
	cl.tick(longTicks)
	cl.heal()
	cl.converge()
	if a.Identity().Generation != generation {
		t.Fatal("the shard was founded again")
	}
}

func TestLongestLogFoundsWithAllItsEntries(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(2)
	cl.isolate(b)
	a.publish(1) // c does not learn that it is committed
	a.wipe()
	b.kill()
	cfg := b.config()
	cfg.Copied = true
	b.openWith(cfg)
	c.restart()
	cl.heal()
	cl.expect(1, 3)
	if b.filesWith(".aside-", bodyOf(2)) == nil {
		t.Error("the shorter copy was deleted")
	}
}

// interruptFounding wipes a and b, and returns once c has had the others promise to follow it.
func interruptFounding(cl *cluster, a, b, c *broker) {
	a.wipe()
	b.wipe()
	cl.drop = func(p packet) bool { return p.kind == kindReport && p.report.Promise.Founder == c.Identity().ID }
	cl.await("the promises", func() bool { return a.frozen() && b.frozen() })
}

func TestPromiseSurvivesAPowerCut(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(1)
	interruptFounding(cl, a, b, c)
	for _, broker := range []*broker{a, b, c} {
		broker.restart()
		if !broker.frozen() {
			t.Fatalf("broker %s has forgotten its promise", broker.name)
		}
	}
	cl.heal()
	cl.expect(1, 1)
}

func TestFoundingOutlivesAWipedProposer(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	interruptFounding(cl, a, b, c)
	c.wipe()
	cl.heal()
	cl.converge()
}

func TestFoundingOutlivesAWipedFounder(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(3)
	interruptFounding(cl, a, b, c)
	cl.drop = func(p packet) bool { return p.receiver == a && p.kind == kindCopyResponse }
	cl.awaitLeader(c)
	c.wipe()
	cl.heal()
	cl.expect(1, 3)
}

// A founding may rest on old reports, and begin although the shard works.
func TestMemberThatHasPromisedAcknowledgesNothing(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	cl.drop = func(p packet) bool { return p.kind == kindProbe || p.kind == kindReport }
	for _, broker := range []*broker{b, c} {
		must.NoError(t, broker.promise(shard.Generation{Number: 2, Founder: b.Identity().ID}))
	}
	outcome := a.submit(appendNext)
	cl.tick(longTicks)
	expectOutcome(t, outcome, shard.ErrUnknown)
	cl.heal()
	cl.converge()
}

func TestFounderKeepsWhatItHasCopied(t *testing.T) {
	cl, a, b, c, d := startCluster(t)
	a.publish(20)
	cl.drop = func(p packet) bool {
		return p.kind == kindCopyResponse && p.response.Covered.Last == 20 && p.response.Request.IDs
	}
	cl.place("dabc")
	cl.await("the copy", func() bool { return len(cl.dropped) > 0 })
	for _, broker := range []*broker{a, b, c} {
		broker.wipe()
	}
	cl.heal()
	cl.expect(1, 20)
	if !d.isUnclean() {
		t.Error("the part is clean")
	}
}

func TestCrashOfACopiedMemberKeepsItsEntries(t *testing.T) {
	_, a, _, _, _ := startCluster(t)
	a.publish(3)
	last := a.storage.last()
	id := a.Identity().ID
	original := a.disk
	for n, crashed := 1, true; crashed; n++ {
		a.disk = original.Clone()
		a.disk.CrashAfter(n)
		cfg := a.config()
		cfg.Copied = true
		_, err := Open(cfg)
		crashed = err != nil
		a.disk.PowerCut()
		cfg.Copied = crashed
		a.openWith(cfg)
		if a.storage.last() != last || a.Identity().ID == id {
			t.Fatalf("after a crash at operation %d, the log of %x ends at %v, want a new ID and %v", n, a.Identity().ID, a.storage.last(), last)
		}
	}
}

func TestMessagesOfAnEarlierGenerationAreDropped(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	cl.sent = nil
	a.publish(3)
	old := cl.sent
	a.wipe()
	b.wipe()
	cl.converge()
	generation := c.Identity().Generation
	cl.deliver(slices.DeleteFunc(old, func(p packet) bool { return p.receiver != c })...)
	cl.expect(1, 3)
	if c.Identity().Generation != generation || c.failure != nil {
		t.Fatalf("the founder is in %+v: %v", c.Identity(), c.failure)
	}
}
