package group

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// Scope says how often an entry is worked on.
type Scope string

const (
	// Once has one region's members work on an entry: those of its origin, or of the
	// region that stands in for it.
	Once Scope = "once"
	// Everywhere has the members of each region work on every entry.
	Everywhere Scope = "everywhere"
)

const (
	maxName    = 64
	maxBackoff = 16
	// MostAckPending bounds how many entries may be under way, and with that the
	// length of a Position.
	MostAckPending = 10_000
	// What a group has unless its order says otherwise.
	DefaultAckWait    = 30 * time.Second
	DefaultAckPending = 1000
)

// Definition is a group as its last order left it.
type Definition struct {
	Name string `json:"name"`
	// Topic is empty if the group has several Topics, so that older versions reject the definition
	// instead of skipping the other topics' messages. Use Filter to read them.
	Topic  geo.Topic  `json:"topic"`
	Topics geo.Topics `json:"topics,omitempty"`
	Scope  Scope      `json:"scope"`
	// AckWait is after how long an entry that nobody acknowledged is delivered again.
	AckWait time.Duration `json:"ack_wait"`
	// Backoff are the waits before the first, second, … repetition in place of AckWait;
	// the last one counts for all that follow.
	Backoff []time.Duration `json:"backoff,omitempty"`
	// MaxDeliver is how often an entry is delivered at most; 0 is without limit.
	MaxDeliver int `json:"max_deliver,omitempty"`
	// GaveUp are the logs of which it may have given entries up by earlier settings.
	GaveUp []geo.LogName `json:"gave_up,omitempty"`
	// MaxAckPending is how many entries may be under way to members in a region.
	MaxAckPending int `json:"max_ack_pending"`
	// Ordered has what has one key worked on in its order: see Lines.
	Ordered bool `json:"ordered,omitempty"`
	// Client is set if an application has created the group, or receives it by push.
	Client *Client `json:"client,omitempty"`
	// Adopt is set if the group replaces durable consumers that an application created.
	Adopt *Adoption `json:"adopt,omitempty"`

	// Life grows each time the group is created under a name that there was before.
	Life uint64 `json:"life"`
	// Starts says where work on a part began if that is not its beginning.
	Starts map[Part]Start `json:"starts,omitempty"`
	// Deleted tells that there is no such group any more.
	Deleted bool `json:"deleted,omitempty"`
	// Revision grows with each order about the group; Region carried it out.
	Revision uint64     `json:"revision"`
	Region   geo.Region `json:"region"`
}

// Start is where work on a part began, or began anew.
type Start struct {
	// Life replaces that of the Definition: a Progress of a lower one is void.
	Life uint64 `json:"life"`
	// Floor is the offset behind which it began.
	Floor geo.Offset `json:"floor"`
	// Again is the offset up to which an order wants everything behind Floor worked on,
	// whatever was done under the same key elsewhere.
	Again geo.Offset `json:"again,omitempty"`
	// AcceptedLoss is how much of Expiry.Lost an operator has accepted.
	AcceptedLoss uint64 `json:"accepted_loss,omitempty"`
}

// Part is what one Progress is about: the stream of a CommitLog, and behind a slash
// the region where each has its own.
type Part string

// PartOf names the part of log that is worked on in region.
func (d *Definition) PartOf(log geo.CommitLog, region geo.Region) Part {
	if d.Scope == Everywhere {
		return Part(log.Stream() + "/" + string(region))
	}
	return Part(log.Stream())
}

// Start is where work on a part began.
func (d *Definition) Start(p Part) Start {
	s, ok := d.Starts[p]
	if !ok || s.Life < d.Life {
		return Start{Life: d.Life}
	}
	return s
}

// GivesUp tells whether the group may give entries up of a log with these topics, or may
// have done so before it was changed or deleted.
func (d *Definition) GivesUp(log geo.LogName, topics []geo.Topic) bool {
	return slices.Contains(d.GaveUp, log) || d.MaxDeliver > 0 && d.Consumes(topics)
}

// Newer reports whether d replaces e.
func (d *Definition) Newer(e *Definition) bool {
	order := cmp.Or(cmp.Compare(d.Revision, e.Revision), cmp.Compare(d.Region, e.Region))
	return order > 0 || order == 0 && d.Client != nil && e.Client == nil // an older version has saved e without that field
}

// Decode reads a Definition as JSON has it. The error wraps ErrDefinition.
func Decode(b []byte) (*Definition, error) {
	var d Definition
	if err := json.Unmarshal(b, &d); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDefinition, err)
	}
	return &d, d.Validate()
}

// Validate says what is wrong with d; the error wraps ErrDefinition.
func (d *Definition) Validate() error {
	if err := CheckName(d.Name); err != nil {
		return err
	}
	for _, topic := range d.Filter() {
		if _, err := geo.ParseTopic(string(topic)); err != nil {
			return fmt.Errorf("%w: %w", ErrDefinition, err)
		}
	}
	switch {
	case d.Scope != Once && d.Scope != Everywhere:
		return fmt.Errorf("%w: its scope is %q, not once or everywhere", ErrDefinition, d.Scope)
	case d.AckWait < time.Second || d.AckWait > 24*time.Hour:
		return fmt.Errorf("%w: members have 1s to 24h for an entry, not %s", ErrDefinition, d.AckWait)
	case d.MaxAckPending < 1 || d.MaxAckPending > MostAckPending:
		return fmt.Errorf("%w: 1 to %d entries may be under way, not %d", ErrDefinition, MostAckPending, d.MaxAckPending)
	case d.Ordered && d.MaxAckPending != 1:
		return fmt.Errorf("%w: in strict order one entry of a queue is under way, not %d", ErrDefinition, d.MaxAckPending)
	case d.MaxDeliver < 0:
		return fmt.Errorf("%w: an entry can't be delivered %d times", ErrDefinition, d.MaxDeliver)
	case len(d.Backoff) > maxBackoff:
		return fmt.Errorf("%w: %d waits are more than %d", ErrDefinition, len(d.Backoff), maxBackoff)
	case len(d.Backoff) > 0 && d.MaxDeliver > 0 && d.MaxDeliver < len(d.Backoff):
		return fmt.Errorf("%w: there are %d waits for %d deliveries", ErrDefinition, len(d.Backoff), d.MaxDeliver)
	}
	for _, wait := range d.Backoff {
		if wait < 100*time.Millisecond || wait > 24*time.Hour {
			return fmt.Errorf("%w: a wait lasts 100ms to 24h, not %s", ErrDefinition, wait)
		}
	}
	return nil
}

// CheckName says what is wrong with a group's name, which is that of its consumers.
// The error wraps ErrDefinition.
func CheckName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%w: its name has %d characters, 1 to %d are allowed", ErrDefinition, len(name), maxName)
	}
	for _, c := range name {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '_' && c != '-' {
			return fmt.Errorf("%w: its name %q holds %q; allowed are letters, digits, '_' and '-'", ErrDefinition, name, c)
		}
	}
	return nil
}
