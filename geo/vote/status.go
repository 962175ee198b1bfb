package vote

import (
	"fmt"
	"slices"
)

// Status is a peer's view of its target.
type Status struct {
	Voters Voters
	// Settled is set if a majority of the previous voters has adopted Voters.
	Settled bool
	// Reachable are the reachable voters, including this one.
	Reachable []PeerID
	// Voted is this peer's highest vote, and Claim its claim, if any.
	Voted Term
	Claim *Record
	// FreeLogSlots is the number of further logs that this peer can track. The first note counts as one.
	FreeLogSlots int
	// Noted is set if this peer knows a note of any term.
	Noted bool
	// Serving is set while an Extend is valid.
	Serving bool
	// NeedsOperator is set if a claim cannot proceed without an operator, because no majority is reachable.
	NeedsOperator bool
	// Text describes the status and any remedy.
	Text string
}

// Status returns the status as of the last Step.
func (m *Machine) Status() Status {
	s := Status{Voters: m.voters, Settled: m.committed(m.voters), Voted: m.lastVote().Term, Claim: m.own().claim, Serving: m.serving, FreeLogSlots: MaxLogs - len(m.known), Noted: m.known[NoteLog].Note != ""}
	for _, p := range m.voters.Members {
		if m.reachable(p) {
			s.Reachable = append(s.Reachable, p)
		}
	}
	s.NeedsOperator = m.intent == claims && !m.serving && !m.hasQuorum(m.reachable)
	s.Text = m.describe(s)
	return s
}

func (m *Machine) describe(s Status) string {
	target, self := m.cfg.Target, m.cfg.Self
	switch {
	case m.serving:
		return fmt.Sprintf("%s serves %s under term %s.", self, target, m.mine)
	case s.NeedsOperator:
		away := slices.DeleteFunc(slices.Clone(m.voters.Members), m.reachable)
		return fmt.Sprintf("%s needs an operator: %d of %d voters are reachable, %d are needed, and %s cannot be reached. Bring one back or, if they are certainly stopped, exclude them by name.",
			target, len(s.Reachable), len(m.voters.Members), m.voters.Needed(), list(away))
	case m.intent == claims:
		return m.describeClaim()
	case m.cfg.Abstain != "" && m.voters.Has(self):
		return fmt.Sprintf("%s does not vote on %s: %s. Remove it from the voters, and add it again under another name.", self, target, m.cfg.Abstain)
	}
	if left, holder := m.granter.Remaining(m.now); left > 0 && holder != "" {
		return fmt.Sprintf("%s has granted %s to %s for %v more.", self, target, holder, left)
	}
	return fmt.Sprintf("%s has no claim on %s.", self, target)
}

func (m *Machine) describeClaim() string {
	c := m.own().claim
	switch {
	case c == nil || c.Stage == Withdrawn || m.mine == Term{}:
		return fmt.Sprintf("%s is about to claim %s.", m.cfg.Self, m.cfg.Target)
	case c.Stage == Wanted:
		n := count(m.voters.Members, m.votedFor(c.Term))
		return fmt.Sprintf("%s claims %s with term %d: it has %d of %d votes, and needs %d.", m.cfg.Self, m.cfg.Target, c.Term.N, n, len(m.voters.Members), m.voters.Needed())
	case c.Stage == Elected:
		return fmt.Sprintf("%s is elected for %s with term %d, and is asking the holders for their last offsets.", m.cfg.Self, m.cfg.Target, c.Term.N)
	}
	return fmt.Sprintf("%s has %s with term %d, and waits for its lease.", m.cfg.Self, m.cfg.Target, c.Term.N)
}
