package consensus

import (
	"errors"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
)

// entryOverhead is the memory of an entry, apart from its data.
const entryOverhead = 192

// storage is Raft's view of a shard: the tail of its WAL in memory, and its applied state as the snapshot.
type storage struct {
	*raft.MemoryStorage
	shard *shard.Shard
	// appended is the size of the entries that were added since the last compaction.
	appended int
}

// newStorage restores Raft's state. A manifest is written without the WAL's help, so it can be ahead of the hard state: the commit
// index is synced only with entries, and a snapshot precedes the hard state that came with it.
func newStorage(s *shard.Shard, recovered wal.Recovered) (*storage, error) {
	st := &storage{MemoryStorage: raft.NewMemoryStorage(), shard: s}
	if err := st.ApplySnapshot(&raftpb.Snapshot{Metadata: st.metadata()}); err != nil {
		return nil, err
	}
	if err := st.Append(recovered.Entries); err != nil {
		return nil, err
	}
	last := st.last()
	saved := recovered.HardState
	commit := max(saved.GetCommit(), s.Applied().Index, impliedCommit(recovered.Entries))
	hardState := &raftpb.HardState{Term: new(saved.GetTerm()), Vote: new(saved.GetVote()), Commit: new(commit)}
	if saved.GetTerm() < last.Term { // no vote was sent in that term, because its hard state was not synced
		hardState.Term = new(last.Term)
		hardState.Vote = nil
	}
	if err := s.WAL().Save(hardState, nil); err != nil { // Raft saves it only when it changes
		return nil, err
	}
	return st, st.SetHardState(hardState)
}

// impliedCommit returns the index of the last change of the members but one, or 0. A leader has applied it before proposing the
// last one, but a torn write can keep both without that commit index. The voters from before both may not overlap the current ones.
func impliedCommit(entries []*raftpb.Entry) (commit uint64) {
	var last uint64
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			commit = last
			last = e.GetIndex()
		}
	}
	return commit
}

func (st *storage) metadata() *raftpb.SnapshotMetadata {
	applied := st.shard.Applied()
	conf := new(raftpb.ConfState)
	for _, member := range st.shard.Members() {
		if member.Learner {
			conf.Learners = append(conf.Learners, member.ID)
		} else {
			conf.Voters = append(conf.Voters, member.ID)
		}
	}
	return &raftpb.SnapshotMetadata{Index: new(applied.Index), Term: new(applied.Term), ConfState: conf}
}

// Snapshot returns the applied state. It lists every member that Raft could send it to, because those are applied too.
func (st *storage) Snapshot() (*raftpb.Snapshot, error) {
	return &raftpb.Snapshot{Metadata: st.metadata(), Data: st.shard.Snapshot()}, nil
}

func (st *storage) Append(entries []*raftpb.Entry) error {
	for _, e := range entries {
		st.appended += len(e.GetData()) + entryOverhead
	}
	return st.MemoryStorage.Append(entries)
}

func (st *storage) last() wal.Position {
	index, _ := st.LastIndex() // these cannot fail
	term, _ := st.Term(index)
	return wal.Position{Index: index, Term: term}
}

// isMissing reports whether the log does not have a committed entry, whose term may be 0 for unknown.
func (st *storage) isMissing(index, term uint64) bool {
	own, err := st.Term(index)
	return errors.Is(err, raft.ErrUnavailable) || (err == nil && term != 0 && own != term)
}

// after returns the entries after an index, which must be in memory.
func (st *storage) after(index uint64) []*raftpb.Entry {
	entries, _ := st.Entries(index+1, st.last().Index+1, math.MaxUint64) // it fails only if there are none
	return entries
}

// compact drops applied entries. It keeps the newest minBytes, so that this member could serve its peers as their leader. Up to
// maxBytes, it also keeps those after the index needed.
func (st *storage) compact(needed uint64, minBytes, maxBytes int) {
	st.appended = 0
	first, _ := st.FirstIndex()
	entries := st.after(first - 1)
	applied := st.shard.Applied().Index
	size := 0
	for i := len(entries) - 1; i >= 0; i-- {
		index := entries[i].GetIndex()
		size += len(entries[i].GetData()) + entryOverhead
		isKept := index > applied || size <= minBytes || (index > needed && size <= maxBytes)
		if !isKept {
			_ = st.Compact(index) // the index is in memory
			return
		}
	}
}
