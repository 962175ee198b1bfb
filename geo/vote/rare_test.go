package vote

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"geomq/geo"
)

// passWithOneMaster advances the time, and fails if two peers serve at once.
func (p *pair) passWithOneMaster(d time.Duration) {
	p.t.Helper()
	for end := p.now + d; p.now < end; {
		p.pass(100 * time.Millisecond)
		if serving := p.serving(); len(serving) > 1 {
			p.t.Fatalf("%s serve at once", list(serving))
		}
	}
}

func (p *pair) serving() []PeerID {
	return slices.DeleteFunc(sortedPeerIDs(p.machines), func(self PeerID) bool { return !p.machines[self].Status().Serving })
}

// TestConsecutiveReconfigurationsWaitForLease covers a majority, two versions later, that contains no voter of the
// master's lease. The second change must wait for the lease to expire.
func TestConsecutiveReconfigurationsWaitForLease(t *testing.T) {
	first := FirstVoters("a", "b", "c")
	second, _ := first.With("d")
	third, _ := second.With("e")
	p := newPair(t, theTopic, first, "a", "b", "c", "d", "e")
	p.away = map[PeerID]bool{"c": true, "d": true, "e": true}
	p.pass(time.Second)
	p.step("a", Claim{})
	p.pass(time.Second)
	p.step("c", Reconfigure{second})
	p.step("c", Reconfigure{third})

	p.away["a"] = true
	for _, peerID := range []PeerID{"c", "d", "e"} {
		p.back(peerID)
	}
	for _, self := range []PeerID{"b", "c", "d", "e"} {
		p.others(self, Heartbeat{From: self})
	}
	p.wantServing("a", true)
	p.step("d", Claim{})
	p.passWithOneMaster(5 * time.Second)
	p.wantServing("d", true)
}

// TestGrantsToAnEarlierProcessAreIgnored covers a restarted process that reuses request numbers, after the voters have
// elected another master.
func TestGrantsToAnEarlierProcessAreIgnored(t *testing.T) {
	p := newPair(t, theTopic, FirstVoters("a", "b", "c"), "a", "b", "c")
	p.pass(time.Second)
	p.step("a", Claim{})
	p.pass(time.Second)
	p.wantServing("a", true)
	var late []Granted
	for _, action := range p.done {
		if g, ok := action.(SendGrant); ok && g.To == "a" {
			late = append(late, Granted{From: "c", Grant: g.Grant})
		}
	}

	p.away["a"] = true
	p.restart("a")
	p.step("b", Claim{})
	p.passWithOneMaster(5 * time.Second)
	p.wantServing("b", true)
	p.step("a", Claim{})
	for range 10 {
		for _, answer := range late {
			p.step("a", answer)
		}
		p.passWithOneMaster(100 * time.Millisecond)
	}
}

// TestAbandonedConfigurationCannotElect covers two concurrent reconfigurations. All others have adopted the one with x,
// and c votes under its successor. That does not commit the one with y, for which y still counts the votes of a and b.
func TestAbandonedConfigurationCannotElect(t *testing.T) {
	first := FirstVoters("a", "b", "c", "d")
	withX, _ := first.With("x")
	withY, _ := first.With("y")
	later, _ := withX.With("z")
	p := newPair(t, "down/eu", first, "y")
	vote := func(peerID PeerID, term Term, v Voters) Event {
		return Read{From: peerID, Record: Record{Format: format, Kind: KindVote, Target: "down/eu", Peer: peerID, Term: term, Epoch: term.N, Voters: v}}
	}
	p.step("y", vote("a", Term{}, withY))
	for _, peerID := range withY.Before {
		p.step("y", Heartbeat{From: peerID})
	}
	p.step("y", Claim{})
	mine := p.machines["y"].Status().Claim.Term
	for _, peerID := range []PeerID{"a", "b"} {
		p.step("y", vote(peerID, mine, withY))
	}
	p.wantText("y", "it has 3 of 5 votes")

	m := p.machines["y"]
	m.vote(mine, mine.N) // a pending write keeps it from adopting
	for _, a := range m.Step(p.now, vote("c", Term{N: mine.N, Candidate: "x"}, later)) {
		if w, ok := a.(Write); ok {
			t.Error(w.Record)
		}
	}
}

// TestVoterWithTooManyLogsDoesNotGrant expects a master that adds too many logs to lose its lease, and to be re-elected
// without them.
func TestVoterWithTooManyLogsDoesNotGrant(t *testing.T) {
	p := newPair(t, theTopic, FirstVoters("a", "b", "c"), "a", "b", "c")
	p.pass(time.Second)
	p.step("a", Claim{})
	p.pass(time.Second)
	p.wantServing("a", true)
	add := func(from, to int) {
		table := p.machines["a"].known[theLog]
		positions := []Position{table}
		for i := from; i < to; i++ {
			positions = append(positions, Position{Log: fmt.Sprintf("MORE-%d@us-east", i), Epochs: geo.FirstEpochs(), Offset: 1})
		}
		p.step("a", Raise{Positions: positions})
	}
	add(1, MaxLogs)
	p.pass(5 * time.Second)
	p.wantServing("a", true)
	if room := p.machines["b"].Status().FreeLogSlots; room != 0 {
		t.Errorf("b can track %d more logs", room)
	}
	add(MaxLogs, MaxLogs+10)
	p.pass(time.Second * 3 / 2)
	p.wantServing("a", false)
	p.pass(10 * time.Second)
	p.wantServing("a", true)
}

// A witness that starts after the election must grant the lease too. Otherwise the master loses its lease with its slave.
func TestLateVoterGrantsTheLease(t *testing.T) {
	p := newPair(t, theTopic, FirstVoters("a", "b", "c"), "a", "b", "c")
	p.away = map[PeerID]bool{"c": true}
	p.pass(time.Second)
	p.step("a", Claim{})
	p.pass(time.Second)
	p.wantServing("a", true)
	p.back("c")
	p.pass(time.Second)
	p.away["b"] = true
	for range 50 {
		p.pass(100 * time.Millisecond)
		p.wantServing("a", true)
	}
}
