package broker

import (
	"github.com/nats-io/nats.go"

	"geomq/internal/broker/cluster"
	"geomq/internal/broker/consumers"
	"geomq/internal/broker/storage"
	"geomq/internal/broker/streams"
)

type (
	// Role distinguishes an origin from a replica.
	Role = streams.Role
	// LogConfig describes a CommitLog at its origin.
	LogConfig = streams.LogConfig
	// ReplicaConfig describes a replica of a CommitLog of another region.
	ReplicaConfig = streams.ReplicaConfig
)

const (
	// Origin is the log that producers write.
	Origin = streams.Origin
	// Replica is a copy at the same offsets, written by an Appender only.
	Replica = streams.Replica
)

type (
	// Held is a snapshot of one CommitLog in a cluster.
	Held = cluster.Held
	// Copy is one broker's copy of a stream.
	Copy = cluster.Copy
	// OwnCopy is this broker's local copy of a log, regardless of the leader.
	OwnCopy = cluster.OwnCopy
	// LeaderReport is the last offset of a log as reported by its leader.
	LeaderReport = cluster.Report
	// inventory provides the Broker's methods for listing its cluster's logs.
	inventory = cluster.Inventory
)

type (
	// ConsumerConfig describes a group's consumer on a CommitLog.
	ConsumerConfig = consumers.Config
	// Consumer is the state of a group's consumer as JetStream reports it.
	Consumer = consumers.Consumer
	// Durable is a durable consumer that a client has created on a log.
	Durable = consumers.Durable
	// Marks are opaque values that the caller stores in a consumer's metadata.
	Marks = consumers.Marks
	// Acked is a consumer's acknowledgement state.
	Acked = consumers.Acked
	// AckObserver receives the replies of members to consumers.
	AckObserver = consumers.AckObserver
	// Stamp is a cheap fingerprint of a consumer's state.
	Stamp = consumers.Stamp
)

// NewAckObserver returns an AckObserver for a stream that watches no consumer yet.
func NewAckObserver(conn *nats.Conn, stream string) *AckObserver {
	return consumers.NewAckObserver(conn, stream)
}

// ErrNoConsumer is returned if a consumer does not exist or does not belong to a group. Create it, or list Consumers
// again.
var ErrNoConsumer = consumers.ErrNoConsumer

// ErrAcked is returned for a consumer state in an unknown format, as from another nats-server version. Group positions
// are then not replicated.
var ErrAcked = consumers.ErrAcked

type (
	// Journal is an open journal.
	Journal = storage.Journal
	// JournalConfig describes a Journal.
	JournalConfig = storage.JournalConfig
	// Record is one record of a journal.
	Record = storage.Record
)

// ErrTaken is returned if a key already has a different record, which RecordOf returns.
var ErrTaken = storage.ErrKeyExists

var (
	// ErrSealed is returned by PutSeal if the block has a different seal. Two writers have then seen different entries,
	// which must raise an alarm.
	ErrSealed = storage.ErrSealed
	// ErrSeal means that a stored seal cannot be decoded.
	ErrSeal = storage.ErrSeal
)

// LeaderReportInterval is the minimum time between two LeaderReports of a log.
const LeaderReportInterval = cluster.ReportInterval
