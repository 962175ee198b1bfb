package later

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
)

// Word is what a Record says.
type Word string

// The words. Those of records are part of the stored form: none is renamed, and who doesn't know one passes over it.
const (
	// Hold: a message waits. It stands in the log as its producer sent it.
	Hold Word = "hold"

	// Commit and Drop are what clients say of messages.
	Commit Word = "commit"
	Drop   Word = "drop"

	// Ask: the messages' producers are asked for their word.
	Ask Word = "ask"

	// Sent, Dropped and Lapsed are what has become of messages. Lapsed are those of whose producers nothing was heard.
	Sent    Word = "sent"
	Dropped Word = "dropped"
	Lapsed  Word = "lapsed"

	// Withdrawn states that the messages of an Intent were not published.
	Withdrawn Word = "withdrawn"
	// Cancelled is a region's promise not to publish the messages, unless an Intent precedes it.
	Cancelled Word = "cancelled"
	// Claim announces that the region may publish other regions' messages, until its next Release. A witness repeats
	// the claim in its own log, with the place of the original.
	Claim   Word = "claim"
	Release Word = "release"
)

// Ends tells whether a word is the last one about a message.
func (w Word) Ends() bool { return w == Sent || w == Dropped || w == Lapsed }

// Record is what an entry of a region's log of waiting messages says.
type Record struct {
	Word Word `json:"word"`
	// Messages are those that the word is about, by the regions in whose logs they wait; none for Hold.
	Messages map[geo.Region][]geo.Offset `json:"messages,omitempty"`
	// Sending are the messages of an Intent or of its withdrawal. A withdrawal also has the offset of the intent.
	Sending map[geo.Region][]geo.Offset `json:"sending,omitempty"`
	Intent  geo.Offset                  `json:"intent,omitempty"`

	// At is when the entry was stored.
	At time.Time `json:"-"`
	// Due is when a message goes on, or its producer is asked for the first time; Half says that it waits for a
	// commit. Both are for Hold.
	Due  time.Time `json:"-"`
	Half bool      `json:"-"`
	// Fingerprint identifies the message of a Hold.
	Fingerprint Fingerprint `json:"-"`
}

// Encode is the body under which the record is stored.
func (r Record) Encode() []byte {
	b, _ := json.Marshal(r) // names and numbers: can't fail
	return b
}

// Decode reads what Encode has written.
func Decode(body []byte) (r Record, err error) {
	if err = json.Unmarshal(body, &r); err == nil && (r.Word == "" || r.Word == Hold) {
		err = errors.New("it says nothing")
	}
	return r, err
}

// About has a word said of places.
func About(w Word, places ...Place) Record {
	r := Record{Word: w, Messages: map[geo.Region][]geo.Offset{}}
	for _, p := range places {
		r.Messages[p.Origin] = append(r.Messages[p.Origin], p.Offset)
	}
	for _, offsets := range r.Messages {
		slices.Sort(offsets)
	}
	return r
}

// Intent returns the record that precedes the publishing of messages. Release 673c428 reads it as an empty Sent record,
// which also marks where to search for unrecorded messages.
func Intent(places ...Place) Record {
	return Record{Word: Sent, Sending: About(Sent, places...).Messages}
}

// Withdrawal returns the record that takes messages out of the intent at an offset of the same log.
func Withdrawal(intent geo.Offset, places ...Place) Record {
	return Record{Word: Withdrawn, Sending: About(Withdrawn, places...).Messages, Intent: intent}
}

// Places iterates over the record's Messages.
func (r Record) Places() iter.Seq[Place] { return places(r.Messages) }

func places(messages map[geo.Region][]geo.Offset) iter.Seq[Place] {
	return func(yield func(Place) bool) {
		for origin, offsets := range messages {
			for _, offset := range offsets {
				if !yield(Place{origin, offset}) {
					return
				}
			}
		}
	}
}

// Place is where a message waits: in the log of a region, at an offset.
type Place struct {
	Origin geo.Region
	Offset geo.Offset
}

// String is e.g. "us-east/17".
func (p Place) String() string { return fmt.Sprintf("%s/%d", p.Origin, p.Offset) }

// ErrPlace goes to who names a message in another way than its acknowledgement does.
var ErrPlace = errors.New("not where a message waits: write the stream and the sequence of its acknowledgement, such as SHOP-LATER@us-east/17")

// ParsePlace reads what String writes, and the same behind the name of a log and "@", which must be log then.
func ParsePlace(text string, log geo.LogName) (Place, error) {
	stream, number, _ := strings.Cut(text, "/")
	if name, region, named := strings.Cut(stream, "@"); named {
		if geo.LogName(name) != log {
			return Place{}, fmt.Errorf("%w: %.100q is not in %s", ErrPlace, text, log)
		}
		stream = region
	}
	origin, err := geo.ParseRegion(stream)
	offset, bad := strconv.ParseUint(number, 10, 64)
	if err != nil || bad != nil || offset == 0 {
		return Place{}, fmt.Errorf("%w: %.100q", ErrPlace, text)
	}
	return Place{origin, geo.Offset(offset)}, nil
}
