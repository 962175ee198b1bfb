package consensus

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"geomq/broker/store/shard"
)

// membership is a leader's state for changing the members.
type membership struct {
	// announced has, by broker, the ID of the last probe since that broker's member was changed.
	announced map[string]uint64
	// changing is set while a change is in flight.
	changing bool
	// lastCommit is the commit index at the previous tick.
	lastCommit uint64
}

// announce notes that a broker has a member without a leader.
func (m *Member) announce(broker string, id uint64) {
	if m.announced == nil {
		m.announced = map[string]uint64{}
	}
	m.announced[broker] = id
}

func (m *Member) isPlaced(broker string) bool { return slices.Contains(m.placement.Brokers, broker) }

// reconcile proposes the next change towards the placement.
func (m *Member) reconcile() {
	caughtUpAt := m.lastCommit
	m.lastCommit = m.node.BasicStatus().GetCommit()
	if m.changing || m.successor != raft.None || len(m.placement.Brokers) == 0 {
		return
	}
	t, member, found := m.nextChange(caughtUpAt)
	switch {
	case !found:
	case member.ID == m.Identity().ID: // its successor removes it
		m.successor = m.chooseSuccessor("")
	default:
		delete(m.announced, member.Broker)
		err := m.node.ProposeConfChange(&raftpb.ConfChange{Type: t.Enum(), NodeId: new(member.ID), Context: []byte(member.Broker)})
		m.changing = err == nil
	}
}

// nextChange chooses a change. A probe may be old, so it only ever adds or replaces a learner. A voter is removed only after
// another has taken its place by catching up. A broker has one learner at a time, so of its two voters the later one is alive.
func (m *Member) nextChange(caughtUpAt uint64) (t raftpb.ConfChangeType, _ shard.Member, found bool) {
	members := m.Members()
	for i, member := range members {
		announced := m.announced[member.Broker]
		pr := m.progress(member.ID)
		isReplaced := slices.ContainsFunc(members[i+1:], func(later shard.Member) bool { return later.Broker == member.Broker && !later.Learner })
		switch {
		case !member.Learner && isReplaced:
			return raftpb.ConfChangeRemoveNode, member, true
		case !member.Learner:
		case !m.isPlaced(member.Broker), announced != 0 && announced != member.ID, pr.Match == 0 && m.hasFollowingVoter(member.Broker):
			return raftpb.ConfChangeRemoveNode, member, true
		case m.isFollowing(member.ID) && caughtUpAt > 0 && pr.Match >= caughtUpAt:
			return raftpb.ConfChangeAddNode, member, true
		}
	}
	for _, broker := range m.placement.Brokers {
		if id := m.announced[broker]; id != 0 && m.member(id) == nil {
			return raftpb.ConfChangeAddLearnerNode, shard.Member{ID: id, Broker: broker}, true
		}
	}
	for _, member := range members {
		if !m.isPlaced(member.Broker) && m.maySpare(member) {
			return raftpb.ConfChangeRemoveNode, member, true
		}
	}
	return 0, shard.Member{}, false
}

// isFollowing reports whether a member is this leader, or is alive and takes its entries.
func (m *Member) isFollowing(id uint64) bool {
	_, isAlive := m.peers[id]
	return id == m.Identity().ID || (isAlive && m.progress(id).State == tracker.StateReplicate)
}

func (m *Member) hasFollowingVoter(broker string) bool {
	return slices.ContainsFunc(m.Members(), func(member shard.Member) bool {
		return member.Broker == broker && !member.Learner && m.isFollowing(member.ID)
	})
}

// maySpare reports whether a voter that is not placed may go. Each placed broker must have a voter that follows. If this copy is
// damaged, the new members have copied the damage, and the voter may have the only intact entries.
func (m *Member) maySpare(voter shard.Member) bool {
	for _, broker := range m.placement.Brokers {
		if !m.hasFollowingVoter(broker) {
			return false
		}
	}
	isLost := !slices.Contains(m.placement.Region, voter.Broker)
	return isLost || len(m.Repairs(0)) == 0
}

// chooseSuccessor returns the most advanced other voter of a broker, or of any placed broker if that is "". It returns 0 if there is none.
func (m *Member) chooseSuccessor(broker string) (id uint64) {
	longest := uint64(0)
	for _, member := range m.Members() {
		pr := m.progress(member.ID)
		isWanted := member.Broker == broker || (broker == "" && m.isPlaced(member.Broker))
		isEligible := member.Broker != m.cfg.Broker && !member.Learner && m.isFollowing(member.ID)
		if isWanted && isEligible && pr.Match > longest {
			id = member.ID
			longest = pr.Match
		}
	}
	return id
}

// applyChange applies a committed change of the members. Every member ignores an invalid one, at which Raft would panic.
func (m *Member) applyChange(data []byte) {
	m.changing = false
	change := new(raftpb.ConfChange)
	if proto.Unmarshal(data, change) != nil {
		return
	}
	id := change.GetNodeId()
	existing := m.member(id)
	others := slices.DeleteFunc(slices.Clone(m.Members()), func(member shard.Member) bool { return member.ID == id })
	hasOtherVoter := slices.ContainsFunc(others, func(member shard.Member) bool { return !member.Learner })
	switch t := change.GetType(); {
	case t == raftpb.ConfChangeAddLearnerNode && existing == nil && id != raft.None:
		m.SetMembers(append(others, shard.Member{ID: id, Broker: string(change.GetContext()), Learner: true}))
	case t == raftpb.ConfChangeAddNode && existing != nil && existing.Learner:
		m.SetMembers(append(others, shard.Member{ID: id, Broker: existing.Broker}))
	case t == raftpb.ConfChangeRemoveNode && existing != nil && hasOtherVoter:
		m.SetMembers(others)
	default:
		return
	}
	m.node.ApplyConfChange(change)
}

// dismiss notifies the sender of a probe that it is not needed, if the committed configuration says so.
func (m *Member) dismiss(probe *message) {
	if len(m.placement.Brokers) > 0 && !m.isPlaced(probe.broker) && m.member(probe.from) == nil {
		m.send(&message{kind: kindRemoved, broker: probe.broker, to: probe.from, report: report{Last: m.Applied()}})
	}
}

// receiveRemoved ends a member that is neither placed nor listed. The sender may be a deposed leader, or the message old. But if
// this member had been added after the sender's entry, and promoted, then its log would be beyond that entry.
func (m *Member) receiveRemoved(msg *message) error {
	theirs := rank{generation: msg.generation, last: msg.report.Last}
	own := rank{generation: m.Identity().Generation, last: m.storage.last()}
	switch {
	case len(m.placement.Brokers) == 0, m.isPlaced(m.cfg.Broker), own.compare(theirs) > 0:
		return nil
	case own.generation != theirs.generation && own.last.Index > 0:
		return ErrSuperseded
	}
	return ErrRemoved
}
