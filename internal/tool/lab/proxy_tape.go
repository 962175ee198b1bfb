package lab

import (
	"bytes"
	"slices"
	"sync"
)

// Tape is a capture of one connection's traffic. It is safe for concurrent use.
type Tape struct {
	mu   sync.Mutex
	sent [2]bytes.Buffer // by direction
}

func (t *Tape) keep(d Direction, data []byte) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sent[d].Write(data)
}

// Up returns the bytes that the client has sent.
func (t *Tape) Up() []byte { return t.copy(Upward) }

// Down returns the bytes sent to the client.
func (t *Tape) Down() []byte { return t.copy(Downward) }

func (t *Tape) copy(d Direction) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes.Clone(t.sent[d].Bytes())
}

// Capture records all new connections. The returned function stops recording and returns one Tape per connection.
func (p *Proxy) Capture() (end func() []*Tape) {
	tapes := new([]*Tape)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tapes = tapes
	return func() []*Tape {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.tapes == tapes {
			p.tapes = nil
		}
		return slices.Clone(*tapes)
	}
}
