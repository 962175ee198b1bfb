package shard

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sort"

	"geomq/broker/store/commitlog"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/varint"
)

// Move is the state of a part that moves from one shard to another. Package engine has the protocol.
type Move struct {
	// ID identifies the move in progress, or is 0. It is cleared if the shard loses data, which ends that move.
	ID uint64 `json:",omitzero"`
	// Closed means that the part must not be served, and changes only through its move. Incoming is set if it has never been open.
	Closed   bool `json:",omitzero"`
	Incoming bool `json:",omitzero"`
	// Count is the number of moves that this copy is the result of.
	Count uint64 `json:",omitzero"`
}

// moveState is the payload of kindSetMove.
type moveState struct {
	Move    Move
	Unclean bool   `json:",omitzero"`
	LastID  []byte `json:",omitzero"`
}

// CreateIncoming adds the empty, closed copy into which a move copies the part source. The shard must have no part with that ID.
func (w *Writer) CreateIncoming(source *Info) {
	move := Move{ID: source.Move.ID, Closed: true, Incoming: true}
	w.create(definition{ID: source.ID, Created: source.Created, Config: Config{Raw: source.Config.Raw}, Move: move})
}

// Move returns Info.Move.
func (t *Tail) Move() Move { return t.info.Move }

// SetMove replaces Info.Move. With unclean, it also makes the part unclean.
func (t *Tail) SetMove(m Move, unclean bool) {
	t.info.Move = m
	t.info.Unclean = t.info.Unclean || unclean
	t.writer.addJSON(kindSetMove, t.info.Number, moveState{Move: m, Unclean: t.info.Unclean, LastID: t.info.LastID})
}

// ImportIDs adds a result of Shard.RecentIDs. It ignores the IDs that the part has.
func (t *Tail) ImportIDs(runs []entry.Entry) {
	if len(runs) == 0 {
		return
	}
	b := t.writer.open()
	b.beginRun(kindImportIDs, t.info.Number, 0)
	b.running = nil
	b.note(false)
	for i := range runs {
		b.addEntry(&runs[i])
	}
}

// Complete gives an incoming copy the state of its source, and counts the move. The copy stays closed.
func (t *Tail) Complete(source *Info) {
	t.Configure(source.Config)
	_ = t.SetMetadata(source.Metadata) // a shard has accepted it
	for i, data := range source.Cursors {
		t.SaveCursors(data, i == 0)
	}
	t.info.LastID = bytes.Clone(source.LastID)
	move := t.info.Move
	move.Count = source.Move.Count + 1
	t.SetMove(move, source.Unclean)
}

// RecentIDs returns about maxBytes of the message IDs that a part remembers for the offsets after one. Each result stands for the
// IDs up to its offset. Any goroutine may call it.
func (s *Shard) RecentIDs(id geo.CommitLog, after geo.Offset, maxBytes int) (runs []entry.Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byID[id]
	if p == nil {
		return nil
	}
	all := p.ids.runs
	for i := sort.Search(len(all), func(i int) bool { return all[i].last > after }); i < len(all) && maxBytes > 0; i++ {
		runs = append(runs, all[i].entry())
		maxBytes -= len(all[i].body) + entryOverhead
	}
	return runs
}

// Exporter returns the state of a part and its log, which is nil if there is no such part. The caller must only read the log. Any
// goroutine may call it.
func (s *Shard) Exporter(id geo.CommitLog) (Info, *commitlog.Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byID[id]; p != nil {
		return p.Info, p.log
	}
	return Info{}, nil
}

// applyMove applies the records that only a move writes.
func (s *Shard) applyMove(p *partCopy, k kind, payload []byte) error {
	if k == kindImportIDs {
		r := varint.NewReader(payload)
		_, runs := readRun(r, nil)
		if r.Failed() {
			return errBatch
		}
		p.ids.log.Append(runs)
		s.flushIfFull(p.ids.log)
		s.update(func() {
			for _, e := range runs {
				p.ids.index(idRun{last: e.Offset, time: e.Time, body: bytes.Clone(e.Body)})
			}
		})
		return nil
	}
	var state moveState
	if err := json.Unmarshal(payload, &state); err != nil {
		return fmt.Errorf("%w: %w", errBatch, err)
	}
	s.update(func() {
		p.Move = state.Move
		p.Unclean = state.Unclean
		p.LastID = state.LastID
	})
	s.changed.Notify()
	return nil
}
