package storage

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const (
	// bulkRecords and bulkBytes limit what PutAll has in flight.
	bulkRecords = 512
	bulkBytes   = 8 << 20
	// bulkRefused is the number of rejected records that are retried concurrently.
	bulkRefused = 64
)

// PutAll writes many records in a pipeline and flushes them together. They are stored in order unless some have to be
// resent. It stops at the first error, which is one of Put's. Any of the records may then have been written, and the
// call can be repeated. The bytes that records yields must not change until PutAll returns.
//
// If a key has a different record, PutAll calls taken with that record and the new bytes, and stops if it returns an
// error. taken may use the journal. If taken is nil, the error is ErrKeyExists.
func (j *Journal) PutAll(ctx context.Context, records iter.Seq2[string, []byte], taken func(existing Record, data []byte) error) error {
	err := j.putAll(ctx, records, taken)
	if err != nil {
		return fmt.Errorf("write into journal %s: %w", j.Name(), err)
	}
	return nil
}

func (j *Journal) putAll(ctx context.Context, records iter.Seq2[string, []byte], taken func(existing Record, data []byte) error) error {
	inbox := jsapi.NewInbox()
	acks, err := j.home.API.Conn.SubscribeSync(inbox + ".*")
	if err != nil {
		return err
	}
	defer acks.Unsubscribe()
	p := &bulk{journal: j, inbox: inbox, acks: acks, taken: taken, waiting: map[uint64]bulkRecord{}}
	for key, data := range records {
		if err := p.add(ctx, key, data); err != nil {
			return err
		}
	}
	if err := p.settleAll(ctx); err != nil || p.number == 0 {
		return err
	}
	return j.flushed(p.last)
}

// bulk is the state of one PutAll.
type bulk struct {
	journal *Journal
	inbox   string
	acks    *nats.Subscription
	taken   func(existing Record, data []byte) error
	number  uint64 // number of the last record sent
	waiting map[uint64]bulkRecord
	bytes   int      // total size of waiting
	refused []uint64 // waiting records that were not sent or were rejected
	last    uint64   // newest sequence known
}

type bulkRecord struct {
	key  string
	data []byte
}

func (b *bulk) add(ctx context.Context, key string, data []byte) error {
	m, err := b.journal.message(key, data)
	if err != nil {
		return fmt.Errorf("%.100q: %w", key, err)
	}
	for !b.hasRoom(len(data)) {
		if err := b.settle(ctx); err != nil {
			return err
		}
	}
	b.number++
	m.Reply = b.inbox + "." + strconv.FormatUint(b.number, 10)
	b.waiting[b.number] = bulkRecord{key, data}
	b.bytes += len(data)
	if err := b.journal.home.API.Conn.PublishMsg(m); err != nil {
		if !jsapi.Temporary(err) {
			return err
		}
		b.refused = append(b.refused, b.number)
	}
	return nil
}

// hasRoom reports whether a record of size bytes may be sent before earlier ones are settled.
func (b *bulk) hasRoom(size int) bool {
	if len(b.refused) >= bulkRefused || len(b.waiting) >= bulkRecords {
		return false
	}
	return len(b.waiting) == 0 || b.bytes+size <= bulkBytes
}

func (b *bulk) settleAll(ctx context.Context) error {
	for len(b.waiting) > 0 {
		if err := b.settle(ctx); err != nil {
			return err
		}
	}
	return nil
}

// settle handles one ack. Records that were rejected or timed out are retried as by Put.
func (b *bulk) settle(ctx context.Context) error {
	if len(b.refused) >= bulkRefused || len(b.refused) == len(b.waiting) {
		return b.retry(ctx, b.refused)
	}
	waitCtx, cancel := context.WithTimeout(ctx, ackWait)
	defer cancel()
	m, err := b.acks.NextMsgWithContext(waitCtx)
	if err != nil {
		return b.retry(ctx, slices.Sorted(maps.Keys(b.waiting)))
	}
	number, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, b.inbox+"."), 10, 64)
	if _, expected := b.waiting[number]; err != nil || !expected {
		return nil
	}
	if seq, err := AckedSequence(m.Data); err == nil {
		b.done(number, seq)
	} else if !slices.Contains(b.refused, number) {
		b.refused = append(b.refused, number)
	}
	return nil
}

// retry puts records concurrently and handles the results in order.
func (b *bulk) retry(ctx context.Context, numbers []uint64) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	type outcome struct {
		seq uint64
		err error
	}
	outcomes := make([]outcome, len(numbers))
	var all sync.WaitGroup
	for i, number := range numbers {
		record := b.waiting[number]
		all.Go(func() {
			o := &outcomes[i]
			o.seq, o.err = b.journal.put(ctx, record.key, record.data)
		})
	}
	all.Wait()
	b.refused = nil
	for i, number := range numbers {
		if err := b.handleResult(number, outcomes[i].seq, outcomes[i].err); err != nil {
			return err
		}
	}
	return nil
}

func (b *bulk) handleResult(number, seq uint64, err error) error {
	record := b.waiting[number]
	if taken := (*takenError)(nil); b.taken != nil && errors.As(err, &taken) {
		seq, err = taken.existing.Seq, b.taken(taken.existing, record.data)
	}
	if err != nil {
		return fmt.Errorf("%.100q: %w", record.key, err)
	}
	b.done(number, seq)
	return nil
}

func (b *bulk) done(number, seq uint64) {
	b.bytes -= len(b.waiting[number].data)
	delete(b.waiting, number)
	b.last = max(b.last, seq)
}

func offsetOf(seq uint64) geo.Offset { return geo.Offset(seq) }
