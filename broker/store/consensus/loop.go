package consensus

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
)

const (
	// compactTicks is the longest time between two compactions of the entries in memory.
	compactTicks = 10
	// minTailShare is the fraction of Config.TailBytes that every member keeps.
	minTailShare = 16
)

// Tick implements shard.Driver.
func (m *Member) Tick(now time.Time) {
	m.now = now
	m.ticks++
	m.quietTicks++
	m.Shard.Tick(now)
	maps.DeleteFunc(m.peers, func(_ uint64, p peer) bool { return m.ticks-p.tick > electionTicks })
	if !m.frozen() {
		if m.pacer.tick(m.ticks, m.node.BasicStatus().Lead != raft.None) {
			m.node.Tick()
		}
		m.sendHeld()
		m.tickLeader()
		m.tickCopier()
	}
	m.tickProber()
	if m.ticks%compactTicks == 0 {
		m.compact()
	}
}

// Process implements shard.Driver.
func (m *Member) Process() error {
	if m.ended == nil {
		m.ended = m.process()
	}
	return m.ended
}

func (m *Member) process() error {
	m.mu.Lock()
	inbox := m.inbox
	m.inbox = nil
	m.inboxBytes = 0
	m.mu.Unlock()
	for _, f := range inbox {
		if err := f(); err != nil {
			return err
		}
	}
	if err := m.Advance(); err != nil {
		return err
	}
	m.takeReads()
	if m.frozen() {
		return nil
	}
	m.propose()
	if !m.node.HasReady() {
		m.updateLeadership()
		return nil
	}
	m.Wake() // the Ready may make more work possible, but new input comes first
	return m.handleReady()
}

func (m *Member) receive(msg *message) error {
	identity := m.Identity()
	switch {
	case msg.kind == kindProbe:
		return m.receiveProbe(msg)
	case msg.to != identity.ID: // it is for an earlier member of this broker
		return nil
	case msg.kind == kindReport:
		return m.receiveReport(msg)
	case msg.kind == kindRemoved:
		return m.receiveRemoved(msg)
	case msg.generation.Compare(identity.Promise) < 0:
		return nil
	case msg.generation != identity.Generation:
		if err := m.adopt(msg.generation); err != nil {
			return err
		}
	}
	m.peers[msg.from] = peer{broker: msg.broker, tick: m.ticks, diskFull: msg.diskFull}
	switch msg.kind {
	case kindRaft:
		return m.receiveRaft(msg)
	case kindCopyRequest, kindRepairRequest:
		m.receiveRequest(msg)
	case kindCopyResponse:
		return m.receiveCopy(&msg.response)
	case kindRepairResponse:
		m.receiveRepair(&msg.response)
	}
	return nil
}

func (m *Member) receiveRaft(msg *message) error {
	m.pacer.heard = true
	rm := msg.raft
	t := rm.GetType()
	isFromLeader := t == raftpb.MsgApp || t == raftpb.MsgHeartbeat || t == raftpb.MsgSnap
	isCurrent := isFromLeader && rm.GetTerm() >= m.node.BasicStatus().GetTerm()
	m.noteSilence(rm)
	if isCurrent {
		m.quietTicks = 0
	}
	switch {
	case isCurrent && t == raftpb.MsgHeartbeat && m.storage.isMissing(rm.GetCommit(), rm.GetLogTerm()):
		// A heartbeat commits only entries that this ID has acknowledged.
		reason := fmt.Errorf("it has acknowledged entry %d, which its log does not have", rm.GetCommit())
		return m.rejoin(reason, m.storage.after(m.Applied().Index))
	case t == raftpb.MsgHeartbeat && rm.GetLogTerm() == 0: // the entry cannot be checked, and a snapshot will replace it
		rm.Commit = nil
	case t == raftpb.MsgSnap && rm.GetSnapshot().GetMetadata().GetIndex() > m.Applied().Index:
		if !isCurrent {
			return nil
		}
		return m.beginCatchUp(msg)
	case t == raftpb.MsgApp && m.Behind(): // the leader sends it again
		return nil
	}
	_ = m.node.Step(rm) // it refuses the responses of removed members
	return nil
}

// noteSilence passes the time since the previous heartbeat, or at a leader since the previous response, to the pacer. Only a gap within
// one term counts, so the failure of a leader does not slow down the election after the next one.
func (m *Member) noteSilence(rm *raftpb.Message) {
	if rm.GetType() != raftpb.MsgHeartbeat && rm.GetType() != raftpb.MsgHeartbeatResp {
		return
	}
	status := m.node.BasicStatus()
	isHeartbeat := rm.GetType() == raftpb.MsgHeartbeat && rm.GetFrom() == status.Lead
	isResponse := rm.GetType() == raftpb.MsgHeartbeatResp && m.isLeader()
	if rm.GetTerm() != status.GetTerm() || !(isHeartbeat || isResponse) {
		return
	}
	if m.heartbeatTerm == rm.GetTerm() {
		m.pacer.received(m.ticks - m.heartbeatTick)
	}
	m.heartbeatTerm = rm.GetTerm()
	m.heartbeatTick = m.ticks
}

// handleReady does what Raft asks for. The order matters:
//
//  1. A leader's appends and heartbeats leave, so that the followers sync while it does.
//  2. A snapshot goes into the manifest, and then entries and the hard state into the WAL, which is synced.
//  3. Votes and acknowledgements leave.
//  4. Committed entries are applied. Those that were synced before this Ready need not wait for step 2, unless they change the
//     members: after a crash, an older commit index could bring back a configuration that no longer overlaps the current one.
func (m *Member) handleReady() error {
	rd := m.node.Ready()
	m.checkLeadership()
	if slices.ContainsFunc(rd.Messages, func(rm *raftpb.Message) bool { return rm.GetType() == raftpb.MsgPreVote }) {
		m.pacer.campaigned()
	}
	for _, rm := range rd.Messages {
		if mayPrecedeSync(rm) {
			m.sendRaft(rm)
		}
	}

	committed := rd.CommittedEntries
	changesMembers := slices.ContainsFunc(committed, func(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryNormal })
	if m.Writer() != nil && !changesMembers && len(committed) > 0 && isBefore(committed, rd.Entries) {
		if err := m.apply(committed); err != nil {
			return err
		}
		committed = nil
	}
	if err := m.save(&rd, rd.MustSync || changesMembers); err != nil {
		return err
	}
	for _, rm := range rd.Messages {
		if !mayPrecedeSync(rm) {
			m.sendRaft(rm)
		}
	}
	if err := m.apply(committed); err != nil {
		return err
	}

	m.node.Advance(rd)
	m.completeReads(rd.ReadStates)
	if rd.SoftState != nil || changesMembers || !raft.IsEmptySnap(rd.Snapshot) {
		m.publishStatus()
	}
	if m.storage.appended > m.cfg.TailBytes/minTailShare {
		m.compact()
	}
	return nil
}

func mayPrecedeSync(rm *raftpb.Message) bool {
	return rm.GetType() == raftpb.MsgApp || rm.GetType() == raftpb.MsgHeartbeat
}

func isBefore(committed, unsaved []*raftpb.Entry) bool {
	return len(unsaved) == 0 || committed[len(committed)-1].GetIndex() < unsaved[0].GetIndex()
}

func (m *Member) save(rd *raft.Ready, sync bool) error {
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := m.install(); err != nil {
			return err
		}
	}
	if rd.HardState == nil && len(rd.Entries) == 0 && !sync {
		return nil
	}
	if err := m.WAL().Save(rd.HardState, rd.Entries); err != nil {
		return err
	}
	if sync {
		if err := m.WAL().Sync(); err != nil {
			return err
		}
	}
	return m.storage.Append(rd.Entries)
}

func (m *Member) apply(entries []*raftpb.Entry) error {
	for _, e := range entries {
		m.catchUp = nil // the entry could undo what it has done
		data := e.GetData()
		if e.GetType() != raftpb.EntryNormal {
			m.applyChange(data)
			data = nil
		}
		if err := m.Apply(wal.Position{Index: e.GetIndex(), Term: e.GetTerm()}, data); err != nil {
			return err
		}
	}
	return nil
}

// sendRaft sends a message of Raft. An append that only announces a commit waits for the next tick, because the next batch usually
// announces it sooner, and a lone producer would otherwise wait for two round trips per message.
func (m *Member) sendRaft(rm *raftpb.Message) {
	switch rm.GetType() {
	case raftpb.MsgApp:
		m.held = slices.DeleteFunc(m.held, func(held *raftpb.Message) bool { return held.GetTo() == rm.GetTo() })
		if !m.cfg.AnnounceCommits && len(rm.GetEntries()) == 0 && m.progress(rm.GetTo()).State == tracker.StateReplicate {
			m.held = append(m.held, rm)
			return
		}
	case raftpb.MsgHeartbeat:
		// Raft ignores the term, and would have a reverted follower commit whatever entry it has at that index.
		term, _ := m.storage.Term(rm.GetCommit()) // it is 0 if the entry is no longer in memory
		rm.LogTerm = new(term)
	case raftpb.MsgSnap:
		m.watchSnapshot(rm.GetTo())
	}
	m.transmit(rm)
}

func (m *Member) sendHeld() {
	for _, rm := range m.held {
		m.transmit(rm)
	}
	m.held = nil
}

func (m *Member) transmit(rm *raftpb.Message) {
	m.send(&message{kind: kindRaft, broker: m.brokerOf(rm.GetTo()), to: rm.GetTo(), raft: rm})
}

// progress returns what a leader knows of a member.
func (m *Member) progress(id uint64) (found tracker.Progress) {
	m.node.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		if other == id {
			found = pr
		}
	})
	return found
}

// compact drops the entries that no follower can still use.
func (m *Member) compact() {
	needed := uint64(math.MaxUint64)
	if m.isLeader() {
		first, _ := m.storage.FirstIndex()
		m.node.WithProgress(func(_ uint64, _ raft.ProgressType, pr tracker.Progress) {
			if has := max(pr.Match, pr.PendingSnapshot); has+1 >= first {
				needed = min(needed, has)
			}
		})
	}
	m.storage.compact(needed, m.cfg.TailBytes/minTailShare, m.cfg.TailBytes)
}

var _ shard.Driver = (*Member)(nil)
