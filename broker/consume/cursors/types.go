package cursors

import (
	"errors"
	"time"

	"geomq/broker/server/private"
	"geomq/geo"
)

// ErrNoConsumer is returned if a consumer does not exist or does not belong to a group. Create it, or list Consumers
// again.
var ErrNoConsumer = errors.New("no such group consumer")

// ConsumerConfig describes a group's consumer on a CommitLog. Clients pull from it by
// its name and acknowledge each entry.
type ConsumerConfig struct {
	Name string
	// Topic filters the log. It may exceed the log's topics, because a cursor delivers no fillers.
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
}

// Marks are opaque values that the caller stores in a consumer's metadata.
type Marks struct{ Life, Turn uint64 }

// Consumer is the state of a group's consumer.
type Consumer struct {
	Name   string
	Marks  Marks
	Paused bool
	// Shut is set while the members' requests are held back. If it differs from Paused, a pause or resume was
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
	// Inside counts the requests that wait at the consumer itself.
	Inside int
	// Active is the time of the last delivery or acknowledgement, if any.
	Active time.Time

	// Limited is set while the consumer has a limit.
	Limited bool
	// Unreadable is the missing or corrupt offset at which the consumer waits, or 0.
	Unreadable geo.Offset
	// Unconfirmed is set if the consumer has waited for some time for other regions to confirm its next message.
	Unconfirmed bool
	// Inherited is the last offset that a JetStream consumer had passed before its import. That consumer may have skipped corrupt entries.
	Inherited geo.Offset
}

// Acked is a consumer's acknowledgement state.
type Acked = private.Acked

// Stamp is a cheap fingerprint of a consumer's state.
type Stamp struct {
	Load, Version, Backlog uint64
}
