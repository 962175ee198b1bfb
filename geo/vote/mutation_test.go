//go:build slow && mutation

package vote

import (
	"testing"

	"geomq/internal/testkit"
)

// mutant is a deliberate bug that the tests must detect.
type mutant struct {
	name     string
	file     string // relative to the module root
	old, new string
}

var mutations = []mutant{
	{"a vote counts before it is on disk", "geo/vote/voter.go", "m.voting = m.write(Record{Kind: KindVote, Term: term, Epoch: epoch, Voters: m.voters, Passed: m.passed, Positions: m.knownPositions()})",
		"m.voting = m.write(Record{Kind: KindVote, Term: term, Epoch: epoch, Voters: m.voters, Passed: m.passed, Positions: m.knownPositions()})\n\tm.take(m.cfg.Self, m.voting.record)"},
	{"the own vote counts twice", "geo/vote/voters.go", "return n\n}\n\n// checkVoters", "return n + min(n, 1)\n}\n\n// checkVoters"},
	{"half of the voters are a majority", "geo/vote/voters.go", "return count(members, has) > len(members)/2", "return count(members, has) >= len(members)/2"},
	{"a voter votes twice in a term after a crash", "geo/vote/machine.go", "for _, r := range own {\n\t\tm.take(cfg.Self, r)\n\t}", "for _, r := range own {\n\t\tif r.Kind != KindVote {\n\t\t\tm.take(cfg.Self, r)\n\t\t}\n\t}"},
	{"a promise is forgotten after a crash", "geo/vote/machine.go", "for _, r := range own {\n\t\tm.take(cfg.Self, r)\n\t}", "for _, r := range own {\n\t\tif r.Kind != KindPromise {\n\t\t\tm.take(cfg.Self, r)\n\t\t}\n\t}"},
	{"a promise is ignored", "geo/vote/promise.go", "return epoch >= m.floor()", "return epoch > 0"},
	{"a promise binds when it is on disk, and the end was read before", "geo/vote/promise.go", "if m.promising != nil {\n\t\tfloor", "if m.promising != nil && false {\n\t\tfloor"},
	{"a lease counts from when the answer came", "geo/lease/holder.go", "g.sent, g.scope = a.sent, a.scope", "g.sent, g.scope = h.requests[h.last%history].sent, a.scope"},
	{"no margin for clocks", "geo/lease/options.go", "return time.Duration(float64(t.Length)*(1+t.Drift)/(1-t.Drift)) + time.Nanosecond", "return t.Length"},
	{"a voter forgets its grants in a crash", "geo/lease/granter.go", "return Granter{opts: opts, until: started + opts.Wait()}", "return Granter{opts: opts, until: started}"},
	{"a voter votes while its grant lasts", "geo/vote/voter.go", "c == nil || !m.granter.Expired(m.now, string(c.Peer)) || m.votedRecently(c.Peer)", "c == nil || m.votedRecently(c.Peer)"},
	{"a voter grants to a term that it has left", "geo/vote/voter.go", "own.Term == e.Request.Term && m.lastVote().Term == e.Request.Term", "own.Term.N >= e.Request.Term.N"},
	{"offsets may be used before a majority knows", "geo/vote/voter.go", "if !covers(m.own().vote.Positions, e.Request.Positions) {", "if false {"},
	{"a new epoch begins at the furthest promised end", "geo/vote/plan.go", "used := max(end, p.known.Offset, table.Latest().First-1)", "used := end"},
	{"logs that masters have added are forgotten", "geo/vote/candidate.go", "for _, log := range m.logs() {", "for _, log := range m.cfg.Logs {"},
	{"notes of two terms are compared by their numbers", "geo/vote/plan.go", "if s.compare(p) > 0 {", "if s.Offset > p.Offset {"},
	{"epochs that no reachable holder has are omitted", "geo/vote/plan.go", "if e.Number > table.Latest().Number {", "if false {"},
}

// rare are mutations that the simulation hardly ever triggers. Dedicated tests cover them.
var rare = []mutant{
	{"a version of the voters follows while leases from before the last one last", "geo/vote/change.go", " && m.now >= m.settled+m.cfg.Lease.Wait()", ""},
	{"a version of the voters follows before the last one is committed", "geo/vote/change.go", " && m.of == m.voters.Version", ""},
	{"votes under a later version speak for any before", "geo/vote/change.go", "at.vote != nil && at.vote.Voters.Same(v)\n\t})", "at.vote != nil && (at.vote.Voters.Same(v) || at.vote.Voters.Version > v.Version)\n\t})"},
	{"term numbers restart with new voters", "geo/vote/change.go", "m.passed = passed", "_ = passed"},
	{"epoch numbers restart with new voters", "geo/vote/change.go", "m.vote(m.lastVote().Term, epoch)", "_ = epoch\n\tm.vote(m.lastVote().Term, m.lastVote().Epoch)"},
	{"grants to an earlier process count", "geo/vote/serving.go", " && g.Incarnation == m.cfg.Incarnation", ""},
}

// TestSlowSimulationDetectsMutations applies one mutation at a time, and expects the simulation to fail. The lease
// test covers mutations that an election's duration usually hides.
func TestSlowSimulationDetectsMutations(t *testing.T) {
	expectDetected(t, mutations, "AtMostOneMaster|HolderExpiresBeforeVoter")
}

// TestSlowRareMutationsAreDetected covers mutations of reconfiguration and late grants.
func TestSlowRareMutationsAreDetected(t *testing.T) {
	expectDetected(t, rare, "ConsecutiveReconfigurations|AbandonedConfiguration|TermNumbersSurvive|EarlierProcess")
}

// expectDetected checks that the given tests fail for each mutation.
func expectDetected(t *testing.T, all []mutant, tests string) {
	args := []string{"-timeout", "4m", "-run", tests, "./geo/vote", "./geo/lease", "-rapid.checks"}
	testkit.MutationBaseline(t, append(args, "100")...)
	for _, m := range all {
		t.Run(m.name, func(t *testing.T) { t.Log(testkit.DetectMutation(t, m.file, m.old, m.new, append(args, "600")...)) })
	}
}
