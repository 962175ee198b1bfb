//go:build slow && mutation

package simulation

import (
	"slices"
	"testing"

	"geomq/internal/testkit"
)

// mutant is a deliberate bug that the tests must detect.
type mutant struct {
	name     string
	file     string // relative to broker/store
	old, new string
	by       string // the mix that detects it, or the test without "Test"
}

var mutations = []mutant{
	{"a reply does not wait for the commit", "shard/writer.go", "b.after = append(b.after, done)", "b.after = append(b.after, func(error) {})\n\tw.Unlock()\n\tdone(nil)\n\tw.Lock()", "leader change"},
	{"a deposed leader acknowledges its batches", "shard/writer.go", "done(ErrUnknown)", "done(nil)", "stale leader"},
	{"a single broker does not sync", "shard/solo.go", "finish = s.wal.Sync", "_ = finish", "trimming the WAL"},
	{"entries are acknowledged before their sync", "consensus/loop.go", "== raftpb.MsgApp || rm.GetType() == raftpb.MsgHeartbeat", "!= raftpb.MsgVoteResp", "bare quorum"},
	{"a member keeps its ID after a loss", "shard/open.go", "s.identity.ID = NewID()", "", "bare quorum"},
	{"a copied member keeps its ID", "consensus/member.go", "case cfg.Copied:", "case false:", "bare quorum"},
	{"a member takes the messages for its predecessor", "consensus/loop.go", "case msg.to != identity.ID:", "case false:", "lost disks"},
	{"a read needs no quorum", "consensus/leader.go", "m.beginRound(reads)\n\t\treturn", "for _, done := range reads {\n\t\t\tdone(nil)\n\t\t}\n\t\treturn", "stale leader"},
	{"a leader serves before it has applied its own entry", "consensus/leader.go", "&& last == m.Applied() && last.Term", "&& last.Term", "leader change"},
	{"a catch-up does not compare the holes", "shard/catchup.go", "log.Delete(geo.Minus(theirs, own))", "", "slow follower"},
	{"a catch-up does not fetch restored entries", "shard/catchup.go", "c.add(r.Request, restored, false)", "_ = restored", "slow follower"},
	{"a snapshot omits the message IDs", "shard/catchup.go", "IDs: extentOf(p.ids.log)", "IDs: geo.Range{}", "torn segments"},
	{"a snapshot's message IDs are not loaded", "shard/catchup.go", "err := s.loadIDs(s.parts[theirs.Number]); err", "err := error(nil); err", "torn segments"},
	{"a snapshot leaves removed parts", "shard/catchup.go", "s.remove(p)", "", "slow follower"},
	{"a lost snapshot is not reported", "consensus/copier.go", "m.node.ReportSnapshot(id, raft.SnapshotFailure)", "_ = raft.None", "slow follower"},
	{"a shard is founded without all brokers", "consensus/founding.go", "case r == nil, r.from == 0", "case r == nil:\n\t\tcase r.from == 0", "most disks"},
	{"any member may found a shard", "consensus/founding.go", "rankOf(a).compare(rankOf(b)), cmp", "cmp", "most disks"},
	{"a founder drops the entries that it has not applied", "consensus/founding.go", "data = e.GetData()", "", "most disks"},
	{"a shard is founded although an election can succeed", "consensus/founding.go", " || canWin(r, members)", "", "stale leader"},
	{"a founding leaves the parts clean", "shard/open.go", "s.members = members\n\ts.markUnclean()", "s.members = members", "most disks"},
	{"a voter is removed before it is replaced", "consensus/membership.go", " && m.maySpare(member)", "", "membership"},
	{"lost offsets become a hole", "shard/apply.go", "p.log.Lose(previous) // the log", "_ = previous // the log", "single broker"},
}

// rare are mutations that the simulation hardly ever triggers. Tests of package consensus cover them.
var rare = []mutant{
	{"a vote leaves before its sync", "consensus/loop.go", "== raftpb.MsgApp || rm.GetType() == raftpb.MsgHeartbeat", "!= raftpb.MsgAppResp", "VoteLeavesOnlyAfterItsSync"},
	{"a vote is not synced", "consensus/loop.go", "rd.MustSync || changesMembers", "len(rd.Entries) > 0 || changesMembers", "VoteSurvivesAPowerCut"},
	{"a change of the members is applied without a sync", "consensus/loop.go", "rd.MustSync || changesMembers", "rd.MustSync", "AppliedChangeOfMembersSurvivesAPowerCut"},
	{"entries are applied before they are stored", "consensus/loop.go", "m.Writer() != nil && !changesMembers && len(committed) > 0 && isBefore(committed, rd.Entries)", "!changesMembers && len(committed) > 0", "FollowerStoresACommittedEntryBeforeItAppliesIt"},
	{"a snapshot is acknowledged before it is durable", "shard/catchup.go", "s.mu.Unlock()\n\treturn s.Checkpoint()", "s.mu.Unlock()\n\ts.checkpointDue = true\n\treturn nil", "CrashBetweenSnapshotAndHardState"},
	{"an old answer confirms a later read", "consensus/leader.go", "round.number <= number && round.index == 0", "number > 0 && round.index == 0", "StaleLeaderConfirmsNoRead"},
	{"a catch-up compares holes despite damage", "shard/catchup.go", "ownDamage)) > 0 {", "ownDamage)) < 0 {", "CatchUpWaitsForDamageThatMayHideADeletion"},
	{"a repair may come from a peer that is behind", "shard/transfer.go", "s.applied.Index >= r.MinApplied && ", "", "RepairFromALaggingPeerRevivesNothing"},
	{"a learner is promoted before it has caught up", "consensus/membership.go", "m.isFollowing(member.ID) && caughtUpAt > 0 && pr.Match >= caughtUpAt", "true", "LearnerIsPromotedOnlyOnceItHasCaughtUp"},
	{"a stale leader can remove a member", "consensus/membership.go", ", own.compare(theirs) > 0:", ":", "MemberThatAStaleLeaderRemovesKeepsItsFiles"},
}

// arguments returns those of go test. The last one ends the flags, because these packages do not define the ones for rapid.
func arguments(pkg, tests string, flags ...string) []string {
	return slices.Concat([]string{"-timeout", "4m", "-run", tests, "./broker/store/" + pkg, "-args"}, flags, []string{"--"})
}

func TestSlowSimulationDetectsMutations(t *testing.T) {
	t.Setenv("GEOMQ_SEED", "1")
	testkit.MutationBaseline(t, arguments("simulation", "TestFaults")...)
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			args := arguments("simulation", "TestFaults/"+m.by, "-schedules", "300")
			t.Log(testkit.DetectMutation(t, "broker/store/"+m.file, m.old, m.new, args...))
		})
	}
}

func TestSlowRareMutationsAreDetected(t *testing.T) {
	t.Setenv("GEOMQ_SEED", "1")
	testkit.MutationBaseline(t, arguments("consensus", "Test")...)
	for _, m := range rare {
		t.Run(m.name, func(t *testing.T) {
			t.Log(testkit.DetectMutation(t, "broker/store/"+m.file, m.old, m.new, arguments("consensus", m.by)...))
		})
	}
}
