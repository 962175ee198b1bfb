package virtual

import (
	"bytes"
	"sync"
	"time"

	"geomq/broker/consume/cursors"
	"geomq/geo/group"
)

// maxPackBytes bounds the deliveries in one pack. A larger message is delivered on its own.
const maxPackBytes = 60 << 10

// pack collects deliveries to one request, which are then sent as one message (see group.Packed).
type pack struct {
	data    []byte
	sources []*source // the source of each delivery
}

var packPool = sync.Pool{New: func() any { return new(pack) }}

func newPack() *pack { return packPool.Get().(*pack) }

func (p *pack) add(src *source, m *message, reply []byte) {
	delivery := group.Packed{Subject: m.Subject, Reply: reply, Header: m.Header, Body: m.Body}
	p.data = delivery.Append(p.data)
	p.sources = append(p.sources, src)
}

// release makes the pack's memory available to newPack.
func (p *pack) release() {
	clear(p.sources)
	p.data = p.data[:0]
	p.sources = p.sources[:0]
	packPool.Put(p)
}

// requeue puts the deliveries into the queues of their sources.
func (p *pack) requeue() {
	batch := cursors.Batch{Data: bytes.Clone(p.data)}
	sources := p.sources
	for m := range batch.Messages() {
		sources[0].queue.push(message{Message: m, received: time.Now()})
		sources = sources[1:]
	}
}
