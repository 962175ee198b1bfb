package vote

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo/lease"
)

// claimState is a Machine's state as a candidate. Its durable part is its own claim.
type claimState struct {
	intent   intent
	override *Override
	claiming *pending // a claim that is being written
	retry    time.Duration

	// The following fields describe this process's claim. An earlier process's claim is restarted unless it was open.
	mine    Term
	elected time.Duration // when the election was won
	planned bool

	lease       *lease.Holder
	nextRequest time.Duration
	wanted      []Position            // included in each lease request
	scope       uint64                // version of wanted
	scopes      map[uint64][]Position // ungranted scopes, and the last granted one
	extended    time.Duration
	serving     bool
	since       time.Duration // when the open claim last started to wait for its lease
}

type intent int

const (
	undecided intent = iota // after a start, before Claim or Withdraw
	claims
	withdraws
)

// claim starts a claim, or resumes one that an earlier process opened.
func (m *Machine) claim(o *Override) {
	if why := m.problemOf(o); why != "" {
		m.do(Refused{why})
		return
	}
	started := m.intent == undecided
	m.intent = claims
	if c := m.own().claim; started && c != nil && c.Stage == Open {
		m.mine = c.Term
		m.override = c.Override
		m.since = m.now
		m.want(c.Positions)
	}
	if o == nil {
		return
	}
	m.override, m.mine = o, Term{}
	for _, p := range o.Without { // the operator may know before the timeout
		m.at(p).answers = false
	}
}

// problemOf returns why an override is rejected, or "".
func (m *Machine) problemOf(o *Override) string {
	if o == nil {
		return ""
	}
	if problem := (Record{Override: o}).checkOverride(); problem != "" {
		return fmt.Sprintf("%s is not claimed: %s.", m.cfg.Target, problem)
	}
	without := func(p PeerID) bool { return slices.Contains(o.Without, p) }
	switch {
	case count(m.voters.Members, without) == len(m.voters.Members):
		return fmt.Sprintf("%s is not claimed: no voter would be left. Exclude only unreachable voters.", m.cfg.Target)
	case !m.voters.Majority(without) || o.Stopped:
		return ""
	}
	return fmt.Sprintf("%s is not claimed: %s are a majority, and have their own master if they are running. Make sure that they are stopped, and confirm it.",
		m.cfg.Target, list(o.Without))
}

func (m *Machine) withdraw() { m.intent = withdraws }

// hasQuorum reports whether the voters are a majority, or all that remain under an override.
func (m *Machine) hasQuorum(has func(PeerID) bool) bool {
	if m.voters.Majority(has) {
		return true
	}
	return m.override != nil && !slices.ContainsFunc(m.voters.Members, func(p PeerID) bool {
		return !has(p) && !slices.Contains(m.override.Without, p)
	})
}

// driveClaim advances the claim as far as possible.
func (m *Machine) driveClaim() {
	m.checkExpiry()
	if m.claiming != nil {
		return
	}
	c := m.own().claim
	live := c != nil && c.Stage != Withdrawn
	switch winner := m.winner(); {
	case m.intent == undecided:
	case m.intent == withdraws:
		if live {
			m.end(*c, "it is withdrawn")
		}
	case live && winner != nil && winner.Term.Compare(c.Term) > 0:
		m.end(*c, fmt.Sprintf("term %s has won", winner.Term))
		m.intent = withdraws
		m.backOff()
		m.do(Lost{To: winner.Term})
	case !live || m.mine != c.Term || m.overrideObsolete(c):
		m.newClaim()
	default:
		m.advance(*c)
	}
}

// overrideObsolete reports whether a claim that was opened by override should be restarted, because a majority is
// reachable again. Until then the excluded voters have not voted for it, and could elect another master if it were
// partitioned.
func (m *Machine) overrideObsolete(c *Record) bool {
	return m.override != nil && c.Stage == Open && m.voters.Majority(m.reachable)
}

// winner returns the highest claim of another peer that is elected or open.
func (m *Machine) winner() (best *Record) {
	for p, at := range m.peers {
		if c := at.claim; p != m.cfg.Self && c != nil && (c.Stage == Elected || c.Stage == Open) &&
			(best == nil || c.Term.Compare(best.Term) > 0) {
			best = c
		}
	}
	return best
}

// newClaim starts a claim with the next term, if a majority is reachable.
func (m *Machine) newClaim() {
	if m.now < m.retry || !m.hasQuorum(m.reachable) {
		return
	}
	why := "the election restarts: too many voters have voted for a later term"
	if m.override != nil && m.voters.Majority(m.reachable) {
		m.override, why = nil, "the election restarts: a majority is reachable again, and the override is no longer needed"
	}
	m.fence(m.mine, why)
	n, epoch := m.highest()
	m.mine = Term{N: n + 1, Candidate: m.cfg.Self}
	m.planned = false
	m.elected = 0
	m.lease = lease.NewHolder(m.cfg.Lease)
	m.scopes = nil
	m.wanted = nil
	m.nextRequest = 0
	m.claiming = m.write(Record{Kind: KindClaim, Term: m.mine, Epoch: epoch + 1, Voters: m.voters, Stage: Wanted, Override: m.override})
}

// highest returns the highest term and epoch numbers that any peer has reported.
func (m *Machine) highest() (n, epoch uint64) {
	n, epoch = max(m.lastVote().Term.N, m.passed), max(m.lastVote().Epoch, m.knownEpoch(), m.floor())
	for _, at := range m.peers {
		for _, r := range []*Record{at.claim, at.vote, at.promise} {
			if r == nil {
				continue
			}
			n, epoch = max(n, r.Term.N, r.Passed), max(epoch, r.Epoch)
			for _, position := range r.Positions {
				epoch = max(epoch, position.Epochs.Latest().Number)
			}
		}
	}
	return n, epoch
}

func (m *Machine) advance(c Record) {
	switch {
	case c.Stage == Wanted && m.committed(m.voters) && c.Voters.Same(m.voters) && m.hasQuorum(m.votedFor(c.Term)):
		m.elected = m.now
		m.setStage(c, Elected, nil)
		return
	case m.shouldRestart(c):
		m.backOff()
		return
	case c.Stage == Elected && !m.planned && m.promised(c):
		m.plan(c)
	}
	if c.Stage == Elected || c.Stage == Open {
		m.requestLease(c)
		m.extend(c)
	}
}

// votedFor returns a predicate for the peers that voted for t. Such a vote was cast under the claim's configuration,
// even if the peer has since adopted a later one, because adoption keeps the last vote.
func (m *Machine) votedFor(t Term) func(PeerID) bool {
	return func(p PeerID) bool {
		at := m.peers[p]
		return at != nil && at.vote != nil && at.vote.Term == t
	}
}

// shouldRestart reports whether a new claim would do better: enough voters are reachable, but too few can still vote
// for this one or grant its lease. A claim that gets no lease for no apparent reason must also restart, because it
// keeps the voters from voting for anyone else.
func (m *Machine) shouldRestart(c Record) bool {
	could := m.mayGrant
	if c.Stage == Wanted {
		could = m.mayVoteFor
	}
	if m.serving || !m.hasQuorum(m.reachable) {
		return false
	}
	stuck := c.Stage == Open && m.cfg.Lease.Length > 0 && m.now > m.since+2*(m.cfg.Lease.Wait()+m.cfg.ElectionTimeout)
	return stuck || !m.hasQuorum(func(p PeerID) bool { return m.reachable(p) && could(c, p) })
}

func (m *Machine) mayVoteFor(c Record, p PeerID) bool {
	at := m.peers[p]
	switch {
	case !c.Voters.Same(m.voters):
		return false
	case at == nil || at.vote == nil || at.vote.Term == c.Term:
		return true
	}
	return max(at.vote.Term.N, at.vote.Passed) < c.Term.N && max(at.vote.Epoch, m.knownEpoch()) < c.Epoch
}

func (m *Machine) mayGrant(c Record, p PeerID) bool {
	at := m.peers[p]
	return at == nil || at.vote == nil || at.vote.Term.N <= c.Term.N
}

// backOff restarts the claim after a delay, which differs between candidates to avoid repeated split votes.
func (m *Machine) backOff() {
	rank := 0
	for p := range m.peers {
		if p < m.cfg.Self {
			rank++
		}
	}
	m.mine, m.retry = Term{}, m.now+m.cfg.ElectionTimeout*time.Duration(rank+1)/4
}

func (m *Machine) setStage(c Record, stage Stage, positions []Position) {
	c.Stage, c.Positions = stage, positions
	m.claiming = m.write(c)
}

// end fences the logs and withdraws the claim.
func (m *Machine) end(c Record, why string) {
	m.fence(c.Term, why)
	m.mine, m.override = Term{}, nil
	m.setStage(c, Withdrawn, nil)
}

// promised reports whether this peer and all reachable holders have promised. It waits at most ElectionTimeout for other
// holders.
func (m *Machine) promised(c Record) bool {
	for _, p := range m.cfg.Holders {
		at := m.peers[p]
		done := at != nil && at.promise != nil && at.promise.Term == c.Term
		late := p != m.cfg.Self && m.now >= m.elected+m.cfg.ElectionTimeout
		if !done && !late && m.reachable(p) {
			return false
		}
	}
	return true
}

// plan emits the Opening, or restarts the claim if a holder knows a later epoch.
func (m *Machine) plan(c Record) {
	var plans []Plan
	sources := m.sources(c.Term)
	for _, log := range m.logs() {
		p := planning{log: log, self: m.cfg.Self, epoch: c.Epoch, margin: m.cfg.Margin, sources: sources[log], known: m.known[log]}
		if slices.ContainsFunc(p.sources, func(s Source) bool { return s.Position.Epochs.Latest().Number >= c.Epoch }) {
			m.backOff()
			return
		}
		plans = append(plans, p.plan())
	}
	m.planned = true
	m.do(Opening{Term: c.Term, Plans: plans, Note: m.known[NoteLog], Overridden: m.override != nil})
}

// logs returns the configured logs and those that masters have added. A log is never written before a majority knows of
// it.
func (m *Machine) logs() []string {
	logs := slices.Clone(m.cfg.Logs)
	configured := make(map[string]bool, len(logs))
	for _, log := range logs {
		configured[log] = true
	}
	for _, r := range m.knownPositions() {
		if r.Note == "" && !configured[r.Log] {
			logs = append(logs, r.Log)
		}
	}
	return logs
}

// sources returns the holders that promised a term, with their positions, by log.
func (m *Machine) sources(t Term) map[string][]Source {
	sources := map[string][]Source{}
	for p, at := range m.peers {
		if at.promise == nil || at.promise.Term != t {
			continue
		}
		for _, r := range at.promise.Positions {
			sources[r.Log] = append(sources[r.Log], Source{Peer: p, Position: r})
		}
	}
	return sources
}

// ready moves the claim to Open, and requests the lease with these tables and offsets. An epoch that was recorded
// before a majority knew of it could conflict with that of the next term.
func (m *Machine) ready(e Ready) {
	c := m.own().claim
	if !m.planned || m.claiming != nil || c == nil || c.Stage != Elected || e.Term != m.mine || c.Term != m.mine ||
		m.intent != claims || checkPositions(e.Positions) != "" {
		return
	}
	m.since = m.now
	m.want(e.Positions)
	m.setStage(*c, Open, e.Positions)
}
