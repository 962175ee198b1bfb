package cursors

import (
	"encoding/json"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
)

// ConsumerConfig describes a group's consumer on a CommitLog. Clients pull from it by
// its name and acknowledge each entry.
type ConsumerConfig struct {
	Name string
	// Topic filters the log. It may exceed the log's topics.
	Topic geo.Topic
	// Topics replaces Topic if it is not empty.
	Topics geo.Topics
	// AckWait, Backoff and MaxDeliver control when and how often an unacknowledged entry is redelivered. A MaxDeliver
	// of 0 is unlimited.
	AckWait    time.Duration
	Backoff    []time.Duration
	MaxDeliver int
	// MaxAckPending is how many entries may be delivered and not acknowledged.
	MaxAckPending int
	// Requested is the configuration that the group's application has requested, in JetStream's format, or empty. The cursor takes
	// its replay policy and its sample frequency.
	Requested json.RawMessage `json:",omitempty"`
	// Latest is the offset up to which only the last message of each subject is delivered, or 0.
	Latest geo.Offset `json:",omitempty"`
}

// Marks are opaque values that the caller stores in a consumer's metadata.
type Marks struct{ Life, Turn uint64 }

// Consumer is the state of a group's consumer.
type Consumer struct {
	Name   string
	Marks  Marks
	Paused bool
	// Shut is set while the broker keeps the cursor from delivering. If it differs from Paused, a pause or resume was
	// interrupted.
	Shut bool
	// New is set if nothing has been delivered since the consumer was created or reset.
	New bool
	// Deliveries counts the deliveries since then, including repeated ones.
	Deliveries uint64
	// Delivered is the highest offset that has been delivered.
	Delivered geo.Offset
	// Open counts unacknowledged entries, Waiting the members' pending requests, and Pending the undelivered entries.
	Open, Waiting int
	Pending       uint64
	// Leased is set while an entry is within its ack wait, or waits for a delayed redelivery.
	Leased bool
	// Active is the time of the last delivery or acknowledgement, if any.
	Active time.Time

	// Limited is set while the consumer has a limit.
	Limited bool
	// Unreadable is the missing or corrupt offset at which the consumer waits, or 0.
	Unreadable geo.Offset
	// Unconfirmed is set if the consumer has waited for some time for other regions to confirm its next message.
	Unconfirmed bool
}

// Acked is a consumer's acknowledgement state. Every offset up to Last is acknowledged, except those in Open and GivenUp, which are sorted.
type Acked struct {
	// Life is the incarnation with which the cursor is marked.
	Life uint64
	Last geo.Offset
	Open []geo.Offset // delivered and not acknowledged
	// Held is the time of the last delivery or in-progress ack for an entry in Open. It is zero if all open entries have been delayed
	// beyond the ack wait.
	Held time.Time
	// GivenUp lists the entries that have reached the delivery limit. They remain until they are acknowledged, or until the log
	// removes them.
	GivenUp []geo.Offset
	// Deliveries counts deliveries, including repeated ones, since the consumer was created or reset.
	Deliveries uint64
	// Stored is the extent of the log at the time of this state.
	Stored geo.Range
	// Processed has the messages that members have acknowledged, once the cursor has delivered a message with an ID.
	Processed dedupe.Processed `json:",omitzero"`
}

// Undone returns the sorted union of Open and GivenUp.
func (a *Acked) Undone() []geo.Offset {
	if len(a.GivenUp) == 0 {
		return a.Open
	}
	undone := slices.Concat(a.Open, a.GivenUp)
	slices.Sort(undone)
	return undone
}

// Stamp is a cheap fingerprint of a consumer's state.
type Stamp struct {
	Load, Version, Backlog uint64
}
