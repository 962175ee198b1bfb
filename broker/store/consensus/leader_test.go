package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/internal/testkit/must"
)

// Another leader's entries are committed at the indexes of the deposed one's, which learns of both at once.
func TestDeposedLeaderDoesNotAcknowledgeItsSuccessorsEntries(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	outcome := a.submit(appendDoomed)
	a.run()
	cl.inTransit = nil
	paused := a.Member
	a.Member = nil
	cl.awaitLeader(b, c).publish(2)
	a.Member = paused
	cl.expect(1, 2)
	expectOutcome(t, outcome, shard.ErrUnknown)
}

func TestReplyWithoutRecordsWaitsForAQuorum(t *testing.T) {
	cl, a, _, _, _ := startCluster(t)
	cl.isolate(a)
	outcome := a.submit(func(*shard.Writer) {})
	cl.settle()
	expectOutcome(t, outcome, errPending)
}

func TestRefusedProposalEndsTheWriter(t *testing.T) {
	cl, a, b, _, _ := startCluster(t)
	cl.drop = func(p packet) bool { return p.is(raftpb.MsgTimeoutNow) }
	a.node.TransferLeader(b.Identity().ID)
	outcome := a.submit(appendDoomed)
	cl.settle()
	expectOutcome(t, outcome, shard.ErrUnknown)
	cl.awaitLeader(a).publish(1)
	cl.expect(1, 1)
}

func TestNewLeaderAppliesItsLogBeforeItHasAWriter(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	cl.isolate(c)
	a.publish(1) // b has the entry, and does not know that it is committed
	a.kill()
	cl.drop = func(p packet) bool { return p.is(raftpb.MsgApp) }
	cl.await("the election", b.isLeader)
	read := b.confirm()
	cl.tick(2)
	if b.leads() {
		t.Fatal("the leader would assign an offset for the second time")
	}
	expectOutcome(t, read, shard.ErrNotLeader)
	cl.heal()
	cl.awaitLeader(b).expect(1, 1)
}

func TestHandoverCommitsWhatWasAccepted(t *testing.T) {
	cl, a, b, _, _ := startCluster(t)
	var outcomes []*error
	for range 2 * maxBatchesInFlight {
		outcomes = append(outcomes, a.submit(appendNext))
		a.run()
	}
	a.Transfer(b.name)
	a.run()
	if err := a.Writer().Err(); !errors.Is(err, shard.ErrNotLeader) {
		t.Fatalf("during the handover, the Writer's error is %v", err)
	}
	cl.settle()
	for _, outcome := range outcomes {
		expectOutcome(t, outcome, nil)
	}
	if !b.leads() {
		t.Fatal("the successor needs a timeout")
	}
}

func TestLeaderResumesAfterAFailedHandover(t *testing.T) {
	cl, a, b, _, _ := startCluster(t)
	b.kill()
	first := a.Writer()
	a.Transfer(b.name)
	cl.await("a new Writer", func() bool { return a.leads() && a.Writer() != first })
	a.publish(1)
}

func TestHandoverSkipsAVoterThatIsDown(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	b.kill()
	cl.tick(2*electionTicks + 1)
	a.Transfer("")
	cl.awaitLeader(c)
}

func TestIsolatedFollowerDoesNotDisruptTheLeader(t *testing.T) {
	cl, a, _, c, _ := startCluster(t)
	w := a.Writer()
	cl.isolate(c)
	cl.tick(longTicks)
	cl.heal()
	cl.tick(longTicks)
	if a.Writer() != w {
		t.Fatal("the leader has lost its term")
	}
}

func TestIsolatedLeaderResigns(t *testing.T) {
	cl, a, _, _, _ := startCluster(t)
	cl.isolate(a)
	outcome := a.submit(appendNext)
	cl.tick(2 * electionTicks)
	expectOutcome(t, outcome, shard.ErrUnknown)
	if a.leads() || a.Leads(cl.now) {
		t.Fatal("the member still leads")
	}
}

func TestFollowerForwardsNoProposal(t *testing.T) {
	_, _, b, _, _ := startCluster(t)
	if err := b.node.Propose([]byte("x")); !errors.Is(err, raft.ErrProposalDropped) {
		t.Fatalf("got %v; the leader would take the entry for a batch of its Writer", err)
	}
}

func TestLeaderLimitsWhatIsNotAcknowledged(t *testing.T) {
	cl, a, _, c, _ := startCluster(t, func(cfg *Config) {
		cfg.TailBytes = 0
		cfg.Shard.CheckpointBytes = 0
	})
	incompressible := make([]byte, maxAppendBytes)
	rand.NewChaCha8([32]byte{}).Read(incompressible)
	save := func(w *shard.Writer) { w.Tail(orders).SaveCursors(incompressible, true) }
	cl.isolate(c)
	for range maxInflightBytes/maxAppendBytes + 3 {
		a.commit(save)
	}
	sent := 0
	for _, p := range cl.dropped {
		sent += len(p.data)
	}
	if sent > maxInflightBytes+2*maxAppendBytes {
		t.Errorf("the leader has sent %d bytes to a silent follower", sent)
	}

	cl.isolate(a)
	for range 2 * maxBatchesInFlight {
		a.submit(appendNext)
		a.run()
	}
	if uncommitted := a.storage.last().Index - a.Applied().Index; uncommitted != maxBatchesInFlight {
		t.Errorf("%d entries are not committed", uncommitted)
	}
}

func TestStaleLeaderConfirmsNoRead(t *testing.T) {
	cl, a, b, c, _ := startCluster(t)
	cl.drop = func(p packet) bool { return p.is(raftpb.MsgHeartbeatResp) }
	early := a.confirm()
	cl.settle()
	delayed := cl.dropped
	cl.heal()
	paused := a.Member
	a.Member = nil
	cl.awaitLeader(b, c).publish(1)

	a.Member = paused
	cl.isolate(a)
	late := a.confirm()
	a.run()
	cl.deliver(delayed...)
	cl.settle()
	expectOutcome(t, early, nil)
	expectOutcome(t, late, errPending)
	if a.Leads(cl.now.Add(leaseDuration)) {
		t.Error("old answers have extended the lease")
	}
	cl.heal()
	cl.tick(1)
	expectOutcome(t, late, shard.ErrNotLeader)
}

func TestReadSurvivesTheLossOfItsHeartbeats(t *testing.T) {
	cl, a, _, _, _ := startCluster(t)
	cl.isolate(a)
	read := a.confirm()
	cl.settle()
	cl.heal()
	cl.tick(confirmTicks)
	expectOutcome(t, read, nil)
}

// Raft applies at most maxAppendBytes in one Ready, so a read index can be ahead of the applied entry.
func TestReadWaitsUntilItsIndexIsApplied(t *testing.T) {
	cl := newCluster(t, seedOf(t), "a", "a")
	cl.start()
	a := cl.brokers[0]
	outcome := a.submit(appendNext)
	must.NoError(t, a.Process()) // the entry is committed, and the next Ready applies it
	expectOutcome(t, outcome, errPending)
	a.beginRound([]func(error){func(error) { expectOutcome(t, outcome, nil) }})
	a.completeReads([]raft.ReadState{{Index: a.storage.last().Index, RequestCtx: binary.LittleEndian.AppendUint64(nil, a.lastRound)}})
	cl.settle()
	if len(a.rounds) > 0 {
		t.Fatal("the read has had no answer")
	}
}

func TestProducersAreRefusedBeforeAQuorumOfDisksIsFull(t *testing.T) {
	cl, a, b, c, _ := startCluster(t, func(cfg *Config) { cfg.Shard.MinFree = 1 << 20 })
	expectFull := func(want bool) {
		t.Helper()
		cl.tick(2*electionTicks + 1)
		if a.Writer().Full() != want {
			t.Fatalf("Full is %t", !want)
		}
	}
	b.disk.SetCapacity(1 << 20)
	expectFull(false)
	c.disk.SetCapacity(1 << 20)
	expectFull(true)
	c.disk.SetCapacity(1 << 30)
	expectFull(false)
	c.kill()
	expectFull(true)
}

func TestSeedDeterminesElections(t *testing.T) {
	messages := func(seed uint64) []byte {
		cl := newCluster(t, seed, "abc", "abc")
		cl.start()
		cl.brokers[0].kill()
		cl.awaitLeader(cl.brokers...)
		var all [][]byte
		for _, p := range cl.sent {
			all = append(all, p.data)
		}
		return slices.Concat(all...)
	}
	seed := seedOf(t)
	if !bytes.Equal(messages(seed), messages(seed)) {
		t.Fatal("two runs have sent different messages")
	}
}
