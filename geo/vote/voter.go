package vote

import (
	"slices"
	"time"

	"geomq/geo/lease"
)

// voterState is a Machine's state as a voter. Its durable part is its own vote.
type voterState struct {
	voters  Voters // the current configuration
	granter lease.Granter
	voting  *pending // a vote being written: binding, but not counted yet
	votedAt time.Duration
	waiting *Requested // granted once its offsets are on disk

	passed  uint64  // see Record.Passed
	next    *Voters // a later configuration that was seen
	settled time.Duration
	// of is the version that was committed at the time settled.
	of uint64
}

// votes reports whether this peer is an active voter.
func (m *Machine) votes() bool { return m.cfg.Abstain == "" && m.voters.Has(m.cfg.Self) }

// lastVote returns the binding vote, which may still be being written.
func (m *Machine) lastVote() Record {
	switch own := m.own().vote; {
	case m.voting != nil:
		return m.voting.record
	case own != nil:
		return *own
	}
	return Record{Kind: KindVote}
}

// consider votes or adopts a later configuration if possible.
func (m *Machine) consider() {
	if m.voting != nil {
		return
	}
	m.answerWaiting()
	if m.adopt() || !m.votes() || m.voting != nil {
		return
	}
	c := m.bestClaim()
	if c == nil || !m.granter.Expired(m.now, string(c.Peer)) || m.votedRecently(c.Peer) {
		return
	}
	if c.Peer != m.lastVote().Term.Candidate { // repeated claims do not extend a candidate's time
		m.votedAt = m.now
	}
	m.vote(c.Term, c.Epoch)
}

// votedRecently reports whether this voter voted for another candidate too recently for that one to have won. It is not
// needed for safety.
func (m *Machine) votedRecently(candidate PeerID) bool {
	return m.votedAt > 0 && m.now < m.votedAt+m.cfg.ElectionTimeout && m.lastVote().Term.Candidate != candidate
}

func (m *Machine) vote(term Term, epoch uint64) {
	m.voting = m.write(Record{Kind: KindVote, Term: term, Epoch: epoch, Voters: m.voters, Passed: m.passed, Positions: m.knownPositions()})
}

// bestClaim returns the highest claim that this voter may vote for, or nil. It ignores unreachable candidates, which
// could not use the vote.
func (m *Machine) bestClaim() (best *Record) {
	last := m.lastVote()
	for p, at := range m.peers {
		c := at.claim
		if c == nil || c.Stage == Withdrawn || c.Term.N <= max(last.Term.N, m.passed) || !c.Voters.Same(m.voters) || !m.reachable(p) {
			continue
		}
		// A voter that missed the election already knows the winner's epoch. It must still vote, or it never grants the lease.
		missedElection := c.Epoch == m.knownEpoch() && c.Stage == Open
		newest := c.Epoch > m.knownEpoch() || missedElection
		if c.Epoch > last.Epoch && newest && (best == nil || c.Term.Compare(best.Term) > 0) {
			best = c
		}
	}
	return best
}

// knownEpoch returns the highest epoch number that a writer may have opened.
func (m *Machine) knownEpoch() (number uint64) {
	for _, r := range m.known {
		number = max(number, r.Epochs.Latest().Number)
	}
	return number
}

// onRequest grants a lease to the term of this voter's last vote, once the requested offsets are on disk here.
func (m *Machine) onRequest(e Requested) {
	m.markSeen(e.From)
	if !m.grantable(e) || checkPositions(e.Request.Positions) != "" {
		return
	}
	if !covers(m.own().vote.Positions, e.Request.Positions) {
		m.learn(e.Request.Positions)
		if covers(m.knownPositions(), e.Request.Positions) { // otherwise it tracks too many logs
			m.waiting = &e
		}
		return
	}
	m.grant(e)
}

func (m *Machine) grantable(e Requested) bool {
	own := m.own().vote
	return m.votes() && own != nil && e.From == e.Request.Term.Candidate && e.Request.Target == m.cfg.Target && e.Request.Length <= m.cfg.Lease.Length &&
		own.Term == e.Request.Term && m.lastVote().Term == e.Request.Term
}

// answerWaiting grants the waiting request if its offsets are on disk, and otherwise writes them.
func (m *Machine) answerWaiting() {
	if m.waiting == nil {
		return
	}
	e := *m.waiting
	switch {
	case !m.grantable(e):
		m.waiting = nil
	case covers(m.own().vote.Positions, e.Request.Positions):
		m.waiting = nil
		m.grant(e)
	default:
		m.vote(m.own().vote.Term, m.own().vote.Epoch)
	}
}

func (m *Machine) grant(e Requested) {
	m.granter.Grant(m.now, string(e.From))
	g := Grant{Target: m.cfg.Target, Term: e.Request.Term, Incarnation: e.Request.Incarnation, Number: e.Request.Number, ConfigVersion: m.own().vote.Voters.Version}
	if e.From == m.cfg.Self {
		m.granted(Granted{From: e.From, Grant: g})
		return
	}
	m.do(SendGrant{To: e.From, Grant: g})
}

// covers reports whether have includes all positions in asked.
func covers(have, asked []Position) bool {
	stored := ByLog(have)
	return !slices.ContainsFunc(asked, func(a Position) bool {
		t, known := stored[a.Log]
		switch {
		case !known:
			return true
		case a.Note != "":
			return t.compare(a) < 0
		}
		return t.Offset < a.Offset || t.Epochs.Latest().Number < a.Epochs.Latest().Number
	})
}
