package consensus

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
)

const (
	// retryTicks is the time after which a request of a catch-up is repeated.
	retryTicks = 5
	// snapshotTicks is the time without such a request after which a leader takes its snapshot for lost.
	snapshotTicks = 4 * retryTicks
	// repairTicks is the time between two requests for a repair, unless the last one has helped.
	repairTicks = 5
)

// copier is the state of the transfers of chunks between members.
type copier struct {
	// catchUp, if not nil, prepares the logs for the snapshot in offer. Raft sees the snapshot only afterwards.
	catchUp *shard.CatchUp
	offer   *message
	retryAt uint64

	// snapshots has, for each follower to which this member has sent one, the tick at which that counts as lost.
	snapshots map[uint64]uint64

	// repairs counts the requests for repairs, so that they take turns among the damaged ranges and among the peers.
	repairs  int
	repairAt uint64
}

func (m *Member) tickCopier() {
	if m.catchUp != nil && m.ticks >= m.retryAt {
		m.requestCopy()
	}
	for _, id := range slices.Sorted(maps.Keys(m.snapshots)) {
		// If the tail has moved on, Raft waits for a report even after the follower has acknowledged the snapshot. After a failure
		// it continues with what the follower has acknowledged, which is right in either case.
		if pr := m.progress(id); pr.Match >= pr.PendingSnapshot || m.ticks >= m.snapshots[id] {
			delete(m.snapshots, id)
			m.node.ReportSnapshot(id, raft.SnapshotFailure)
		}
	}
	if m.catchUp == nil && m.ticks >= m.repairAt {
		m.requestRepair()
	}
}

func (m *Member) watchSnapshot(id uint64) {
	if m.snapshots == nil {
		m.snapshots = map[uint64]uint64{}
	}
	m.snapshots[id] = m.ticks + snapshotTicks
}

func (m *Member) beginCatchUp(offer *message) error {
	snapshot := offer.raft.GetSnapshot()
	if m.catchUp != nil && m.offer.raft.GetTerm() == offer.raft.GetTerm() &&
		m.offer.raft.GetSnapshot().GetMetadata().GetIndex() >= snapshot.GetMetadata().GetIndex() {
		return nil
	}
	if err := m.applyCommitted(offer.raft); err != nil {
		return err
	}
	if snapshot.GetMetadata().GetIndex() <= m.Applied().Index {
		return nil
	}
	catchUp, err := m.NewCatchUp(snapshot.GetData(), m.cfg.CopyBytes)
	if err != nil {
		return err
	}
	m.catchUp = catchUp
	m.offer = offer
	return m.continueCatchUp()
}

// applyCommitted applies the entries that a snapshot shows to be committed. It would discard them, and if the leader is damaged,
// they may be the only intact copy. An entry is committed if a later one of its term is, so the leader could have sent this append.
func (m *Member) applyCommitted(offer *raftpb.Message) error {
	ends := shard.TermEnds(offer.GetSnapshot().GetData())
	for _, e := range slices.Backward(m.storage.after(m.Applied().Index)) {
		if slices.ContainsFunc(ends, func(end wal.Position) bool { return end.Term == e.GetTerm() && end.Index >= e.GetIndex() }) {
			_ = m.node.Step(&raftpb.Message{ // it refuses only local messages and responses
				Type: raftpb.MsgApp.Enum(), From: offer.From, To: offer.To, Term: offer.Term, Index: e.Index, LogTerm: e.Term, Commit: e.Index,
			})
			break
		}
	}
	for m.node.HasReady() {
		if err := m.handleReady(); err != nil {
			return err
		}
	}
	return nil
}

func (m *Member) continueCatchUp() error {
	if m.requestCopy() {
		return nil
	}
	// Raft either ignores the snapshot, or has it in its next Ready. No other message may come in between.
	_ = m.node.Step(m.offer.raft) // it refuses only local messages and responses
	err := m.handleReady()
	m.catchUp = nil
	m.offer = nil
	return err
}

// requestCopy sends the next request of the catch-up, and reports whether there is one.
func (m *Member) requestCopy() bool {
	request, found := m.catchUp.Next()
	if found {
		m.send(&message{kind: kindCopyRequest, broker: m.offer.broker, to: m.offer.from, request: request})
		m.retryAt = m.ticks + retryTicks
	}
	return found
}

func (m *Member) receiveCopy(response *shard.Response) error {
	if m.catchUp == nil {
		return nil
	}
	progress, err := m.catchUp.Handle(response)
	if err != nil || !progress {
		return err
	}
	return m.continueCatchUp()
}

// install installs the snapshot that Raft has accepted.
func (m *Member) install() error {
	if err := m.catchUp.Install(); err != nil {
		return err
	}
	m.log.Info("caught up from the leader's copy", "broker", m.offer.broker, "entry", m.Applied().Index)
	return m.storage.ApplySnapshot(&raftpb.Snapshot{Metadata: m.storage.metadata()})
}

func (m *Member) requestRepair() {
	m.repairAt = m.ticks + repairTicks
	requests := m.Repairs(m.cfg.CopyBytes)
	peers := slices.DeleteFunc(slices.Clone(m.Members()), func(member shard.Member) bool { return member.Broker == m.cfg.Broker })
	if len(requests) == 0 || len(peers) == 0 {
		return
	}
	peer := peers[m.repairs%len(peers)]
	request := requests[m.repairs/len(peers)%len(requests)]
	m.repairs++
	m.send(&message{kind: kindRepairRequest, broker: peer.Broker, to: peer.ID, request: request})
}

func (m *Member) receiveRepair(response *shard.Response) {
	if m.catchUp != nil {
		return
	}
	progress, err := m.Repair(response)
	if err != nil {
		m.log.Warn("could not repair a log from another broker's copy; it is retried", "error", err)
	}
	if progress {
		m.repairs = max(m.repairs-1, 0) // ask the same peer again
		m.requestRepair()
	}
}

// receiveRequest passes a request to the worker. It replaces an earlier one of its kind from that member.
func (m *Member) receiveRequest(msg *message) {
	if _, sent := m.snapshots[msg.from]; sent && msg.kind == kindCopyRequest {
		m.watchSnapshot(msg.from)
	}
	m.mu.Lock()
	m.requests = slices.DeleteFunc(m.requests, func(earlier *message) bool { return earlier.from == msg.from && earlier.kind == msg.kind })
	m.requests = append(m.requests, msg)
	m.mu.Unlock()
	m.WakeWorker()
}

// Work implements shard.Driver.
func (m *Member) Work() (more bool, err error) {
	m.mu.Lock()
	requests := m.requests
	m.requests = nil
	m.mu.Unlock()
	for _, msg := range requests {
		response := message{kind: kindCopyResponse, from: msg.to, to: msg.from, generation: msg.generation, diskFull: m.IsDiskFull()}
		response.response = m.Serve(msg.request)
		if msg.kind == kindRepairRequest {
			response.kind = kindRepairResponse
		}
		m.cfg.Send(msg.broker, response.encode())
	}
	return m.Shard.Work()
}
