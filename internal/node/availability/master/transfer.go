package master

import (
	"fmt"
	"math/rand/v2"
	"sync"
)

// fragmentSize keeps a message below the smallest broker.max_payload, 64 KiB, after the encoding in base64.
const fragmentSize = 40 << 10

// transferHeader is the part of a message that replicates snapshots.
type transferHeader struct {
	// Incarnation identifies the sender's process, and Sequence orders its messages.
	Incarnation uint64 `json:"incarnation"`
	Sequence    uint64 `json:"sequence"`

	// Have is the receiver's snapshot that the sender has. It also has Received bytes of the delta to Receiving.
	Have      uint64 `json:"have,omitempty"`
	Receiving uint64 `json:"receiving,omitempty"`
	Received  int    `json:"received,omitempty"`

	// Large is set if the message's records and positions are in a snapshot. Current is that snapshot, or zero if the delta
	// to an earlier one must be acknowledged first.
	Large    bool      `json:"large,omitempty"`
	Current  uint64    `json:"current,omitempty"`
	Fragment *fragment `json:"fragment,omitempty"`
}

// fragment is a part of the delta from the snapshot Base to Next.
type fragment struct {
	Base   uint64 `json:"base"`
	Next   uint64 `json:"next"`
	Offset int    `json:"offset"`
	Data   []byte `json:"data"`
	Last   bool   `json:"last,omitempty"`
}

// transfer replicates snapshots to and from one other party. Each message repeats the first unacknowledged fragment, so
// messages may be lost, duplicated or reordered, and a long transfer resumes where it was interrupted. A delta applies only
// to the snapshot that it names.
//
// It has its own lock, because a large delta takes long to encode, and the election's lock must be free when a lease expires.
type transfer struct {
	mu sync.Mutex // guards the fields below

	sequence uint64   // of the last message sent
	acked    snapshot // the last that the other party has acknowledged
	sending  snapshot // the result of delta
	delta    []byte   // nil if nothing is in flight
	offset   int      // acknowledged bytes of delta
	behind   bool     // the last message did not complete its snapshot

	last      transferHeader // the newest received
	have      snapshot
	receiving uint64 // the result of received
	received  []byte
}

// send returns the next header. now is nil unless the message is large. complete reports whether the receiver can
// process the whole message.
func (t *transfer) send(incarnation uint64, now *snapshot) (h *transferHeader, complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sequence++
	h = &transferHeader{
		Incarnation: incarnation, Sequence: t.sequence,
		Have: t.have.id, Receiving: t.receiving, Received: len(t.received), Large: now != nil,
	}
	switch {
	case now == nil:
		complete = true
	case t.last.Sequence == 0: // the other party may be down, or run 0.5.0
	case t.delta == nil && t.acked.matches(now):
		h.Current = t.acked.id
		complete = true
	default:
		h.Fragment = t.nextFragment(now)
		if t.sending.matches(now) {
			h.Current = t.sending.id
			complete = h.Fragment.Last
		}
	}
	t.behind = !complete
	return h, complete
}

// nextFragment returns the first unacknowledged fragment. If there is none, it begins the delta to now.
func (t *transfer) nextFragment(now *snapshot) *fragment {
	if t.delta == nil {
		t.sending = *now
		t.sending.id = rand.Uint64() | 1
		t.delta = encodeDelta(&t.acked, now)
		t.offset = 0
	}
	end := min(t.offset+fragmentSize, len(t.delta))
	return &fragment{Base: t.acked.id, Next: t.sending.id, Offset: t.offset, Data: t.delta[t.offset:end], Last: end == len(t.delta)}
}

// receive processes a header. It returns the message's snapshot, or nil if that is incomplete. more reports that a
// transfer in either direction has advanced, and needs another message.
func (t *transfer) receive(h *transferHeader) (current *snapshot, more bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	restarted := h.Incarnation != t.last.Incarnation || t.last.Sequence == 0
	advanced := restarted
	if restarted || h.Sequence > t.last.Sequence { // an older acknowledgement would restart the transfer
		t.last = *h
		acknowledged := t.acknowledge(h)
		accepted, err := t.accept(h.Fragment)
		if err != nil {
			return nil, false, err
		}
		advanced = restarted || acknowledged || accepted
	}
	if h.Current != 0 && h.Current == t.have.id {
		current = new(t.have)
	}
	incomplete := h.Large && current == nil
	return current, advanced && (incomplete || t.behind), nil
}

// acknowledge applies the other party's acknowledgement, and reports whether it is new.
func (t *transfer) acknowledge(h *transferHeader) bool {
	switch {
	case t.delta != nil && h.Have == t.sending.id:
		t.acked = t.sending
		t.delta = nil
		return true
	case t.acked.id != 0 && h.Have != t.acked.id: // it has restarted
		t.acked = snapshot{}
		t.delta = nil
		return true
	}
	before := t.offset
	t.offset = 0
	if h.Receiving == t.sending.id && h.Received > 0 && h.Received < len(t.delta) {
		t.offset = h.Received
	}
	return t.offset > before
}

// accept stores a fragment, and reports whether it was the next one. The last fragment replaces t.have.
func (t *transfer) accept(f *fragment) (bool, error) {
	if f == nil || f.Next == t.have.id {
		return false, nil
	}
	base := t.have
	if f.Base == 0 {
		base = snapshot{}
	}
	if f.Next != t.receiving {
		t.receiving = f.Next
		t.received = nil
	}
	if f.Base != base.id || f.Offset != len(t.received) || f.Offset > maxDelta {
		return false, nil
	}
	t.received = append(t.received, f.Data...)
	if !f.Last {
		return true, nil
	}
	next, err := applyDelta(&base, t.received)
	t.received = nil
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	next.id = f.Next
	t.have = next
	return true, nil
}

// isBehind reports whether the last message did not complete its snapshot.
func (t *transfer) isBehind() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.behind
}
