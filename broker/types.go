package broker

import (
	"geomq/broker/consumers"
	"geomq/broker/inventory"
	"geomq/broker/journals"
	"geomq/broker/placement"
	"geomq/broker/private"
	"geomq/broker/seals"
	"geomq/broker/streams"
)

type (
	// Role says which side of a CommitLog a cluster holds.
	Role = streams.Role
	// LogConfig describes a CommitLog at its origin.
	LogConfig = streams.LogConfig
	// ReplicaConfig describes a replica of a CommitLog of another region.
	ReplicaConfig = streams.ReplicaConfig
)

const (
	// Origin is where producers write.
	Origin = streams.Origin
	// Replica is a copy at the same offsets, written by an Appender only.
	Replica = streams.Replica
)

type (
	// Held is one CommitLog of a cluster at one moment.
	Held = inventory.Held
	// Copy is what one broker of a cluster holds of a stream.
	Copy = placement.Copy
	// OwnCopy is what this broker's own files hold of a log, whoever leads it.
	OwnCopy = inventory.OwnCopy
	// holdings gives a Broker the methods that tell what its cluster holds.
	holdings = inventory.Inventory
)

type (
	// ConsumerConfig describes a group's consumer on a CommitLog.
	ConsumerConfig = consumers.Config
	// Consumer is what JetStream says of a group's consumer.
	Consumer = consumers.Consumer
	// Durable is a durable consumer that a client has created on a log.
	Durable = consumers.Durable
	// Marks are kept with a consumer; they mean something to who sets them.
	Marks = consumers.Marks
	// Acked is what a consumer's members have done.
	Acked = private.Acked
	// Stamp tells whether a consumer's state may be another one.
	Stamp = private.Stamp
)

// ErrNoConsumer goes to callers that name a group's consumer which is not there, or
// is somebody else's. Create it, or look at Consumers again.
var ErrNoConsumer = consumers.ErrNoConsumer

// ErrAcked goes to readers of a consumer's state that this version can't read, as of
// another nats-server. Positions stay in their region then.
var ErrAcked = private.ErrAcked

type (
	// Journal is an open journal.
	Journal = journals.Journal
	// JournalConfig describes one.
	JournalConfig = journals.Config
	// Record is one record of a journal.
	Record = journals.Record
)

// ErrTaken goes to who puts a record under a key that has another one. The
// record that came first stays; RecordOf tells what it says.
var ErrTaken = journals.ErrTaken

var (
	// ErrSealed goes to callers of PutSeal for a block that has another seal
	// already. It means that two writers saw different entries: raise an alarm.
	ErrSealed = seals.ErrSealed
	// ErrSeal says that what the seals stream holds is not a seal.
	ErrSeal = seals.ErrSeal
)
