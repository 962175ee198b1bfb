package gateway

import (
	"sync/atomic"

	"geomq/geo/batch"
)

// batchScan follows the payload of a request of package batch, whose messages count as if the client had published each.
// The tracker's lock guards it.
type batchScan struct {
	header, body int // the bytes that remain of the request
	scanner      batch.SubjectScanner

	// throttled is the gateway's throttleSet.active. While it is set, subjects collects those of batches for takeBatched.
	throttled *atomic.Bool
	subjects  []string
	last      string // the latest of them, whose message may continue in the next read
}

// beginBatch requires t.mu, like scanBatch.
func (t *tracker) beginBatch(m *inspection) {
	b := &t.batch
	b.header = m.headerSize
	b.body = m.size - m.headerSize
	b.scanner = batch.SubjectScanner{}
	b.last = ""
}

// scanBatch consumes a part of the client's current message.
func (t *tracker) scanBatch(part []byte) {
	b := &t.batch
	if b.body == 0 {
		return
	}
	skipped := min(b.header, len(part))
	b.header -= skipped
	part = part[skipped:]
	part = part[:min(b.body, len(part))]
	b.body -= len(part)

	throttled := b.throttled != nil && b.throttled.Load()
	if throttled && b.last != "" {
		b.subjects = append(b.subjects, b.last)
	}
	b.scanner.Scan(part, func(subject []byte) {
		t.usage.note(subject)
		if throttled && string(subject) != b.last {
			b.last = string(subject)
			b.subjects = append(b.subjects, b.last)
		}
	})
}

// takeBatched returns the subjects of the messages in batches that have been observed since its last call, if any topic is throttled.
func (t *tracker) takeBatched() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	subjects := t.batch.subjects
	t.batch.subjects = nil
	return subjects
}
