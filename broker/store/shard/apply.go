package shard

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"syscall"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/wal"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/varint"
)

const (
	// maxScratch is the largest buffer that is kept for the next batch.
	maxScratch = 4 << 20
	// maxTermEnds is the number of terms whose ends are remembered.
	maxTermEnds = 64
)

// definition is the payload of kindCreate.
type definition struct {
	ID      geo.CommitLog
	Created time.Time
	Config  Config
	Move    Move `json:",omitzero"`
}

// Apply applies the next committed entry, which must be durable in the WAL. data is a batch, or empty. If this broker has
// proposed it, Apply then calls the functions that wait for it. After an error, the shard must be closed.
func (s *Shard) Apply(at wal.Position, data []byte) error {
	own := s.writer.Load().oldest(at.Term, data)
	if own != nil {
		data = own.data
	}
	if err := s.applyBatch(at.Index, data); err != nil {
		return fmt.Errorf("apply entry %d of %s: %w", at.Index, s.opts.Dir, err)
	}
	if at.Term != s.applied.Term {
		s.termEnds = append(s.termEnds[max(len(s.termEnds)+1-maxTermEnds, 0):], s.applied)
	}
	s.mu.Lock()
	s.applied = at
	s.mu.Unlock()
	if own != nil {
		s.writer.Load().complete()
	}
	return nil
}

func (s *Shard) applyBatch(index uint64, batch []byte) error {
	s.backlog += entryOverhead
	if len(batch) == 0 {
		return nil
	}
	if cap(s.decompressed) > maxScratch {
		s.decompressed = nil
	}
	records, err := recordsOf(batch, &s.decompressed)
	if err != nil {
		return err
	}
	s.backlog += int64(len(records))
	for r := varint.NewReader(records); r.Len() > 0; {
		k, number, payload := readRecord(r)
		if r.Failed() {
			return errBatch
		}
		if err := s.applyRecord(index, k, number, payload); err != nil {
			return err
		}
	}
	return nil
}

// applyRecord applies a record. A part's logs may already have its effect, and those of later records.
func (s *Shard) applyRecord(index uint64, k kind, number uint64, payload []byte) error {
	switch {
	case k == kindCreate:
		return s.applyCreate(number, payload)
	case k == kindUnclean && number == 0:
		s.markUnclean()
		return nil
	}
	p := s.parts[number]
	if p == nil { // its creation was lost with a single broker's WAL
		return nil
	}
	r := varint.NewReader(payload)
	switch k {
	case kindAppend:
		return s.applyAppend(p, r)
	case kindSkip:
		previous := readOffset(r, 0)
		last := readOffset(r, 0)
		if !r.Failed() {
			p.log.Lose(previous)
			p.log.Skip(last)
		}
	case kindTrim:
		if first := readOffset(r, 0); !r.Failed() {
			s.reclaimable += p.log.Trim(first)
		}
	case kindDelete:
		if offsets := r.Ranges(); len(offsets) > 0 {
			s.update(func() { p.Edits = p.Edits.with(index, offsets[0].First, offsets[len(offsets)-1].Last) })
			s.reclaimable += p.log.Delete(offsets)
		}
	case kindRestore:
		if _, entries := readRun(r, nil); !r.Failed() && len(entries) > 0 {
			s.update(func() { p.Edits = p.Edits.with(index, entries[0].Offset, entries[len(entries)-1].Offset) })
			return restore(p.log, entries)
		}
	case kindForgetIDs:
		if through := readOffset(r, 0); !r.Failed() {
			p.ids.log.Trim(through + 1)
			s.update(func() { p.ids.forget(through) })
		}
	case kindImport:
		return s.applyImport(p, r)
	case kindSetMove, kindImportIDs:
		return s.applyMove(p, k, payload)
	case kindCursorSnapshot:
		s.update(func() { p.Cursors = [][]byte{bytes.Clone(payload)} })
	case kindCursorChanges:
		s.update(func() { p.Cursors = append(p.Cursors, bytes.Clone(payload)) })
	default:
		return s.applyDefinition(p, k, payload)
	}
	if r.Failed() {
		return errBatch
	}
	return nil
}

// restore tries twice, because a rewrite takes an unreadable chunk for damage only the second time. A start would forget the first.
func restore(log *commitlog.Log, entries []entry.Entry) error {
	if err := log.Restore(entries); !errors.Is(err, syscall.EIO) {
		return err
	}
	return log.Restore(entries)
}

// update makes a change that other goroutines can read.
func (s *Shard) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *Shard) applyCreate(number uint64, payload []byte) error {
	var def definition
	if err := json.Unmarshal(payload, &def); err != nil {
		return fmt.Errorf("%w: %w", errBatch, err)
	}
	info := Info{ID: def.ID, Number: number, Created: def.Created, Config: def.Config, Move: def.Move}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.stage(info)
	p.Info = info
	p.log.Configure(info.Config.ofLog())
	s.reveal(p)
	return nil
}

// applyDefinition applies the records of which Changed notifies.
func (s *Shard) applyDefinition(p *partCopy, k kind, payload []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch k {
	case kindRemove:
		s.remove(p)
	case kindBeginEpoch:
		p.Unclean = false
	case kindUnclean:
		p.Unclean = true
	case kindSetCreated:
		if err := json.Unmarshal(payload, &p.Created); err != nil {
			return fmt.Errorf("%w: %w", errBatch, err)
		}
	case kindConfigure:
		var cfg Config
		if err := json.Unmarshal(payload, &cfg); err != nil {
			return fmt.Errorf("%w: %w", errBatch, err)
		}
		p.Config = cfg
		p.log.Configure(cfg.ofLog())
	case kindSetMetadata:
		var changes map[string]string
		if err := json.Unmarshal(payload, &changes); err != nil {
			return fmt.Errorf("%w: %w", errBatch, err)
		}
		p.Metadata = merged(p.Metadata, changes)
	default:
		return fmt.Errorf("%w: unknown kind of record %d", errBatch, k)
	}
	s.changed.Notify()
	return nil
}

// merged returns a copy of metadata with some changes. An empty value removes its key.
func merged(metadata, changes map[string]string) map[string]string {
	result := make(map[string]string, len(metadata)+len(changes))
	maps.Copy(result, metadata)
	for key, value := range changes {
		result[key] = value
		if value == "" {
			delete(result, key)
		}
	}
	return result
}

func (s *Shard) applyAppend(p *partCopy, r *varint.Reader) error {
	previous, entries := readRun(r, s.entries[:0])
	if r.Failed() || len(entries) == 0 {
		return errBatch
	}
	s.entries = entries
	defer clear(entries) // they would keep a large batch alive
	p.log.Lose(previous) // the log ends earlier only if records were lost
	p.log.Append(entries)
	s.flushIfFull(p.log)

	var ids idRun
	if p.Config.DedupeWindow > 0 {
		ids = idRunOf(entries, p.Config.DedupeWindow)
	}
	if len(ids.body) > 0 {
		p.ids.log.Append([]entry.Entry{ids.entry()})
		s.flushIfFull(p.ids.log)
	}
	lastID := entry.Value(entries[len(entries)-1].Header, entry.MessageID)
	s.mu.Lock()
	defer s.mu.Unlock()
	p.ids.index(ids)
	p.LastID = bytes.Clone(lastID)
	return nil
}

func (s *Shard) applyImport(p *partCopy, r *varint.Reader) error {
	previous := readOffset(r, 0)
	if r.Failed() {
		return errBatch
	}
	p.log.Lose(previous)                   // as in applyAppend
	export := bytes.Clone(r.Next(r.Len())) // the batch is reused
	memory, err := p.log.AppendChunks(export)
	s.backlog += int64(max(memory-len(export), 0)) // it has counted the record
	s.flushIfFull(p.log)
	return err
}

func (s *Shard) flushIfFull(log *commitlog.Log) {
	if log.NeedsFlush() {
		s.jobs.addFlush(log)
	}
}
