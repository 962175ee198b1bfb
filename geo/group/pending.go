package group

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	"geomq/geo"
)

// Pending is a message that a consumer has passed, and that is not acknowledged.
type Pending struct {
	Offset geo.Offset
	// Deliveries counts its deliveries. Those that were returned do not count, so it may be 0.
	Deliveries uint64
	// Since is when its ack wait or backoff began. A NAK with a delay moves that time, possibly into the future. It is
	// zero if the message is due for redelivery.
	Since time.Time
}

// PendingList is sorted by offset.
type PendingList []Pending

// Offsets returns the offsets of the messages.
func (l PendingList) Offsets() []geo.Offset {
	offsets := make([]geo.Offset, len(l))
	for i, p := range l {
		offsets[i] = p.Offset
	}
	return offsets
}

// MarshalJSON encodes three numbers for each message: its offset, its deliveries, and Since in Unix milliseconds or 0.
// The offset and the time are relative to those of the previous message.
func (l PendingList) MarshalJSON() ([]byte, error) {
	numbers := make([]int64, 0, 3*len(l))
	var previousOffset, previousTime int64
	for _, p := range l {
		var since int64
		if !p.Since.IsZero() {
			since = p.Since.UnixMilli()
		}
		numbers = append(numbers, int64(p.Offset)-previousOffset, int64(p.Deliveries), since-previousTime)
		previousOffset = int64(p.Offset)
		previousTime = since
	}
	return json.Marshal(numbers)
}

// UnmarshalJSON decodes the output of MarshalJSON. The error wraps ErrPosition.
func (l *PendingList) UnmarshalJSON(b []byte) error {
	var numbers []int64
	if err := json.Unmarshal(b, &numbers); err != nil {
		return fmt.Errorf("%w: %w", ErrPosition, err)
	}
	var read PendingList
	var offset, since int64
	for ; len(numbers) > 0; numbers = numbers[3:] {
		if len(numbers) < 3 || numbers[0] <= 0 || numbers[0] > math.MaxInt64-offset || numbers[1] < 0 {
			return fmt.Errorf("%w: the pending message after offset %d is invalid", ErrPosition, offset)
		}
		offset += numbers[0]
		since += numbers[2]
		p := Pending{Offset: geo.Offset(offset), Deliveries: uint64(numbers[1])}
		if since != 0 {
			p.Since = time.UnixMilli(since)
		}
		read = append(read, p)
	}
	*l = read
	return nil
}

// Snapshot is the state of a consumer. All offsets through Last are acknowledged, except those in Pending.
type Snapshot struct {
	Last    geo.Offset  `json:"last,omitempty"`
	Pending PendingList `json:"pending,omitempty"`
	// Sequence is the consumer sequence of the last delivery. JetStream ignores a NAK that has a higher one.
	Sequence uint64 `json:"sequence,omitempty"`
}

// Done returns the acknowledged offsets.
func (s *Snapshot) Done() Position { return Except(s.Last, s.Pending.Offsets()) }

// Carried holds the pending messages that a handover passes to the next region. It is immutable.
type Carried struct {
	Snapshot
	// Restored is set once that region's consumer has the messages. The Snapshot is then empty, so that later updates
	// of the position are small.
	Restored bool `json:"restored,omitempty"`
}

// Active reports whether there are messages that the assigned region has yet to restore. c may be nil.
func (c *Carried) Active() bool { return c != nil && !c.Restored }

// knows reports whether merging d, which belongs to the same assignment, would change nothing. An earlier release
// may have stored the assignment without its Carried.
func (c *Carried) knows(d *Carried) bool {
	if c == nil || d == nil {
		return d == nil
	}
	return c.Restored || !d.Restored
}

// MaxCarried limits the pending messages of one handover, so that it fits into one update.
const MaxCarried = 10_000

// Carry is HandOver for a consumer with pending messages. It passes on the first MaxCarried of them. The next
// region delivers any others as new messages.
func (p Progress) Carry(to geo.Region, here Snapshot) Progress {
	done := here.Done()
	p.Done = p.Done.Union(done)
	p = p.HandOver(to, done)
	p.Carried = nil
	if len(here.Pending) > MaxCarried {
		here.Last = here.Pending[MaxCarried].Offset - 1
		here.Pending = here.Pending[:MaxCarried]
	}
	if len(here.Pending) > 0 {
		p.Carried = &Carried{Snapshot: here}
	}
	return p
}

// Restored records that the assigned region's consumer has the carried messages.
func (p Progress) Restored() Progress {
	if p.Carried.Active() {
		p.Carried = &Carried{Restored: true}
	}
	return p
}

// AckKind distinguishes the replies of members.
type AckKind string

const (
	// AckReply is a message on a delivery's reply subject: an ack, a NAK, an in-progress ack or a term.
	AckReply AckKind = ""
	// AckReturn is a request to ReturnSubject.
	AckReturn AckKind = "return"
	// AckCancel is a request to CancelSubject.
	AckCancel AckKind = "cancel"
)

// Ack is a member's reply to a delivery. If it arrives in a region that is not assigned the part, it is forwarded.
type Ack struct {
	Kind   AckKind    `json:"kind,omitempty"`
	Offset geo.Offset `json:"offset"`
	// Deliveries is the delivery count that the member has seen.
	Deliveries uint64 `json:"deliveries,omitempty"`
	// Body is the payload of an AckReply.
	Body string `json:"body,omitempty"`
}
