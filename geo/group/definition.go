package group

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// Scope determines in how many regions a message is processed.
type Scope string

const (
	// Once processes each message in one region: its origin, or the origin's failover region.
	Once Scope = "once"
	// Everywhere processes each message in every region.
	Everywhere Scope = "everywhere"
)

const (
	maxName = 64
	// A group has at most maxBackoff backoff steps. minDelay and maxDelay limit each of them, and the ack wait.
	maxBackoff = 1000
	minDelay   = time.Millisecond
	maxDelay   = 365 * 24 * time.Hour
	// MaxAckPending is the upper limit for messages in flight.
	MaxAckPending = 1_000_000
	// Defaults for a new group.
	DefaultAckWait    = 30 * time.Second
	DefaultAckPending = 1000
)

// Definition holds a group's current settings.
type Definition struct {
	Name string `json:"name"`
	// Topic is empty if the group has several Topics. Use Filter to read them.
	Topic  geo.Topic  `json:"topic"`
	Topics geo.Topics `json:"topics,omitempty"`
	Scope  Scope      `json:"scope"`
	// AckWait is the time after which an unacknowledged message is redelivered.
	AckWait time.Duration `json:"ack_wait"`
	// Backoff replaces AckWait with a delay for each redelivery. The last value applies to all further ones.
	Backoff []time.Duration `json:"backoff,omitempty"`
	// MaxDeliver limits the deliveries of a message. Zero means unlimited.
	MaxDeliver int `json:"max_deliver,omitempty"`
	// DropAfter replaces MaxDeliver in a group without dead letters: a message counts as processed after that many
	// deliveries.
	DropAfter int `json:"drop_after,omitempty"`
	// GaveUp lists the logs whose messages the group may have dead-lettered under earlier settings.
	GaveUp []geo.LogName `json:"gave_up,omitempty"`
	// MaxAckPending limits the messages in flight for each origin and queue.
	MaxAckPending int `json:"max_ack_pending"`
	// Ordered processes messages with the same key in order; see Lines.
	Ordered bool `json:"ordered,omitempty"`
	// Window replaces the MaxAckPending of an ordered group whose members keep a queue's messages in order themselves.
	Window int `json:"window,omitempty"`
	// PausedUntil is the end of the group's last pause, or zero.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// Client is set if an application has created the group, or receives it by push.
	Client *Client `json:"client,omitempty"`
	// Adopt is set if the group replaces durable consumers that an application created.
	Adopt *Adoption `json:"adopt,omitempty"`

	// Life is the group's incarnation. It increases each time the name is reused.
	Life uint64 `json:"life"`
	// Starts holds the start positions of parts that did not start at the beginning. AllParts and the keys from PartsOf
	// cover the parts that were unknown when the start was requested.
	Starts map[Part]Start `json:"starts,omitempty"`
	// Deleted marks a tombstone.
	Deleted bool `json:"deleted,omitempty"`
	// Revision increases with each operation on the group. Region is the region that executed it.
	Revision uint64     `json:"revision"`
	Region   geo.Region `json:"region"`
}

// Start is the position at which a part started, or to which it was reset.
type Start struct {
	// Life overrides Definition.Life. A Progress with a lower Life is obsolete.
	Life uint64 `json:"life"`
	// Floor is the initial committed offset.
	Floor geo.Offset `json:"floor"`
	// Since is set if the start may be later than Floor; see geo.Floor.
	Since int64 `json:"since,omitempty"`
	// Again is the offset through which messages after Floor are reprocessed on an operator's request, even if their
	// key was already processed elsewhere.
	Again geo.Offset `json:"again,omitempty"`
	// AcceptedLoss is how much of Expiry.Lost an operator has accepted.
	AcceptedLoss uint64 `json:"accepted_loss,omitempty"`
}

// Part is the unit that one Progress tracks: a CommitLog's stream name, followed by a slash and the region if the scope
// is Everywhere.
type Part string

// PartOf returns the part of log that region processes.
func (d *Definition) PartOf(log geo.CommitLog, region geo.Region) Part {
	if d.Scope == Everywhere {
		return Part(log.Stream() + "/" + string(region))
	}
	return Part(log.Stream())
}

// MayDeadLetter reports whether the group may dead-letter messages of a log with these topics, or may have done so before it
// was changed or deleted.
func (d *Definition) MayDeadLetter(log geo.LogName, topics []geo.Topic) bool {
	if slices.Contains(d.GaveUp, log) {
		return true
	}
	return d.MaxDeliver > 0 && d.Consumes(topics)
}

// InFlight returns the limit for messages in flight on each CommitLog.
func (d *Definition) InFlight() int { return max(d.MaxAckPending, d.Window) }

// Paused reports whether the group must not deliver messages at that time.
func (d *Definition) Paused(now time.Time) bool { return now.Before(d.PausedUntil) }

// Newer reports whether d replaces e.
func (d *Definition) Newer(e *Definition) bool {
	order := cmp.Or(cmp.Compare(d.Revision, e.Revision), cmp.Compare(d.Region, e.Region))
	if order != 0 {
		return order > 0
	}
	// An earlier release may have stored a definition without Client. Of two copies of a revision, the complete one wins.
	return d.Client != nil && e.Client == nil
}

// Decode parses and validates a JSON Definition. The error wraps ErrDefinition.
func Decode(b []byte) (*Definition, error) {
	var d Definition
	if err := json.Unmarshal(b, &d); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDefinition, err)
	}
	return &d, d.Validate()
}

// Validate returns an error wrapping ErrDefinition if d is invalid.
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
	case d.AckWait < minDelay || d.AckWait > maxDelay:
		return fmt.Errorf("%w: the ack wait must be 1ms to 365 days, not %s", ErrDefinition, d.AckWait)
	case d.MaxAckPending < 1 || d.MaxAckPending > MaxAckPending:
		return fmt.Errorf("%w: 1 to %d messages may be in flight, not %d", ErrDefinition, MaxAckPending, d.MaxAckPending)
	case d.Ordered && d.MaxAckPending != 1:
		return fmt.Errorf("%w: an ordered group has one message per queue in flight, not %d", ErrDefinition, d.MaxAckPending)
	case d.Window < 0 || d.Window > MaxAckPending:
		return fmt.Errorf("%w: 1 to %d messages may be in flight, not %d", ErrDefinition, MaxAckPending, d.Window)
	case d.MaxDeliver < 0:
		return fmt.Errorf("%w: a message cannot be delivered %d times", ErrDefinition, d.MaxDeliver)
	case len(d.Backoff) > maxBackoff:
		return fmt.Errorf("%w: %d backoff steps exceed the limit of %d", ErrDefinition, len(d.Backoff), maxBackoff)
	case len(d.Backoff) > 0 && d.MaxDeliver > 0 && d.MaxDeliver < len(d.Backoff):
		return fmt.Errorf("%w: there are %d backoff steps for only %d deliveries", ErrDefinition, len(d.Backoff), d.MaxDeliver)
	}
	for _, wait := range d.Backoff {
		if wait < minDelay || wait > maxDelay {
			return fmt.Errorf("%w: a backoff step must be 1ms to 365 days, not %s", ErrDefinition, wait)
		}
	}
	return nil
}

// CheckName validates a group name, which is also the name of its consumers. The error wraps ErrDefinition.
func CheckName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%w: its name has %d characters, 1 to %d are allowed", ErrDefinition, len(name), maxName)
	}
	for _, c := range name {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '_' && c != '-' {
			return fmt.Errorf("%w: its name %q contains %q; use letters, digits, '_' and '-'", ErrDefinition, name, c)
		}
	}
	return nil
}
