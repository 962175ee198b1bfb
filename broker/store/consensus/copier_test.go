package consensus

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func isSnapshot(p packet) bool { return p.is(raftpb.MsgSnap) }

func TestFirstSnapshotListsItsRecipient(t *testing.T) {
	cl, a, _, _, d := startCluster(t)
	a.publish(3)
	cl.sent = nil
	cl.place("abcd")
	cl.expect(1, 3)
	snapshots := filter(cl.sent, isSnapshot)
	if len(snapshots) != 1 || !slices.Contains(snapshots[0].raft.GetSnapshot().GetMetadata().GetConfState().GetLearners(), d.Identity().ID) {
		t.Fatalf("the leader has sent the snapshots %v", snapshots)
	}
}

func TestLostSnapshotIsSentAgain(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	cl.isolate(c)
	a.outrun()
	cl.dropped = nil
	cl.drop = isSnapshot
	cl.await("a snapshot", func() bool { return len(cl.dropped) > 0 })
	cl.heal()
	cl.expect(1, beyondTail)
}

func TestSnapshotHasTheMessageIDs(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	cl.isolate(c)
	a.outrun()
	a.commit(deleteAt(7))
	cl.heal()
	cl.converge()
	cl.elect(c)
	c.commit(func(w *shard.Writer) {
		if offset, _ := w.Tail(orders).FindID([]byte(bodyOf(7)), cl.now.UnixNano()); offset != 7 {
			t.Errorf("the ID is at offset %d", offset)
		}
	})
}

func TestFollowerAtTheLastTrimmedEntryNeedsNoSnapshot(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	cl.isolate(c)
	a.publish(10) // the Writer reuses the memory of these batches
	cl.tick(compactTicks)
	if first, _ := a.storage.FirstIndex(); first != c.Applied().Index+1 {
		t.Fatalf("the leader's entries begin at %d, and the follower's end at %d", first, c.Applied().Index)
	}
	cl.sent = nil
	cl.heal()
	cl.expect(1, 10)
	if slices.ContainsFunc(cl.sent, isSnapshot) {
		t.Fatal("the leader has sent a snapshot")
	}
}

func (b *broker) walBytes() (size int) {
	for _, name := range b.filesWith("/wal/", "") {
		size += len(must.Get(vfs.ReadFile(b.disk, name))(b.cluster.t))
	}
	return size
}

func (b *broker) tailBytes() (size int) {
	first, _ := b.storage.FirstIndex()
	for _, e := range b.storage.after(first - 1) {
		size += len(e.GetData()) + entryOverhead
	}
	return size
}

func TestSlowFollowerPinsNeitherWALNorMemory(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	c.stalled = true
	for range 100 {
		a.publish(4)
		cl.tick(1)
		for _, broker := range []*broker{a, c} {
			if broker.walBytes() > 6*int(a.cfg.Shard.CheckpointBytes) || broker.tailBytes() > 2*a.cfg.TailBytes {
				t.Fatalf("broker %s has %d bytes in its WAL, and %d in memory", broker.name, broker.walBytes(), broker.tailBytes())
			}
		}
	}
	c.stalled = false
	cl.expect(1, 400)
}

// Each round trip copies at most two chunks, and the leader commits an entry meanwhile. The first rounds outlast the leader's tail.
func TestFollowerCatchesUpUnderSteadyLoad(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	cl.isolate(c)
	a.publish(400)
	cl.heal()
	cl.sent = nil
	for n := 0; c.Applied().Index+3 < a.Applied().Index; n++ {
		if n == 1000 {
			t.Fatalf("after %d snapshots, the follower is at %v, and the leader at %v", len(filter(cl.sent, isSnapshot)), c.Applied(), a.Applied())
		}
		a.submit(appendNext)
		cl.exchange()
		cl.exchange()
		if n%20 == 0 {
			cl.tickClocks()
		}
	}
	if snapshots := len(filter(cl.sent, isSnapshot)); snapshots < 2 {
		t.Errorf("%d snapshots were enough, so the load is too light", snapshots)
	}
}

func TestEntriesInterruptACatchUp(t *testing.T) {
	cl, a, b, c, _ := startCluster(t, func(cfg *Config) {
		if cfg.Broker == "b" {
			cfg.TailBytes = 1 << 30
		}
	})
	cl.isolate(c)
	a.outrun()
	cl.dropped = nil
	cl.drop = func(p packet) bool { return p.kind == kindCopyResponse }
	cl.await("a catch-up", func() bool { return len(cl.dropped) > 0 })
	cl.elect(b) // it still has all entries
	b.commit(func(w *shard.Writer) { w.Tail(orders).Remove() })
	cl.converge()
	cl.heal()
	cl.deliver(cl.dropped...)
	cl.tick(longTicks)
	if parts := c.Parts(); len(parts) > 0 {
		t.Fatalf("the follower has the parts %v", parts)
	}
}

// damage damages the chunk with an offset at some brokers, which do not notice it yet.
func damage(offset geo.Offset, brokers ...*broker) {
	for _, b := range brokers {
		b.cluster.t.Helper()
		must.NoError(b.cluster.t, b.Checkpoint())
		b.corrupt("/parts/1/", bodyOf(offset))
	}
}

func (c *cluster) awaitRepairs() {
	c.t.Helper()
	c.converge()
	c.await("the repairs", func() bool {
		return !slices.ContainsFunc(c.placement.Brokers, func(name string) bool { return c.named(name).isDamaged() })
	})
}

func TestDamagedCopyNeverPassesAsComplete(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	a.publish(20)
	damage(10, a)
	cl.drop = func(p packet) bool { return p.kind == kindRepairResponse }
	c.wipe()
	cl.converge()
	if present, damaged := c.contents(); !damaged.Contains(10) || present.Len()+damaged.Len() != 20 {
		t.Fatalf("the new member has entries at %v, and damage at %v", present, damaged)
	}
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 20)
}

// erase makes a broker remove the bytes of deleted entries. Later damage then hides that they were deleted.
func (b *broker) erase(offset geo.Offset) {
	c := b.cluster
	c.t.Helper()
	c.tick(1) // a follower learns of the commit
	c.now = c.now.Add(10 * time.Minute)
	c.await("the rewrite", func() bool { return b.filesWith("/parts/1/", bodyOf(offset)) == nil })
}

func TestRepairFromALaggingPeerRevivesNothing(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(20)
	cl.converge()
	cl.drop = func(p packet) bool { return p.receiver == c && p.kind == kindRaft }
	a.commit(deleteAt(10))
	a.erase(10)
	damage(11, a)
	cl.drop = func(p packet) bool {
		return (p.receiver == c && p.kind == kindRaft) || (p.sender == b && p.kind == kindRepairResponse)
	}
	if _, damaged := a.contents(); !damaged.Contains(10) {
		t.Fatalf("the damage at %v does not cover the deleted entry", damaged)
	}
	cl.tick(longTicks)
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 9, 11, 20)
}

// missRestore damages c's copy of offset 10, which is a hole, and restores that entry while c is away. It returns the responses to c's
// requests for a repair from before the restoration.
func missRestore(cl *cluster, a, c *broker) []packet {
	a.publish(20)
	a.commit(deleteAt(10))
	c.erase(10)
	damage(11, c)
	c.contents()
	cl.drop = func(p packet) bool { return p.kind == kindRepairResponse }
	cl.await("a repair", func() bool { return len(cl.dropped) > 0 })
	delayed := cl.dropped
	cl.isolate(c)
	a.commit(restoreAt(10))
	a.outrun()
	cl.dropped = nil
	return delayed
}

func TestRepairFromBeforeASnapshotIsIgnored(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	delayed := missRestore(cl, a, c)
	cl.drop = func(p packet) bool { return p.kind == kindRepairResponse }
	cl.converge()
	cl.deliver(delayed...)
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 20+beyondTail)
}

func TestRepairDuringACatchUpIsIgnored(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	delayed := missRestore(cl, a, c)
	isLastStep := func(p packet) bool { return p.kind == kindCopyResponse && p.response.Request.IDs }
	cl.drop = func(p packet) bool { return p.kind == kindRepairResponse || isLastStep(p) }
	cl.await("the last step", func() bool { return slices.ContainsFunc(cl.dropped, isLastStep) })
	cl.deliver(delayed...)
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 20+beyondTail)
}

// The leader needs the follower for a quorum and for its repair, so it must not wait for that repair to serve it.
func TestOnlyIntactCopyCatchesUpFromADamagedLeader(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(30)
	cl.converge()
	cl.isolate(c)
	a.commit(deleteAt(25))
	a.outrun()
	damage(5, a)
	a.contents()
	b.wipe()
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 24, 26, 30+beyondTail)
}

// b has copied the leader's damage. If compaction continued, c's copy would be too old for a repair, and could not catch up either.
func TestCompactionDoesNotOutdateTheOnlyIntactCopy(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	cl.isolate(b)
	a.outrun()
	damage(20, a)
	cl.isolate(c)
	a.commit(func(w *shard.Writer) { w.Tail(orders).Configure(shard.Config{Raw: true, History: 1}) })
	a.outrun()
	cl.tick(longTicks)
	cl.heal()
	cl.awaitRepairs()
	cl.tick(longTicks)
	cl.expect(2*beyondTail, 2*beyondTail)
}

// b does not know that its last entry is committed, and a snapshot of a later term has only damage in its place.
func TestSnapshotDoesNotDiscardTheOnlyIntactCopyInAWAL(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	cl.isolate(c)
	a.outrun()
	a.publish(1)
	cl.isolate(b)
	damage(beyondTail+1, a)
	a.restart()
	cl.awaitLeader(a).outrun()
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 2*beyondTail+1)
}

func TestFollowerCatchesUpWhenAllCopiesAreDamaged(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(20)
	cl.converge()
	damage(10, a, b, c)
	for _, broker := range []*broker{a, b, c} {
		broker.contents()
	}
	cl.isolate(c)
	a.commit(func(w *shard.Writer) { w.Tail(orders).Delete(geo.Ranges{{First: 1, Last: 1}, {First: 20, Last: 20}}) })
	a.outrun()
	cl.heal()
	cl.converge()
	if present, damaged := c.contents(); present.Contains(1) || present.Contains(20) || !damaged.Contains(10) {
		t.Fatalf("the follower has entries at %v, and damage at %v", present, damaged)
	}
}

func TestCatchUpWaitsForDamageThatMayHideADeletion(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	a.publish(20)
	cl.converge()
	cl.isolate(c)
	a.commit(deleteAt(10))
	a.outrun()
	a.erase(10)
	damage(11, a)
	a.contents()
	cl.drop = func(p packet) bool { return p.kind == kindRepairResponse }
	cl.tick(longTicks)
	cl.heal()
	cl.awaitRepairs()
	cl.expect(1, 9, 11, 20+beyondTail)
}
