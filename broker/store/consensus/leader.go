package consensus

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"geomq/broker/store/shard"
)

const (
	// maxBatchesInFlight lets the followers sync one batch while the next is on its way. More would only make the batches smaller.
	maxBatchesInFlight = 2
	// A leader asks a quorum every confirmTicks whether it still leads, and Leads trusts the answer for leaseDuration.
	confirmTicks  = 2
	leaseDuration = time.Second
)

// leader is the state of a term in which this member has had a Writer.
type leader struct {
	term uint64
	// successor is the member to which the leadership goes once the Writer is drained, or 0.
	successor uint64
	// rounds are the requests for a read index that have not been completed, oldest first.
	rounds    []readRound
	lastRound uint64
	membership
	followerTracker
}

// readRound is one request for a read index. Its answer also serves the reads of earlier rounds, because it is newer than they are.
type readRound struct {
	number uint64
	sentAt time.Time
	reads  []func(error)
	// index is the entry that the reads wait for, or 0 until a quorum has answered.
	index uint64
}

func (m *Member) isLeader() bool { return m.node.BasicStatus().RaftState == raft.StateLeader }

// checkLeadership ends the Writer if its term has ended.
func (m *Member) checkLeadership() {
	if m.Writer() != nil && (!m.isLeader() || m.node.BasicStatus().GetTerm() != m.term) {
		m.resign()
	}
}

func (m *Member) resign() {
	m.Resign()
	rounds := m.rounds
	m.leader = leader{lastRound: m.lastRound}
	for _, round := range rounds {
		for _, done := range round.reads {
			done(shard.ErrNotLeader)
		}
	}
}

// updateLeadership creates the Writer once a leader has applied all entries, including one of its own term. Raft must have no Ready.
func (m *Member) updateLeadership() {
	status := m.node.BasicStatus()
	last := m.storage.last()
	isReady := m.isLeader() && status.LeadTransferee == raft.None && last == m.Applied() && last.Term == status.GetTerm()
	if m.Writer() == nil && isReady {
		m.term = last.Term
		m.confirmedAt.Store(new(m.now))
		m.publishFollowers()
		m.Lead(m.term)
	}
}

// propose passes the Writer's batches to Raft, and hands the leadership over after the last one.
func (m *Member) propose() {
	m.checkLeadership() // an entry in a later term would be taken for another Writer's
	w := m.Writer()
	if w == nil {
		return
	}
	for data := m.Propose(maxBatchesInFlight); data != nil; data = m.Propose(maxBatchesInFlight) {
		if err := m.node.Propose(data); err != nil {
			m.resign()
			return
		}
	}
	if m.successor == raft.None {
		return
	}
	w.Lock()
	isDrained := w.Drain()
	w.Unlock()
	if successor := m.successor; isDrained {
		m.resign()
		m.sendHeld()
		m.node.TransferLeader(successor)
	}
}

func (m *Member) tickLeader() {
	if m.isLeader() {
		m.quietTicks = 0
	}
	m.checkLeadership()
	if m.Writer() == nil {
		return
	}
	if m.ticks%confirmTicks == 0 {
		m.beginRound(nil)
	}
	m.Writer().SetPeersFull(m.needsFullDisk())
	m.publishFollowers()
	m.reconcile()
}

// needsFullDisk reports whether a quorum needs a voter whose disk is nearly full. If producers filled it, not even a trim could commit.
func (m *Member) needsFullDisk() bool {
	var voters, full, healthy int
	for _, member := range m.Members() {
		switch {
		case member.Learner:
			continue
		case m.peers[member.ID].diskFull:
			full++
		case m.isFollowing(member.ID):
			healthy++
		}
		voters++
	}
	return full > 0 && healthy <= voters/2
}

// Transfer hands the leadership to the voter of another broker, or to any if broker is "". The Writer first applies what it has
// accepted. Transfer does nothing unless this member leads and such a voter follows it. If that fails to take over, this member
// gets a new Writer.
func (m *Member) Transfer(broker string) {
	m.post(0, func() error {
		if m.Writer() != nil && m.successor == raft.None {
			m.successor = m.chooseSuccessor(broker)
		}
		return nil
	})
}

// Confirm calls done with nil once this copy has every entry that was committed before the call, or with shard.ErrNotLeader. done
// runs on the loop, and must not block.
func (m *Member) Confirm(done func(error)) {
	m.mu.Lock()
	isClosed := m.closed
	if !isClosed {
		m.waitingReads = append(m.waitingReads, done)
	}
	m.mu.Unlock()
	if isClosed {
		done(shard.ErrNotLeader)
	}
	m.Wake()
}

// Leads reports whether a quorum has followed this member within the last second. Only Confirm proves that it still does.
func (m *Member) Leads(now time.Time) bool {
	return m.Writer() != nil && now.Sub(*m.confirmedAt.Load()) < leaseDuration
}

func (m *Member) takeReads() {
	m.mu.Lock()
	reads := m.waitingReads
	m.waitingReads = nil
	m.mu.Unlock()
	if len(reads) == 0 {
		return
	}
	m.checkLeadership()
	if m.Writer() != nil {
		m.beginRound(reads)
		return
	}
	for _, done := range reads {
		done(shard.ErrNotLeader)
	}
}

// beginRound asks for a read index. Each round has a new context, and the periodic ones stand in for any that Raft has lost.
func (m *Member) beginRound(reads []func(error)) {
	m.lastRound++
	m.rounds = append(m.rounds, readRound{number: m.lastRound, sentAt: m.now, reads: reads})
	m.node.ReadIndex(binary.LittleEndian.AppendUint64(nil, m.lastRound))
}

// completeReads notes the answers to rounds, and ends those whose index has been applied.
func (m *Member) completeReads(states []raft.ReadState) {
	for _, state := range states {
		number := binary.LittleEndian.Uint64(state.RequestCtx)
		for i := range m.rounds {
			if round := &m.rounds[i]; round.number <= number && round.index == 0 {
				round.index = state.Index
			}
		}
	}
	for len(m.rounds) > 0 && m.rounds[0].index != 0 && m.rounds[0].index <= m.Applied().Index {
		round := m.rounds[0]
		m.rounds = slices.Delete(m.rounds, 0, 1)
		m.confirmedAt.Store(&round.sentAt)
		for _, done := range round.reads {
			done(nil)
		}
	}
}
