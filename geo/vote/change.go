package vote

import (
	"fmt"
	"maps"
	"slices"
)

// reconfigure handles an operator's request for the next voter configuration.
func (m *Machine) reconfigure(next Voters) {
	switch problem := checkVoters(next); {
	case problem != "" || len(next.Members) == 0:
		m.do(Refused{fmt.Sprintf("The voters on %s are unchanged: %s.", m.cfg.Target, problem)})
	case next.Same(m.voters):
	case !m.voters.Has(m.cfg.Self):
		m.do(Refused{fmt.Sprintf("%s does not vote on %s: send the change to a voter.", m.cfg.Self, m.cfg.Target)})
	case !next.follows(m.voters):
		m.do(Refused{fmt.Sprintf("The voters on %s are unchanged: %s does not follow %s. Change one voter at a time, and wait for each change to take effect.",
			m.cfg.Target, next, m.voters)})
	case m.next != nil && m.next.Version == next.Version && !m.next.Same(next):
		m.do(Refused{fmt.Sprintf("Another change of the voters on %s is in progress: %s.", m.cfg.Target, m.next)})
	default:
		m.next = &next
	}
}

// findNewerVoters looks for later configurations in the votes of others. It ignores unrelated peers, which may have
// started with other voters and have a separate history.
func (m *Machine) findNewerVoters() {
	for _, p := range slices.Sorted(maps.Keys(m.peers)) {
		if vote := m.peers[p].vote; vote != nil && m.participates(p) {
			m.propose(vote.Voters)
		}
	}
}

func (m *Machine) propose(v Voters) {
	if v.Version < m.voters.Version || v.Same(m.voters) {
		return
	}
	if v.Version == m.voters.Version && !m.committed(v) {
		return // a competitor of the current configuration counts only once it is committed
	}
	if m.next == nil || v.Version > m.next.Version || m.committed(v) {
		m.next = &v
	}
}

// committed reports whether a majority of the previous members has voted under v, after which no earlier version can
// decide anything. Votes under later versions do not count, because they may descend from a competitor of v.
func (m *Machine) committed(v Voters) bool {
	return len(v.Before) == 0 || majority(v.Before, func(p PeerID) bool {
		at := m.peers[p]
		return at != nil && at.vote != nil && at.vote.Voters.Same(v)
	})
}

// settle records when the configuration was first known to be committed.
func (m *Machine) settle() {
	if m.of != m.voters.Version && m.committed(m.voters) {
		m.of, m.settled = m.voters.Version, m.now
	}
}

// adopt switches to a later configuration if that is allowed, and reports whether it wrote a vote. Only members of the
// old or new configuration must persist it.
func (m *Machine) adopt() bool {
	m.findNewerVoters()
	next := m.breakTie()
	if next == nil && m.next != nil && m.mayAdopt(*m.next) {
		next = m.next
	}
	if next == nil {
		return false
	}
	passed, epoch := m.decidedBefore(*next)
	m.passed = passed
	m.voters, m.next = *next, nil
	m.settle()
	if !member(m.voters, m.cfg.Self) || m.cfg.Abstain != "" {
		return false
	}
	m.vote(m.lastVote().Term, epoch)
	return true
}

// decidedBefore returns the highest term and epoch numbers that may have won under any version older than the
// predecessor of next. Such a version may share no voter with next.
func (m *Machine) decidedBefore(next Voters) (number, epoch uint64) {
	number, epoch = max(m.passed, m.lastVote().Term.N), m.lastVote().Epoch
	for _, at := range m.peers {
		switch v := at.vote; {
		case v == nil:
		case v.Voters.Version < next.Version || v.Term.N <= v.Passed:
			number, epoch = max(number, v.Term.N, v.Passed), max(epoch, v.Epoch)
		default: // it voted under next or later, for an epoch above all earlier ones
			number, epoch = max(number, v.Passed), max(epoch, max(v.Epoch, 1)-1)
		}
	}
	return number, epoch
}

// member reports whether p is in v or its predecessor.
func member(v Voters, p PeerID) bool { return v.Has(p) || slices.Contains(v.Before, p) }

// mayAdopt reports whether next may replace the current version. That requires the current version to be committed, and
// all leases under its predecessor to have expired. A vote under a later version proves both, so others may follow at
// once, even past versions whose records were compacted while they were away. A non-voter never starts a new version,
// because no other peer would learn of it.
func (m *Machine) mayAdopt(next Voters) bool {
	if m.committed(next) {
		return true
	}
	if next.Version > m.voters.Version && m.begun(next) {
		return true
	}
	return member(next, m.cfg.Self) && next.follows(m.voters) && m.of == m.voters.Version && m.now >= m.settled+m.cfg.Lease.Wait()
}

// begun reports whether a current or previous member has voted under v.
func (m *Machine) begun(v Voters) bool {
	for p, at := range m.peers {
		if at.vote != nil && at.vote.Voters.Same(v) && member(m.voters, p) {
			return true
		}
	}
	return false
}

// breakTie resolves concurrent reconfigurations of which none can get a majority. Once every previous member has chosen
// and the split is permanent, nothing can have been decided under any of them, so all adopt the first in sort order.
func (m *Machine) breakTie() *Voters {
	if m.committed(m.voters) {
		return nil
	}
	first := m.voters
	for _, p := range m.voters.Before {
		at := m.peers[p]
		if at == nil || at.vote == nil || at.vote.Voters.Version != m.voters.Version || m.committed(at.vote.Voters) {
			return nil
		}
		if v := at.vote.Voters; slices.Compare(v.Members, first.Members) < 0 {
			first = v
		}
	}
	if first.Same(m.voters) {
		return nil
	}
	return &first
}
