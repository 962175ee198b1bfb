package consensus

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
	"geomq/internal/testkit/must"
)

func TestFollowerAcknowledgesOnlyAfterItsSync(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	c.kill()
	b.failNextSync()
	outcome := a.submit(appendNext)
	cl.settle()
	if b.failure == nil {
		t.Fatal("the follower has not synced")
	}
	expectOutcome(t, outcome, errPending)
}

func TestVoteLeavesOnlyAfterItsSync(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.kill()
	b.failNextSync()
	c.failNextSync()
	cl.sent = nil
	cl.await("a candidate's sync", func() bool { return b.failure != nil || c.failure != nil })
	if slices.ContainsFunc(cl.sent, func(p packet) bool { return p.is(raftpb.MsgVote) }) {
		t.Fatal("a candidate has asked for votes before it has synced its own")
	}

	for _, broker := range []*broker{b, c} {
		broker.disk.FailSync(0)
		broker.restart()
	}
	c.failure = nil
	c.failNextSync()
	cl.drop = func(p packet) bool { return p.sender == c && p.is(raftpb.MsgPreVote) }
	cl.await("the voter's sync", func() bool { return c.failure != nil })
	if slices.ContainsFunc(cl.sent, func(p packet) bool { return p.is(raftpb.MsgVoteResp) }) {
		t.Fatal("a vote has left before its sync")
	}
}

func TestVoteSurvivesAPowerCut(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.kill()
	cl.drop = func(p packet) bool { return p.is(raftpb.MsgVoteResp) || (p.sender == c && p.is(raftpb.MsgPreVote)) }
	cl.await("a vote", func() bool { return c.node.BasicStatus().GetVote() == b.Identity().ID })
	term := c.term()
	for range 2 {
		c.restart()
		if vote := c.node.BasicStatus().GetVote(); vote != b.Identity().ID || c.term() != term {
			t.Fatalf("the member has the vote %x in term %d, want %x in %d", vote, c.term(), b.Identity().ID, term)
		}
	}
}

func TestLeaderSendsAppendsBeforeItsSync(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	a.failNextSync()
	a.submit(appendNext)
	cl.awaitLeader(b, c)
	a.restart()
	cl.expect(1, 1)
}

func TestLoneVoterRepliesOnlyAfterItsSync(t *testing.T) {
	cl := newCluster(t, seedOf(t), "a", "a")
	cl.start()
	a := cl.brokers[0]
	member := a.Member
	a.failNextSync()
	outcome := a.submit(appendNext)
	cl.settle()
	_ = member.Close() // it repeats the failure
	expectOutcome(t, outcome, shard.ErrUnknown)
}

func TestFollowerStoresACommittedEntryBeforeItAppliesIt(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	cl.isolate(c)
	a.publish(1)
	member := c.Member
	applied := c.Applied()
	c.failNextSync()
	cl.heal()
	cl.await("the entry", func() bool { return c.failure != nil })
	if member.Applied() != applied {
		t.Fatal("an entry was applied before it was in the WAL")
	}
}

// crashAtEveryOperation lets c miss something, and cuts its power at each file operation of its catching up. It must then start
// under its ID, and catch up.
func crashAtEveryOperation(t *testing.T, miss func(cl *cluster, a, b, c *broker)) {
	cl, a, b, c, _ := startCluster(t)
	miss(cl, a, b, c)
	id := c.Identity().ID
	want, _ := cl.awaitLeader(a, b).contents()
	for _, broker := range []*broker{a, b, c} {
		broker.kill()
	}
	a.disk, b.disk, c.disk = a.disk.Clone(), b.disk.Clone(), c.disk.Clone()
	before := []broker{*a, *b, *c}
	cl.heal()
	for n, crashed := 1, true; crashed; n++ {
		cl.inTransit = nil
		for i, broker := range []*broker{a, b, c} {
			*broker = before[i]
			broker.disk = broker.disk.Clone()
			broker.open()
		}
		c.mayFail = true
		c.disk.CrashAfter(n)
		cl.await("a crash, or the end", func() bool { return c.failure != nil || (a.Applied() == c.Applied() && (a.leads() || b.leads())) })
		crashed = c.failure != nil
		c.restart()
		cl.expect(want[0].First, want[0].Last)
		if c.Identity().ID != id {
			t.Fatalf("after a crash at operation %d, the member has lost its ID", n)
		}
	}
}

func TestCrashBetweenEntriesAndTheirCommitIndex(t *testing.T) {
	crashAtEveryOperation(t, func(cl *cluster, a, _, c *broker) {
		cl.isolate(c)
		a.publish(8)
	})
}

func TestCrashBetweenSnapshotAndHardState(t *testing.T) {
	crashAtEveryOperation(t, func(cl *cluster, a, _, c *broker) {
		cl.isolate(c)
		a.publish(3)
		cl.tick(1)
		for _, broker := range cl.brokers[:2] { // after their start, they have no older entries
			must.NoError(t, broker.Checkpoint())
		}
	})
}

func TestCheckpointAheadOfTheSyncedCommitIndex(t *testing.T) {
	cl, a, b, _, _ := startCluster(t)
	a.publish(1)
	cl.tick(1) // the commit index arrives without entries, so Raft asks for no sync
	must.NoError(t, b.Checkpoint())
	b.restart()
	b.expect(1, 1)
	cl.expect(1, 1)
}

func TestAppliedChangeOfMembersSurvivesAPowerCut(t *testing.T) {
	cl, _, b, _, _ := startCluster(t)
	cl.place("ab")
	cl.converge()
	cl.isolate(b)
	b.restart()
	b.run()
	if len(b.Members()) != 2 {
		t.Fatalf("the members are %v again", b.Members())
	}
}

// A torn write can keep entries without the commit index that came with them. If the member then campaigned with the voters from
// before both changes, its quorum might not overlap that of the current ones.
func TestChangeOfMembersCommitsThePreviousOne(t *testing.T) {
	cl, a, b, _, _ := startCluster(t)
	cl.isolate(b)
	cl.place("abcd")
	cl.await("the promotion", func() bool { return len(a.storage.metadata().GetConfState().GetVoters()) == 4 })
	changes := a.storage.after(b.storage.last().Index)
	must.NoError(t, b.WAL().Save(nil, changes))
	must.NoError(t, b.WAL().Sync())
	b.restart()
	b.run()
	if want := (wal.Position{Index: changes[0].GetIndex(), Term: a.term()}); len(changes) != 2 || b.Applied() != want {
		t.Fatalf("with %d changes in its log, the member has applied %v, want %v", len(changes), b.Applied(), want)
	}
}

// depose leaves a with two entries that are never committed, and returns its successor.
func depose(cl *cluster, a, b, c *broker) (leader *broker, outcome *error) {
	cl.isolate(a)
	outcome = a.submit(appendDoomed)
	a.run()
	a.submit(appendDoomed)
	return cl.awaitLeader(b, c), outcome
}

func TestReplacedEntriesAreNeverApplied(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	leader, outcome := depose(cl, a, b, c)
	a.expect()
	cl.heal()
	cl.expect()
	expectOutcome(t, outcome, shard.ErrUnknown)
	a.restart() // its WAL still has the records of both
	if a.storage.last() != leader.storage.last() {
		t.Fatalf("the log ends at %v, want %v", a.storage.last(), leader.storage.last())
	}
	leader.publish(3)
	cl.expect(1, 3)
	if files := a.filesWith("/parts/", "doomed"); files != nil {
		t.Fatalf("an entry that was not committed is in %v", files)
	}
}

func TestEntriesThatASnapshotHasReplacedAreNotReplayed(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	depose(cl, a, b, c)
	cl.tick(1)
	for _, broker := range []*broker{b, c} {
		must.NoError(t, broker.Checkpoint())
	}
	snapshot := b.Applied()
	b.kill()
	c.restart() // it can send only a snapshot, which ends before a's log
	cl.drop = func(p packet) bool { return p.is(raftpb.MsgApp) && a.Applied() == snapshot }
	cl.await("the snapshot", func() bool { return a.Applied() == snapshot })
	a.restart()
	if a.storage.last() != snapshot {
		t.Fatalf("the log ends at %v, want %v", a.storage.last(), snapshot)
	}
	cl.heal()
	b.open()
	cl.expect()
}
