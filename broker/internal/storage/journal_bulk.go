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

	"geomq/broker/internal/jsapi"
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

func (p *bulk) add(ctx context.Context, key string, data []byte) error {
	m, err := p.journal.message(key, data)
	if err != nil {
		return fmt.Errorf("%.100q: %w", key, err)
	}
	for len(p.refused) >= bulkRefused || len(p.waiting) >= bulkRecords || len(p.waiting) > 0 && p.bytes+len(data) > bulkBytes {
		if err := p.settle(ctx); err != nil {
			return err
		}
	}
	p.number++
	m.Reply = p.inbox + "." + strconv.FormatUint(p.number, 10)
	p.waiting[p.number] = bulkRecord{key, data}
	p.bytes += len(data)
	if err := p.journal.home.API.Conn.PublishMsg(m); err != nil {
		if !jsapi.Temporary(err) {
			return err
		}
		p.refused = append(p.refused, p.number)
	}
	return nil
}

func (p *bulk) settleAll(ctx context.Context) error {
	for len(p.waiting) > 0 {
		if err := p.settle(ctx); err != nil {
			return err
		}
	}
	return nil
}

// settle handles one ack. Records that were rejected or timed out are retried as by Put.
func (p *bulk) settle(ctx context.Context) error {
	if len(p.refused) >= bulkRefused || len(p.refused) == len(p.waiting) {
		return p.retry(ctx, p.refused)
	}
	waitCtx, cancel := context.WithTimeout(ctx, ackWait)
	defer cancel()
	m, err := p.acks.NextMsgWithContext(waitCtx)
	if err != nil {
		return p.retry(ctx, slices.Sorted(maps.Keys(p.waiting)))
	}
	number, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, p.inbox+"."), 10, 64)
	if _, expected := p.waiting[number]; err != nil || !expected {
		return nil
	}
	if seq, err := sequenceOf(m.Data); err == nil {
		p.done(number, seq)
	} else if !slices.Contains(p.refused, number) {
		p.refused = append(p.refused, number)
	}
	return nil
}

// retry puts records concurrently and handles the results in order.
func (p *bulk) retry(ctx context.Context, numbers []uint64) error {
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
		record := p.waiting[number]
		all.Go(func() {
			o := &outcomes[i]
			o.seq, o.err = p.journal.put(ctx, record.key, record.data)
		})
	}
	all.Wait()
	p.refused = nil
	for i, number := range numbers {
		if err := p.handleResult(number, outcomes[i].seq, outcomes[i].err); err != nil {
			return err
		}
	}
	return nil
}

func (p *bulk) handleResult(number, seq uint64, err error) error {
	record := p.waiting[number]
	if taken := (*takenError)(nil); p.taken != nil && errors.As(err, &taken) {
		seq, err = taken.existing.Seq, p.taken(taken.existing, record.data)
	}
	if err != nil {
		return fmt.Errorf("%.100q: %w", record.key, err)
	}
	p.done(number, seq)
	return nil
}

func (p *bulk) done(number, seq uint64) {
	p.bytes -= len(p.waiting[number].data)
	delete(p.waiting, number)
	p.last = max(p.last, seq)
}

func offsetOf(seq uint64) geo.Offset { return geo.Offset(seq) }
