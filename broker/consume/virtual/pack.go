package virtual

import (
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo/group"
)

const (
	// maxPackBytes bounds the deliveries in one pack. A larger message is delivered on its own.
	maxPackBytes = 60 << 10
	// packDelay is how long a pack waits for the rest of a pull. A pull usually ends earlier, but one that has reached
	// MaxAckPending lasts until it expires.
	packDelay = time.Millisecond
)

// pack collects deliveries to one request, which are then sent as one message (see group.Packed).
type pack struct {
	data    []byte
	sources []*source // the source of each delivery
}

var packPool = sync.Pool{New: func() any { return new(pack) }}

func newPack() *pack { return packPool.Get().(*pack) }

func (p *pack) add(src *source, m *message, reply []byte) {
	delivery := group.Packed{Subject: m.subject, Reply: reply, Header: m.header, Body: m.body}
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

// requeue puts the deliveries into the queues of their sources, and returns their number.
func (p *pack) requeue() int {
	rest := p.data
	for _, src := range p.sources {
		var packed group.Packed
		packed, rest, _ = group.CutPacked(rest) // add has encoded it
		m := message{subject: packed.Subject, reply: packed.Reply, header: packed.Header, body: packed.Body}
		m.Delivery, _ = jsapi.ParseDelivery(packed.Reply) // it is that of a delivery
		src.queue = append(src.queue, m.clone())
	}
	return len(p.sources)
}
