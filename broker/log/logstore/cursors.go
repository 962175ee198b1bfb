package logstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"geomq/broker/consume/cursors/statelog"
	"geomq/broker/store/engine"
	"geomq/geo"
)

// StateLog implements cursors.StateLog on the stored cursors of a part. Each of their pieces has records:
//
//	sequence:8  size:4  data
//
// Only the part's leader writes them, and only in the term in which it has read them. A record replaces those with its sequence and
// later ones, because their writer never learnt that they were stored.
type StateLog struct {
	store *Store
	id    geo.CommitLog

	mu         sync.Mutex // held during a request, so that a snapshot has all records before it
	leadership engine.Leadership
	number     uint64
	records    []statelog.Record
}

const recordHeader = 12

// StateLog returns the storage for the cursors of a log.
func (s *Store) StateLog(id geo.CommitLog) *StateLog { return &StateLog{store: s, id: id} }

func encodeRecords(records ...statelog.Record) (data []byte) {
	for _, r := range records {
		data = binary.BigEndian.AppendUint64(data, r.Sequence)
		data = binary.BigEndian.AppendUint32(data, uint32(len(r.Data)))
		data = append(data, r.Data...)
	}
	return data
}

// search returns the index of the first record with a sequence, or with a later one.
func (l *StateLog) search(sequence uint64) int {
	i, _ := slices.BinarySearchFunc(l.records, sequence, func(r statelog.Record, s uint64) int { return cmp.Compare(r.Sequence, s) })
	return i
}

func (l *StateLog) add(r statelog.Record) { l.records = append(l.records[:l.search(r.Sequence)], r) }

// Last implements statelog.Stream. The first call reads the log.
func (l *StateLog) Last(ctx context.Context) (statelog.Record, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leadership.Leader == "" {
		if err := l.load(ctx); err != nil {
			return statelog.Record{}, err
		}
	}
	if len(l.records) == 0 {
		return statelog.Record{}, nil
	}
	return l.records[len(l.records)-1], nil
}

func (l *StateLog) load(ctx context.Context) error {
	state, err := l.store.read(ctx, engine.Query{Part: l.id, Cursors: true})
	if err != nil {
		return err
	}
	if state.Leader != l.store.cfg.Name {
		return statelog.ErrFenced
	}
	l.leadership = state.Leadership
	l.number = state.Number
	for data := bytes.Join(state.Cursors, nil); len(data) >= recordHeader; {
		end := min(recordHeader+int(binary.BigEndian.Uint32(data[8:])), len(data))
		l.add(statelog.Record{Sequence: binary.BigEndian.Uint64(data), Data: data[recordHeader:end]})
		data = data[end:]
	}
	return nil
}

// Next implements statelog.Stream.
func (l *StateLog) Next(_ context.Context, after uint64) (statelog.Record, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.search(after + 1); i < len(l.records) {
		return l.records[i], nil
	}
	return statelog.Record{}, nil
}

// Append implements statelog.Stream. It returns statelog.ErrFenced once the part has another leader, or has been replaced.
func (l *StateLog) Append(ctx context.Context, after uint64, data []byte) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := statelog.Record{Sequence: after + 1, Data: bytes.Clone(data)}
	if err := l.write(ctx, engine.Request{Cursors: encodeRecords(r)}); err != nil {
		return 0, err
	}
	l.add(r)
	return r.Sequence, nil
}

// Trim implements cursors.StateLog.
func (l *StateLog) Trim(ctx context.Context, before uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = slices.Delete(l.records, 0, l.search(before))
	return l.write(ctx, engine.Request{Cursors: encodeRecords(l.records...), IsSnapshot: true})
}

func (l *StateLog) write(ctx context.Context, r engine.Request) error {
	if l.leadership.Leader == "" {
		return statelog.ErrFenced
	}
	r.Part = l.id
	r.IfLeader = l.leadership
	r.IfNumber = l.number
	err := l.store.do(ctx, r)
	if isConflict(err) {
		return statelog.ErrFenced
	}
	return err
}
