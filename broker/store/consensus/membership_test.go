package consensus

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestMembersChangeOneAtATime(t *testing.T) {
	cl := newCluster(t, seedOf(t), "abcdef", "abc")
	cl.start()
	a := cl.brokers[0]
	a.publish(3)
	last := a.storage.last().Index
	cl.place("def")
	cl.drop = func(p packet) bool { return p.is(raftpb.MsgAppResp) }
	cl.tick(longTicks)
	if proposed := a.storage.last().Index - last; proposed != 1 {
		t.Fatalf("the leader has proposed %d entries while its first change was in flight", proposed)
	}
	cl.heal()
	cl.await("the move", func() bool {
		if voters := cl.named("d").storage.metadata().GetConfState().GetVoters(); len(voters) > 0 && len(voters) < 3 {
			t.Fatalf("only %d voters are left", len(voters))
		}
		return a.absent && cl.brokers[1].absent && cl.brokers[2].absent
	})
	cl.expect(1, 3)
	if files := a.disk.Files(); files != nil {
		t.Errorf("the removed member has left %v", files)
	}
}

func TestLearnerIsPromotedOnlyOnceItHasCaughtUp(t *testing.T) {
	cl, a, _, c, d := startCluster(t)
	a.publish(3)
	cl.drop = func(p packet) bool { return p.kind == kindCopyResponse }
	cl.place("abd")
	cl.tick(longTicks)
	if learner := a.member(d.Identity().ID); learner == nil || !learner.Learner || c.absent || !c.isVoter() {
		t.Fatalf("the members are %v", a.Members())
	}
}

func proposeChange(b *broker, t raftpb.ConfChangeType, id uint64) {
	change := &raftpb.ConfChange{Type: t.Enum(), NodeId: new(id), Context: []byte("d")}
	must.NoError(b.cluster.t, b.node.ProposeConfChange(change))
	b.cluster.tick(1)
}

func TestInvalidChangeOfMembersIsIgnored(t *testing.T) {
	cl := newCluster(t, seedOf(t), "a", "a")
	cl.start()
	a := cl.brokers[0]
	members := a.Members()
	id := a.Identity().ID
	proposeChange(a, raftpb.ConfChangeRemoveNode, id)
	proposeChange(a, raftpb.ConfChangeAddLearnerNode, id)
	proposeChange(a, raftpb.ConfChangeAddLearnerNode, 0)
	proposeChange(a, raftpb.ConfChangeAddNode, id+1)
	proposeChange(a, raftpb.ConfChangeType(99), id)
	valid := must.Get(proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(id + 1)}))(t)
	a.applyChange(append(valid, 0xFF))
	if !slices.Equal(a.Members(), members) {
		t.Fatalf("the members are %v, want %v", a.Members(), members)
	}
	a.restart()
	cl.awaitLeader(a).publish(1)
}

func TestLeaderThatIsRemovedStepsDown(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	proposeChange(a, raftpb.ConfChangeRemoveNode, a.Identity().ID)
	if a.isLeader() {
		t.Fatal("a removed member leads")
	}
	cl.awaitLeader(b, c).publish(1)
}

// a and b have committed an entry. c does not have it, so c must not be elected with the vote of b's successor.
func expectNoVoteAfter(t *testing.T, loseState func(b *broker)) {
	cl, a, b, c, _ := startCluster(t)
	cl.isolate(c)
	a.publish(1)
	a.kill()
	id := b.Identity().ID
	loseState(b)
	cl.heal()
	cl.tick(longTicks)
	if b.isLeader() || c.isLeader() || b.Identity().ID == id {
		t.Fatal("a member has voted with lost state")
	}
	a.open()
	cl.expect(1, 1)
	if a.isUnclean() {
		t.Error("the shard was founded again, although a quorum exists")
	}
}

func TestWipedMemberDoesNotVote(t *testing.T) {
	expectNoVoteAfter(t, (*broker).wipe)
}

func TestMemberWithDamagedWALDoesNotVote(t *testing.T) {
	expectNoVoteAfter(t, func(b *broker) {
		b.corrupt("/wal/", bodyOf(1))
		b.restart()
		if b.filesWith("/wal.aside-", "") == nil {
			t.Error("the WAL was deleted, although its other records may be the only copies")
		}
	})
}

func TestCopiedMemberDoesNotVote(t *testing.T) {
	expectNoVoteAfter(t, func(b *broker) {
		b.kill()
		cfg := b.config()
		cfg.Copied = true
		b.openWith(cfg)
	})
}

func TestMemberWithoutManifestKeepsItsFilesAndDoesNotVote(t *testing.T) {
	expectNoVoteAfter(t, func(b *broker) {
		b.corrupt("/manifest", "Version")
		b.restart()
		if b.filesWith(".aside-", bodyOf(1)) == nil {
			t.Error("the entry was deleted")
		}
	})
}

func TestTornWritesOnAllBrokersCostNoID(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	members := a.Members()
	for _, broker := range []*broker{a, b, c} {
		broker.mayFail = true
		broker.disk.CrashAfter(1)
	}
	a.submit(appendNext)
	cl.settle()
	for _, broker := range []*broker{a, b, c} {
		broker.open()
	}
	cl.converge()
	if !slices.Equal(a.Members(), members) || a.isUnclean() {
		t.Fatalf("the members are %v, want %v", a.Members(), members)
	}
}

func TestHeartbeatRevealsARevertedVolume(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	id := c.Identity().ID
	old := c.disk.Clone()
	a.publish(3)
	c.disk = old
	c.restart()
	cl.expect(1, 3)
	if c.Identity().ID == id {
		t.Fatal("the member has kept its ID")
	}
}

func TestHeartbeatDoesNotCommitTheReplacedEntriesOfARevertedVolume(t *testing.T) {
	for _, missed := range []int{0, beyondTail} { // in the second case, the leader no longer has the entry at that index
		cl, a, b, c, _ := startCluster(t)
		leader, _ := depose(cl, a, b, c)
		old := a.disk.Clone()
		cl.heal()
		leader.publish(1)
		cl.expect(1, 1)
		a.kill()
		leader.publish(missed)
		cl.tick(compactTicks)
		a.disk = old // its log is as long as the one that it has acknowledged
		a.open()
		cl.tick(1)
		cl.expect(1, geo.Offset(1+missed))
	}
}

func TestCloneOfAnotherBrokersVolumeGetsItsOwnID(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(1)
	must.NoError(t, b.Checkpoint())
	c.disk = b.disk.Clone()
	c.restart()
	cl.expect(1, 1)
}

func TestMemberThatAStaleLeaderRemovesKeepsItsFiles(t *testing.T) {
	cl, a, b, c, d := startCluster(t)
	a.publish(1)
	paused := a.Member
	a.Member = nil
	cl.awaitLeader(b, c)
	cl.place("bcd")
	cl.converge()

	// Both a and d have an outdated placement, and d receives messages only from a.
	outdated := Placement{Brokers: []string{"a", "b", "c"}, Region: cl.placement.Region}
	d.Place(outdated)
	cl.isolate(d)
	cl.tick(leaderlessTicks + probeTicks)
	a.Member = paused
	cl.deliver(filter(cl.dropped, func(p packet) bool { return p.kind == kindProbe && p.sender == d && p.receiver == a })...)
	a.run()
	removals := cl.take(func(p packet) bool { return p.kind == kindRemoved })
	if len(removals) == 0 {
		t.Fatal("the stale leader has not removed the member")
	}
	cl.deliver(removals...)
	d.run()
	if d.failure != nil {
		t.Fatalf("the member has ended: %v", d.failure)
	}
	d.expect(1, 1)
}

func TestMemberThatIsPlacedAgainIgnoresItsRemoval(t *testing.T) {
	cl, _, _, c, _ := startCluster(t)
	cl.drop = func(p packet) bool { return p.kind == kindRemoved }
	cl.place("ab")
	cl.await("the removal", func() bool { return len(cl.dropped) > 0 })
	cl.place("abc")
	cl.heal()
	cl.deliver(cl.dropped...)
	cl.converge()
	if errors.Is(c.failure, ErrRemoved) {
		t.Fatal("the member has deleted its files")
	}
}

func TestVoterStaysWhileTheLeaderIsDamaged(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.publish(10)
	for _, broker := range []*broker{a, b} {
		cl.converge()
		must.NoError(t, broker.Checkpoint())
		broker.corrupt("/parts/1/", bodyOf(5))
	}
	cl.drop = func(p packet) bool { return p.kind == kindRepairResponse }
	cl.place("abd")
	cl.tick(longTicks)
	if c.absent {
		t.Fatal("the only intact copy was removed")
	}
	cl.heal()
	cl.await("the repairs", func() bool { return c.absent && !b.isDamaged() && !cl.brokers[3].isDamaged() })
	cl.expect(1, 10)
}

func TestEarlierMembersAreForgotten(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	for range 3 {
		c.wipe()
		cl.converge()
	}
	cl.tick(longTicks)
	if known := len(a.peers) + len(a.snapshots); known != 2 {
		t.Fatalf("the leader remembers %d IDs", known)
	}
}
