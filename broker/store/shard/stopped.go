package shard

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/wal"
	"geomq/geo"
)

// Stopped is the state of a shard whose broker does not run: its last checkpoint, and all entries of its WAL.
//
// A member learns of a commit after its leader has acknowledged it, so the entries beyond the member's commit index are applied too.
type Stopped struct {
	// Loss is set if the WAL is damaged. Its intact entries are applied.
	Loss error
	// Torn is set if the WAL ends with an incomplete write.
	Torn bool

	shard *Shard
	// committed has the last offset of each part, by its number, as of the commit index.
	committed map[uint64]geo.Offset
}

// StoppedPart is a part of a Stopped shard.
type StoppedPart struct {
	Info
	Entries part.Store
	// Uncommitted are the last offsets, of which this member did not know whether a quorum had them.
	Uncommitted geo.Range
}

// OpenStopped opens the shard in dir for reading. Replaying a repair writes segments, so logs.FS should be a vfs.Overlay. If the
// directory has no valid manifest, the error satisfies IsUnusable.
func OpenStopped(dir string, logs commitlog.Options) (*Stopped, error) {
	s := &Shard{opts: Options{Dir: dir, Logs: logs}.withDefaults(), parts: map[uint64]*partCopy{}, byID: map[geo.CommitLog]*partCopy{}}
	stopped := &Stopped{shard: s, committed: map[uint64]geo.Offset{}}
	if err := stopped.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("read the shard in %s: %w", dir, err), s.Close())
	}
	return stopped, nil
}

// IsUnusable reports whether an error of OpenStopped means that both manifests are missing or corrupt.
func IsUnusable(err error) bool { return errors.Is(err, errManifest) }

func (st *Stopped) load() error {
	s := st.shard
	m, err := readManifest(s.opts.Logs.FS, s.opts.Dir)
	if err != nil {
		return err
	}
	s.nextPart = m.NextPart
	for _, stored := range m.Parts {
		var log, ids commitlog.State
		if err := errors.Join(log.UnmarshalBinary(stored.Log), ids.UnmarshalBinary(stored.IDs)); err != nil {
			return fmt.Errorf("%s: %w", stored.ID, err)
		}
		p := s.openPart(&s.opts.Logs, stored.Info, log, ids)
		s.parts[p.Number] = p
		if p.Number < s.nextPart {
			s.byID[p.ID] = p
		}
	}

	recovered, loss, err := wal.Inspect(s.opts.walOptions(s.opts.Dir, m.WAL), m.Applied)
	if err != nil {
		return err
	}
	st.Torn = recovered.Torn
	if loss != nil {
		st.Loss = loss
	}
	entries := recovered.Entries
	committed := len(entries)
	isMember := m.Identity.Generation != (Generation{})
	for isMember && committed > 0 && entries[committed-1].GetIndex() > recovered.HardState.GetCommit() {
		committed--
	}
	if err := st.replay(entries[:committed]); err != nil {
		return err
	}
	for number, p := range s.parts {
		st.committed[number] = p.log.Last()
	}
	return st.replay(entries[committed:])
}

func (st *Stopped) replay(entries []*raftpb.Entry) error {
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			continue
		}
		if err := st.shard.applyBatch(e.GetIndex(), e.GetData()); err != nil {
			return fmt.Errorf("apply entry %d: %w", e.GetIndex(), err)
		}
	}
	return nil
}

// Parts returns the shard's parts in the order of their creation. They include those that an unfinished catch-up has copied, whose
// entries are committed.
func (st *Stopped) Parts() (parts []StoppedPart) {
	for _, p := range st.shard.allParts() {
		uncommitted := geo.Range{First: st.committed[p.Number] + 1, Last: p.log.Last()}
		parts = append(parts, StoppedPart{Info: p.Info, Entries: p.log.NewReader(), Uncommitted: uncommitted})
	}
	return parts
}

// Close ends all readers.
func (st *Stopped) Close() error { return st.shard.Close() }
