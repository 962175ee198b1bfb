package client

import (
	"errors"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/batch"
	"geomq/internal/logbatch"
)

// While busyMessages are in flight, further ones wait up to lingerTime until there are fullBatch of them. Otherwise a steady
// producer would send each message as soon as it has it, and never a batch.
const (
	busyMessages = 128
	fullBatch    = 64
	lingerTime   = time.Millisecond
)

// sentBatch is a batch in flight.
type sentBatch struct {
	number     uint64 // in its reply subject; no message has the same
	route      *route
	messages   []*asyncMessage
	unanswered int // the messages whose batch it still is
}

// batchable reports whether the first waiting message should begin a batch, if enough others follow it.
func (w *route) batchable(first *asyncMessage) bool {
	// A single publish would have to wait for the batches in flight.
	return (w.unanswered > 0 || len(first.cfg.Body) <= logbatch.MaxBody) && w.batches.Enabled()
}

// lingers reports whether the waiting messages should wait for more. run then calls send again in time.
func (pl *pipeline) lingers() bool {
	if pl.lingered || len(pl.sent) < busyMessages || len(pl.waiting) >= fullBatch {
		return false
	}
	if pl.linger == nil {
		pl.linger = time.After(lingerTime)
	}
	return true
}

// sendBatch sends the first waiting messages. It reports false if the first is too large for a batch.
func (pl *pipeline) sendBatch(w *route) bool {
	b := &sentBatch{route: w, messages: make([]*asyncMessage, 0, min(len(pl.waiting), fullBatch))}
	now := time.Now()
	for x := pl.first(); x != nil; x = pl.first() {
		x.cfg.markRetry(x.indeterminate)
		if !w.batches.Add(x.ack.Subject, x.cfg.Header, x.cfg.Body) {
			break
		}
		pl.addSent(w, now)
		x.batch = b
		b.messages = append(b.messages, x)
	}
	if len(b.messages) == 0 {
		return false
	}
	pl.lastNumber++
	b.number = pl.lastNumber
	b.unanswered = len(b.messages)
	pl.batches[b.number] = b
	w.unanswered++
	_ = w.batches.Send(w.inbox + strconv.FormatUint(b.number, 36)) // resend handles a lost connection
	return true
}

// leaveBatch ends the wait of a message for the reply to its batch.
func (pl *pipeline) leaveBatch(x *asyncMessage) {
	b := x.batch
	x.batch = nil
	b.unanswered--
	if b.unanswered == 0 {
		delete(pl.batches, b.number)
		b.route.unanswered--
	}
}

func (pl *pipeline) handleResults(b *sentBatch, m *nats.Msg) {
	now := time.Now()
	for i, result := range b.route.batches.Results(m, len(b.messages)) {
		x := b.messages[i]
		if x.batch != b {
			continue // abandoned or already resent
		}
		pl.answered(x, now)
		switch err := logbatch.Error(result); {
		case err == nil:
			pl.acknowledge(x, result.Stream, result.Offset, result.Status == batch.Duplicate)
		case errors.Is(err, logbatch.ErrUnbatched):
			pl.waiting = insert(pl.waiting, x)
		default:
			pl.handleFailure(x, err)
		}
	}
}
