package storage

import (
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/wire"
)

// send sends one entry, and ends its batch if last is set. The caller must hold a.sending.
func (a *Appender) send(e *entry.Entry, last bool) error {
	if a.transport == proposed {
		return a.propose(e, last)
	}
	subject, header, body := a.stored(e)
	return a.store(e.Offset, wire.Pub{Subject: subject, Header: header, Body: body}, last)
}

// propose proposes one entry to the stream's Raft group. The caller must hold a.sending.
func (a *Appender) propose(e *entry.Entry, last bool) error {
	b, err := a.enter(e.Offset, e.Size(), last)
	if err != nil {
		return err
	}
	a.reply = a.reply[:0]
	if b.ended {
		a.reply = appendPlainReply(a.reply, a.inbox, a.token, b.number)
	}
	a.next++
	if err := a.writer.Propose((*appended)(a), e, string(a.reply)); err != nil {
		return a.log.writeError(err)
	}
	return nil
}

// store publishes the stored form of the entry at offset. The caller must hold a.sending.
func (a *Appender) store(offset geo.Offset, p wire.Pub, last bool) error {
	p.Subject = append(a.subject[:len(a.ingest)], p.Subject...)
	a.subject = p.Subject[:len(a.ingest)]
	b, err := a.enter(offset, len(p.Subject)+len(p.Header)+len(p.Body), last)
	if err != nil {
		return err
	}
	switch {
	case a.transport == batched:
		a.reply = appendReply(a.reply[:0], a.inbox, a.token, b.number, b.count(), operation(b))
	case b.ended:
		a.reply = appendPlainReply(a.reply[:0], a.inbox, a.token, b.number)
	default:
		a.reply = a.reply[:0]
	}
	a.next++
	p.Reply = a.reply
	return a.conn.PublishParts(p)
}

// operation returns the fast-ingest operation for the newest entry of b.
func operation(b *batch) int {
	switch {
	case b.ended:
		return opCommit
	case b.count() == 1:
		return opStart
	}
	return opAppend
}

// enter waits for space in the window and adds offset to a batch, which it ends if full. An open batch is much smaller
// than the window, so waiting for ended batches cannot deadlock. The caller must hold a.sending.
func (a *Appender) enter(offset geo.Offset, size int, last bool) (*batch, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.err == nil && a.bytes > 0 && a.bytes+size > a.window {
		a.blocked = true
		a.changed.Wait()
	}
	a.blocked = false
	if a.err != nil {
		return nil, a.err
	}
	b := a.open
	if b == nil {
		a.opened++
		b = &batch{number: a.opened, first: offset}
		a.batches = append(a.batches, b)
		a.startWatchdog()
	}
	b.last = offset
	b.bytes += size
	a.bytes += size
	b.ended = last || b.count() >= a.transport.maxEntries(b.number) || b.bytes >= a.window/batchShare
	a.open = b
	if b.ended {
		a.open = nil
	}
	return b, nil
}

// endBatch ends the open batch and requests its ack.
func (a *Appender) endBatch() error {
	a.sending.Lock()
	defer a.sending.Unlock()
	a.linger.Stop()
	b := a.open
	if b == nil {
		return a.Err()
	}
	a.open = nil
	a.mu.Lock()
	b.ended = true
	a.mu.Unlock()
	if a.transport == chained {
		if err := a.probe(b); err != nil {
			return a.fail(err)
		}
		return nil
	}
	a.reply = appendReply(a.reply[:0], a.inbox, a.token, b.number, b.count()+1, opCommitEnd)
	subject := append(a.subject[:len(a.ingest)], "end"...)
	if err := a.conn.PublishParts(wire.Pub{Subject: subject, Reply: a.reply}); err != nil {
		return a.fail(err)
	}
	return nil
}

// endLingering ends the open batch when the announced entries did not arrive.
func (a *Appender) endLingering() {
	// The Appender records the error.
	_ = a.endBatch()
}

// watch fails the Appender after ackTimeout without progress. The timer stops while nothing is in flight.
func (a *Appender) watch() {
	a.mu.Lock()
	idle, silence := len(a.batches) == 0, time.Since(a.progress)
	a.watching = !idle && a.err == nil
	if a.watching {
		a.watchdog.Reset(ackTimeout / 5)
	}
	a.mu.Unlock()
	switch {
	case idle:
	case silence > ackTimeout:
		a.fail(fmt.Errorf("%w: no ack for %v", jsapi.ErrSilent, ackTimeout))
	case silence > ackTimeout/10 && a.transport != single && a.transport != proposed:
		a.ping()
	}
}

// ping queries the oldest batch. A newly elected leader may have missed the batch or its end, and reports that only on
// request.
func (a *Appender) ping() {
	quiet := a.sending.TryLock()
	if quiet {
		defer a.sending.Unlock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// The ping must be sent after all entries that it covers.
	if (!quiet && !a.blocked) || len(a.batches) == 0 || !a.batches[0].ended {
		return
	}
	b := a.batches[0]
	if a.transport == chained {
		_ = a.probe(b) // as below
		return
	}
	reply := appendReply(nil, a.inbox, a.token, b.number, b.count(), opPing)
	// An error means that the connection is closed, which is detected elsewhere.
	_ = a.conn.PublishParts(wire.Pub{Subject: []byte(a.ingest + "ping"), Reply: reply})
}

// probe finds the end of a chain by sending an entry that must be rejected. The rejection reports the stream's last
// offset after all earlier entries.
func (a *Appender) probe(b *batch) error {
	// Avoid the scratch buffers, which a blocked sender may be using.
	reply := append(appendPlainReply(nil, a.inbox, a.token, b.number), probeToken...)
	return a.conn.PublishParts(wire.Pub{Subject: []byte(a.ingest + "probe"), Reply: reply, Header: impossibleHeader})
}
