package consensus

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
)

// A member without a leader probes all brokers of the region, and each replies with a report. A leader learns of new members that
// way. If all reports together show that no election can succeed, the member with the best log founds a new generation:
//
//  1. It promises a generation above all that it has seen, and probes again.
//  2. Each member that sees the promise makes it too, before it replies. From then on its log is final.
//  3. If all members have made that promise, and the proposer's log is still the best, it founds the generation. Otherwise the member
//     with the best log begins again.
//
// Since every member takes part, at most one generation can commit at a time, and the founder has every committed entry that
// any WAL still has. A founding that was not necessary therefore loses nothing. But if the lost members had elected a leader without
// the founder, its last entries may be ones that they had replaced, and nothing shows that.
const (
	// leaderlessTicks is the time without a leader after which a member probes, and probeTicks the time between its probes.
	leaderlessTicks = 2*electionTicks + 2
	probeTicks      = 2
)

// report describes a broker's member. The header of its message has the ID and the generation.
type report struct {
	// Round is that of the probe.
	Round   uint64
	Promise shard.Generation
	// Last is the last entry of the log.
	Last wal.Position
	// Voters are those of the applied configuration.
	Voters    []uint64 `json:",omitzero"`
	HasLeader bool     `json:",omitzero"`
}

// rank orders logs as an election would, across generations.
type rank struct {
	generation shard.Generation
	last       wal.Position
}

func (r rank) compare(other rank) int {
	if r.last.Index == 0 || other.last.Index == 0 { // an empty log has nothing of its generation
		return cmp.Compare(r.last.Index, other.last.Index)
	}
	return cmp.Or(r.generation.Compare(other.generation), cmp.Compare(r.last.Term, other.last.Term), cmp.Compare(r.last.Index, other.last.Index))
}

func rankOf(report *message) rank {
	return rank{generation: report.generation, last: report.report.Last}
}

// prober collects the reports of one round.
type prober struct {
	// round is random, so that no report from before a start counts. It is 0 between rounds.
	round   uint64
	reports map[string]*message
}

func (m *Member) isLeaderless() bool { return m.frozen() || m.quietTicks >= leaderlessTicks }

func (m *Member) ownReport(k kind, round uint64) *message {
	identity := m.Identity()
	r := report{Round: round, Promise: identity.Promise, Last: m.storage.last(), HasLeader: !m.isLeaderless()}
	r.Voters = m.storage.metadata().GetConfState().GetVoters()
	return &message{kind: k, broker: m.cfg.Broker, from: identity.ID, generation: identity.Generation, report: r}
}

func (m *Member) tickProber() {
	switch {
	case !m.isLeaderless() || len(m.placement.Brokers) == 0:
		m.prober = prober{}
	case m.round == 0 || m.ticks%probeTicks == 0:
		m.probe()
	}
}

func (m *Member) probe() {
	if m.round == 0 {
		m.prober = prober{round: shard.NewID(), reports: map[string]*message{}}
	}
	for _, broker := range m.placement.Region {
		probe := m.ownReport(kindProbe, m.round)
		probe.broker = broker
		m.send(probe)
	}
	m.post(0, m.evaluate) // a region may have no other broker
}

// notePromise joins a founding that the sender of a probe or of a report takes part in. A broker outside the region may have
// a promise from before it was declared lost.
func (m *Member) notePromise(msg *message) error {
	promise := msg.report.Promise
	isFounding := promise != msg.generation && slices.Contains(m.placement.Region, msg.broker)
	if !isFounding || promise.Compare(m.Identity().Promise) <= 0 {
		return nil
	}
	return m.promise(promise)
}

func (m *Member) promise(g shard.Generation) error {
	m.resign()
	m.catchUp = nil
	m.prober = prober{}
	err := m.Promise(g)
	m.publishStatus()
	return err
}

func (m *Member) receiveProbe(probe *message) error {
	if err := m.notePromise(probe); err != nil {
		return err
	}
	reply := m.ownReport(kindReport, probe.report.Round)
	reply.broker = probe.broker
	reply.to = probe.from
	m.send(reply)
	if m.Writer() != nil {
		m.announce(probe.broker, probe.from)
		m.dismiss(probe)
	}
	return nil
}

func (m *Member) receiveReport(msg *message) error {
	if err := m.notePromise(msg); err != nil {
		return err
	}
	if m.round == 0 || msg.report.Round != m.round {
		return nil
	}
	m.reports[msg.broker] = msg
	return m.evaluate()
}

// evaluate ends the round once all brokers have reported, and takes the next step of a founding if that is this member's turn.
func (m *Member) evaluate() error {
	if m.round == 0 || !m.isLeaderless() {
		return nil
	}
	own := m.ownReport(kindReport, m.round)
	members := []*message{own}
	for _, broker := range m.placement.Region {
		r := m.reports[broker]
		switch {
		case broker == m.cfg.Broker:
		case r == nil, r.from == 0 && m.isPlaced(broker): // the second is about to create its member
			return nil
		case r.from != 0:
			members = append(members, r)
		}
	}
	m.prober = prober{}
	if slices.MaxFunc(members, m.compareFounders) != own {
		return nil
	}

	newest := slices.MaxFunc(members, func(a, b *message) int { return a.report.Promise.Compare(b.report.Promise) }).report.Promise
	isFounding := newest != own.generation
	isUnanimous := !slices.ContainsFunc(members, func(r *message) bool { return r.report.Promise != newest })
	switch {
	case !isFounding && slices.ContainsFunc(members, func(r *message) bool { return r.report.HasLeader || canWin(r, members) }):
		return nil
	case !isFounding || newest.Founder != own.from:
		if err := m.promise(shard.Generation{Number: newest.Number + 1, Founder: own.from}); err != nil {
			return err
		}
		m.probe()
	case isUnanimous:
		return m.found(members)
	}
	return nil
}

// compareFounders prefers the better log, and then the broker that the placement names first.
func (m *Member) compareFounders(a, b *message) int {
	position := func(r *message) uint { return uint(slices.Index(m.placement.Brokers, r.broker)) } // -1 becomes the last
	return cmp.Or(rankOf(a).compare(rankOf(b)), cmp.Compare(position(b), position(a)), cmp.Compare(b.broker, a.broker))
}

// canWin reports whether a candidate could be elected by its own configuration, given the members that exist.
func canWin(candidate *message, members []*message) bool {
	voters := candidate.report.Voters
	votes := 0
	for _, r := range members {
		if slices.Contains(voters, r.from) && rankOf(r).compare(rankOf(candidate)) <= 0 {
			votes++
		}
	}
	return slices.Contains(voters, candidate.from) && candidate.generation == candidate.report.Promise && votes > len(voters)/2
}

// found begins the promised generation. Any entry of the log may have been committed, so all are applied. The snapshot is at a
// new position, so the other members have to install it.
func (m *Member) found(members []*message) error {
	for _, e := range m.storage.after(m.Applied().Index) {
		var data []byte
		if e.GetType() == raftpb.EntryNormal {
			data = e.GetData()
		}
		if err := m.Apply(wal.Position{Index: e.GetIndex(), Term: e.GetTerm()}, data); err != nil {
			return err
		}
	}
	var voters []shard.Member
	for _, r := range members {
		if r.broker == m.cfg.Broker || m.isPlaced(r.broker) {
			voters = append(voters, shard.Member{ID: r.from, Broker: r.broker})
		}
	}
	last := m.storage.last()
	if last.Index > 0 {
		m.log.Error("most copies of a shard were lost, so it continues from this broker's; acknowledged messages may be lost, and its logs begin a new epoch")
	}
	at := wal.Position{Index: last.Index + 1, Term: max(last.Term, m.node.BasicStatus().GetTerm()) + 1}
	if err := m.Found(at, voters); err != nil {
		return err
	}
	if err := m.start(wal.Recovered{}); err != nil {
		return err
	}
	return m.node.Campaign()
}

// adopt moves to a generation whose member has called. Entries of an earlier one may conflict with it.
func (m *Member) adopt(g shard.Generation) error {
	if !m.IsEmpty() || m.storage.last().Index > 0 {
		return ErrSuperseded
	}
	err := m.Adopt(g)
	m.publishStatus()
	return err
}
