package vote

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/geo/lease"
)

// Config configures a peer's Machine for one target.
type Config struct {
	Self   PeerID
	Target Target
	// Voters is the initial configuration. The peer's records take precedence.
	Voters Voters
	// Logs are the target's logs, or none if it is only a decision. Holders are the peers that store them.
	Logs    []string
	Holders []PeerID
	// Lease must be the same at all peers.
	Lease lease.Options
	// Started is no earlier than the start of this process, on Step's clock. Incarnation is a number that is unique among this
	// peer's processes.
	Started     time.Duration
	Incarnation uint64
	// PeerTimeout is the timeout after which a peer counts as unreachable. ElectionTimeout scales the delay before a failed claim
	// is retried, and bounds the wait for a reachable holder.
	PeerTimeout, ElectionTimeout time.Duration
	// Margin is the number of entries that the logs can accept in 10 s at peak rate. It is raised to MinMargin.
	Margin uint64
	// Abstain is the reason why this peer must not vote: its control log may have lost durable records, as with a new
	// or restored disk. It can vote again under another name, or after it was removed from the voters and added again
	// with a new data directory.
	Abstain string
}

func (c Config) problem() string {
	switch {
	case !validName(string(c.Self)) || !validName(string(c.Target)):
		return fmt.Sprintf("the peer %.40q or the target %.40q has an invalid name", c.Self, c.Target)
	case len(c.Voters.Members) == 0:
		return "there are no voters"
	case len(c.Logs) > MaxLogs:
		return fmt.Sprintf("%d logs exceed the limit of %d: split the target", len(c.Logs), MaxLogs)
	case c.Incarnation >= maxNumber:
		return "its incarnation number is out of range"
	case c.PeerTimeout <= 0 || c.ElectionTimeout <= 0:
		return "PeerTimeout and ElectionTimeout must be positive"
	}
	if problem := checkVoters(c.Voters); problem != "" {
		return problem
	}
	if err := c.Lease.Validate(); err != nil {
		return err.Error()
	}
	for _, log := range c.Logs {
		if !validName(log) {
			return fmt.Sprintf("a log has the invalid name %.40q", log)
		}
	}
	return ""
}

// peer is the known state of a peer, or of this one.
type peer struct {
	claim, vote, promise *Record // durable
	lastSeen             time.Duration
	answers              bool // seen, and not excluded by an override since
}

// Machine is one peer's election state for one target. It is not safe for concurrent use.
type Machine struct {
	cfg     Config
	now     time.Duration
	peers   map[PeerID]*peer
	known   map[string]Position // offsets that any writer may have used
	actions []Action
	writes  uint64

	voterState
	holderState
	claimState
}

// New restores a Machine from the records of the local control log, in order. Records of other targets are ignored. The
// error wraps ErrConfig.
func New(cfg Config, own []Record) (*Machine, error) {
	if problem := cfg.problem(); problem != "" {
		return nil, fmt.Errorf("%w: %s", ErrConfig, problem)
	}
	m := &Machine{cfg: cfg, now: cfg.Started, peers: map[PeerID]*peer{}, known: map[string]Position{}}
	m.voters = cfg.Voters
	m.granter = lease.NewGranter(cfg.Lease, cfg.Started)
	m.lease = lease.NewHolder(cfg.Lease)
	for _, r := range own {
		m.take(cfg.Self, r)
	}
	if vote := m.own().vote; vote != nil && vote.Voters.Version >= m.voters.Version {
		m.voters = vote.Voters
		m.passed = vote.Passed
		m.next = nil
	}
	return m, nil
}

// Step applies an event and returns the actions to execute, in order. now is a reading of a monotonic clock (see
// lease/clock), later than Config.Started. Invalid events are ignored.
func (m *Machine) Step(now time.Duration, event Event) []Action {
	m.now = max(m.now, now)
	m.actions = nil
	switch e := event.(type) {
	case Read:
		m.read(e)
	case Written:
		m.written(e.ID)
	case Heartbeat:
		m.markSeen(e.From)
	case Requested:
		m.onRequest(e)
	case Granted:
		m.granted(e)
	case Frozen:
		m.frozen(e)
	case Ready:
		m.ready(e)
	case Raise:
		m.raise(e.Positions)
	case Claim:
		m.claim(e.Override)
	case Withdraw:
		m.withdraw()
	case Reconfigure:
		m.reconfigure(e.Voters)
	}
	m.settle()
	m.consider()
	m.promise()
	m.driveClaim()
	return m.actions
}

func (m *Machine) do(a Action) { m.actions = append(m.actions, a) }

// write emits a Write and returns the pending record.
func (m *Machine) write(r Record) *pending {
	r.Format = format
	r.Target = m.cfg.Target
	r.Peer = m.cfg.Self
	m.writes++
	m.do(Write{ID: m.writes, Record: r})
	return &pending{id: m.writes, record: r}
}

// pending is a record that is not yet known to be on disk.
type pending struct {
	id     uint64
	record Record
}

// written applies a record that has reached the disk.
func (m *Machine) written(id uint64) {
	for _, slot := range []**pending{&m.voting, &m.promising, &m.claiming} {
		if p := *slot; p != nil && p.id == id {
			*slot = nil
			m.take(m.cfg.Self, p.record)
		}
	}
}

// maxPeers limits how many peers are tracked before irrelevant ones are ignored.
const maxPeers = 4 * maxVoters

// read applies a record unless its author is not the owner of the log. It also keeps records of peers that are not
// relevant yet, because they are not delivered again.
func (m *Machine) read(e Read) {
	if e.From == e.Record.Peer && e.From != m.cfg.Self && (m.participates(e.From) || len(m.peers) < maxPeers) {
		m.take(e.From, e.Record)
	}
}

// participates reports whether p takes part in decisions about the target.
func (m *Machine) participates(p PeerID) bool {
	if p == m.cfg.Self || m.voters.Has(p) || slices.Contains(m.voters.Before, p) || slices.Contains(m.cfg.Holders, p) {
		return true
	}
	return m.next != nil && m.next.Has(p)
}

func (m *Machine) markSeen(p PeerID) {
	if p != m.cfg.Self && m.participates(p) {
		m.at(p).lastSeen, m.at(p).answers = m.now, true
	}
}

// reachable reports whether p was seen recently.
func (m *Machine) reachable(p PeerID) bool {
	if p == m.cfg.Self {
		return true
	}
	at, known := m.peers[p]
	return known && at.answers && m.now-at.lastSeen < m.cfg.PeerTimeout
}

func (m *Machine) at(p PeerID) *peer {
	if m.peers[p] == nil {
		m.peers[p] = &peer{}
	}
	return m.peers[p]
}

func (m *Machine) own() *peer { return m.at(m.cfg.Self) }

// take stores a durable record, unless a later one of its kind is known.
func (m *Machine) take(from PeerID, r Record) {
	if r.Target != m.cfg.Target || r.validate() != nil {
		return
	}
	p := m.at(from)
	slot := map[Kind]**Record{KindClaim: &p.claim, KindVote: &p.vote, KindPromise: &p.promise}[r.Kind]
	if old := *slot; old != nil && older(r, *old) {
		return
	}
	*slot = &r
	if r.Kind != KindPromise {
		m.learn(r.Positions)
	}
	// Release only the term that this voter granted: replaying a log repeats the withdrawals of earlier terms.
	if r.Kind == KindClaim && r.Stage == Withdrawn && r.Term == m.lastVote().Term {
		m.granter.Release(m.now, string(from))
	}
}

// older reports whether r precedes s in their author's log.
func older(r, s Record) bool {
	switch {
	case r.Term.N != s.Term.N:
		return r.Term.N < s.Term.N
	case r.Voters.Version != s.Voters.Version:
		return r.Voters.Version < s.Voters.Version
	}
	return stages[r.Stage] < stages[s.Stage]
}

// learn merges offsets that writers may have used into m.known.
func (m *Machine) learn(positions []Position) {
	for _, r := range positions {
		if _, there := m.known[r.Log]; there || len(m.known) < MaxLogs {
			m.known[r.Log] = m.known[r.Log].Merge(r)
		}
	}
}

func (m *Machine) knownPositions() []Position {
	positions := make([]Position, 0, len(m.known))
	for _, r := range m.known {
		positions = append(positions, r)
	}
	slices.SortFunc(positions, func(a, b Position) int { return cmp.Compare(a.Log, b.Log) })
	return positions
}
