package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"geomq/broker/consume/cursors/statelog"
	"geomq/broker/store/engine"
	"geomq/geo"
)

// stateLog implements cursors.StateLog on the stored cursors of a part. Each of their pieces has records:
//
//	sequence:8  size:4  data
//
// A new leader writes its own token into the part's metadata, and each write requires that token.
type stateLog struct {
	engine *engine.Engine
	id     geo.CommitLog

	mu      sync.Mutex // held during a request, so that a snapshot has all records before it
	owner   map[string]string
	records []statelog.Record
}

const recordHeader = 12

func encodeRecords(records ...statelog.Record) (data []byte) {
	for _, r := range records {
		data = binary.BigEndian.AppendUint64(data, r.Sequence)
		data = binary.BigEndian.AppendUint32(data, uint32(len(r.Data)))
		data = append(data, r.Data...)
	}
	return data
}

// add adds a record, unless it is a retry.
func (l *stateLog) add(r statelog.Record) {
	if r.Sequence > l.last().Sequence {
		l.records = append(l.records, r)
	}
}

func (l *stateLog) last() statelog.Record {
	if len(l.records) == 0 {
		return statelog.Record{}
	}
	return l.records[len(l.records)-1]
}

// Last takes over the log, because statelog.Open begins with it.
func (l *stateLog) Last(ctx context.Context) (statelog.Record, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.owner = map[string]string{"cursors": rand.Text()}
	if err := l.engine.Do(ctx, engine.Request{Part: l.id, Metadata: l.owner}); err != nil {
		return statelog.Record{}, err
	}
	state, err := l.engine.State(ctx, l.id)
	l.records = nil
	for data := bytes.Join(state.Cursors, nil); len(data) >= recordHeader; {
		end := min(recordHeader+int(binary.BigEndian.Uint32(data[8:])), len(data))
		l.add(statelog.Record{Sequence: binary.BigEndian.Uint64(data), Data: data[recordHeader:end]})
		data = data[end:]
	}
	return l.last(), err
}

func (l *stateLog) Next(_ context.Context, after uint64) (statelog.Record, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.records, func(r statelog.Record) bool { return r.Sequence > after }); i >= 0 {
		return l.records[i], nil
	}
	return statelog.Record{}, nil
}

func (l *stateLog) Append(ctx context.Context, after uint64, data []byte) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := statelog.Record{Sequence: after + 1, Data: data}
	err := l.engine.Do(ctx, engine.Request{Part: l.id, IfMetadata: l.owner, Cursors: encodeRecords(r)})
	if errors.Is(err, engine.ErrConflict) {
		return 0, statelog.ErrFenced
	}
	if err == nil {
		l.add(r)
	}
	return r.Sequence, err
}

func (l *stateLog) Trim(ctx context.Context, before uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = slices.DeleteFunc(l.records, func(r statelog.Record) bool { return r.Sequence < before })
	return l.engine.Do(ctx, engine.Request{Part: l.id, IfMetadata: l.owner, Cursors: encodeRecords(l.records...), IsSnapshot: true})
}
