package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
)

// Record is an entry in a region's log of pending messages.
type Record struct {
	Kind schedule.Kind `json:"word"`
	// Messages are the offsets to which the record applies, by origin. It is empty for Hold.
	Messages map[geo.Region][]geo.Offset `json:"messages,omitempty"`
	// Sending are the messages of an Intent or of its withdrawal. A withdrawal also has the offset of the intent.
	Sending map[geo.Region][]geo.Offset `json:"sending,omitempty"`
	Intent  geo.Offset                  `json:"intent,omitempty"`
	// Receipt is set in a Sent record of the region that has just published the messages.
	Receipt Receipt `json:"receipt,omitempty"`
	// Send identifies the RocketMQ message of a Hold, or the one that a Cancelled record recalls.
	Send Send `json:"send,omitzero"`

	// At is when the entry was stored.
	At time.Time `json:"-"`
	// Due is the delivery time, or the time of the first query if Half is set. Half means that the message awaits a
	// commit. Both apply only to Hold.
	Due  time.Time `json:"-"`
	Half bool      `json:"-"`
	// Fingerprint identifies the message of a Hold.
	Fingerprint Fingerprint `json:"-"`
}

// Receipt locates a batch of published messages: it has the last of them in each stream. A region that holds these
// entries holds the whole batch.
type Receipt []Location

// Location identifies an entry of a target log.
type Location struct {
	Stream string     `json:"stream"`
	Offset geo.Offset `json:"offset"`
}

// Add includes a published message in the receipt.
func (r *Receipt) Add(stream string, offset geo.Offset) {
	for i, last := range *r {
		if last.Stream == stream {
			(*r)[i].Offset = max(last.Offset, offset)
			return
		}
	}
	*r = append(*r, Location{stream, offset})
}

// Encode returns the stored form of r.
func (r Record) Encode() []byte {
	b, _ := json.Marshal(r) // strings and numbers always marshal
	return b
}

// Decode parses the output of Encode.
func Decode(body []byte) (r Record, err error) {
	if err = json.Unmarshal(body, &r); err == nil && (r.Kind == "" || r.Kind == schedule.Hold) {
		err = errors.New("the record has no valid type")
	}
	return r, err
}

// NewHold returns the record for a pending message with options t that was stored at the given time.
func NewHold(t schedule.Options, stored time.Time) Record {
	r := Record{Kind: schedule.Hold, At: stored, Due: t.At}
	if t.Producer != "" {
		r.Half, r.Due = true, stored.Add(max(FirstCheckDelay, t.CheckAfter))
	} else if t.At.IsZero() {
		r.Due = stored.Add(t.After)
	}
	return r
}

// NewRecord returns a record of type w about the given messages.
func NewRecord(w schedule.Kind, places ...Position) Record {
	r := Record{Kind: w, Messages: map[geo.Region][]geo.Offset{}}
	for _, p := range places {
		r.Messages[p.Origin] = append(r.Messages[p.Origin], p.Offset)
	}
	for _, offsets := range r.Messages {
		slices.Sort(offsets)
	}
	return r
}

// Intent returns the record that precedes the publishing of messages. It is a Sent record without Messages,
// and also marks where to search for unrecorded messages.
func Intent(places ...Position) Record {
	return Record{Kind: schedule.Sent, Sending: NewRecord(schedule.Sent, places...).Messages}
}

// Withdrawal returns the record that takes messages out of the intent at an offset of the same log.
func Withdrawal(intent geo.Offset, places ...Position) Record {
	return Record{Kind: schedule.Withdrawn, Sending: NewRecord(schedule.Withdrawn, places...).Messages, Intent: intent}
}

// Positions iterates over the record's Messages.
func (r Record) Positions() iter.Seq[Position] { return positions(r.Messages) }

func positions(messages map[geo.Region][]geo.Offset) iter.Seq[Position] {
	return func(yield func(Position) bool) {
		for origin, offsets := range messages {
			for _, offset := range offsets {
				if !yield(Position{origin, offset}) {
					return
				}
			}
		}
	}
}

// Position identifies a pending message by its origin and offset.
type Position struct {
	Origin geo.Region
	Offset geo.Offset
}

// String formats p as in "us-east/17".
func (p Position) String() string { return fmt.Sprintf("%s/%d", p.Origin, p.Offset) }

// ErrPosition indicates an invalid reference to a pending message.
var ErrPosition = errors.New("invalid message reference: use the stream and sequence from its acknowledgement, such as SHOP-LATER@us-east/17")

// ParsePosition parses the output of String, optionally prefixed with log and "@".
func ParsePosition(text string, log geo.LogName) (Position, error) {
	stream, number, _ := strings.Cut(text, "/")
	if name, region, named := strings.Cut(stream, "@"); named {
		if geo.LogName(name) != log {
			return Position{}, fmt.Errorf("%w: %.100q is not in %s", ErrPosition, text, log)
		}
		stream = region
	}
	origin, err := geo.ParseRegion(stream)
	offset, bad := strconv.ParseUint(number, 10, 64)
	if err != nil || bad != nil || offset == 0 {
		return Position{}, fmt.Errorf("%w: %.100q", ErrPosition, text)
	}
	return Position{origin, geo.Offset(offset)}, nil
}
