package wal

import "go.etcd.io/raft/v3/raftpb"

// replay computes the log after a position from a sequence of records.
type replay struct {
	after   Position
	entries []*raftpb.Entry // ascending, and all after the position

	// diverged means that the WAL's entry at the position has another term, so a snapshot has replaced that history.
	diverged bool

	// These two depend only on the records. The manifest with the position may not be durable yet, so nothing that is derived
	// from the position may be written to the WAL.
	last Position
	hard hardState
}

func (p *replay) apply(records []record) {
	for _, r := range records {
		switch r.kind {
		case kindStart:
			start := decodeFileStart(r)
			p.hard = start.hard
			p.advance(start.last)
		case kindHardState:
			p.hard = decodeHardState(r)
		case kindEntry:
			p.applyEntry(r)
		}
	}
}

// advance makes last the end of the log. At or below the position, that truncates all entries after the position.
func (p *replay) advance(last Position) {
	p.last = last
	if last.Index <= p.after.Index {
		p.entries = nil
		p.diverged = last.Index == p.after.Index && last.Term != p.after.Term
	}
}

func (p *replay) applyEntry(r record) {
	index := r.field(0)
	p.advance(Position{index, r.field(1)})
	if index <= p.after.Index {
		return
	}

	// Suppose that the WAL has entry 8 of term 1, a snapshot has entry 8 of term 2, and this is entry 9 of term 3. The terms do not
	// show which of the two it follows. The commit index does, because the replaced entry 8 was never committed.
	if commit := r.field(3); p.diverged && commit < p.after.Index {
		return
	}
	p.diverged = false

	for p.lastIndex() >= index {
		p.entries = p.entries[:len(p.entries)-1]
	}
	entry := &raftpb.Entry{Index: new(index), Term: new(p.last.Term)}
	if entryType := raftpb.EntryType(r.field(2)); entryType != raftpb.EntryNormal {
		entry.Type = new(entryType)
	}
	if data := r.data(); len(data) > 0 {
		entry.Data = data
	}
	p.entries = append(p.entries, entry)
}

// firstMissing returns the lowest index that is missing although it is committed or has a successor, or 0 if there is none.
func (p *replay) firstMissing() uint64 {
	next := p.after.Index + 1
	for _, entry := range p.entries {
		if entry.GetIndex() != next {
			return next
		}
		next++
	}
	if p.hard.commit >= next {
		return next
	}
	return 0
}

// lastIndex returns the index of the last entry after the position, or that of the position.
func (p *replay) lastIndex() uint64 {
	if len(p.entries) == 0 {
		return p.after.Index
	}
	return p.entries[len(p.entries)-1].GetIndex()
}
