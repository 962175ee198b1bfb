package logadmin

import (
	"context"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// Deps are the dependencies of a Service.
type Deps struct {
	*service.Shared
	Node    Node
	Workers Workers
	Queues  Queues
	Regions Regions
	Pending *PendingPurges

	ControlLogs ControlLogs
	Delayed     Delayed
	DeadLetters DeadLetters
	Groups      Groups
}

// ControlLogs provides the node's copies of all control logs.
type ControlLogs interface {
	// Read calls each for the stored records of all regions.
	Read(ctx context.Context, each func(control.Record)) error
}

// Delayed decodes the records in a log of delayed messages.
type Delayed interface {
	// Settled returns the offsets of an origin's pending messages that a record shows as delivered or dropped.
	Settled(record []byte, origin geo.Region) []geo.Offset
	// Dropped returns the messages that a record shows as dropped, in the form of the header schedule.Origin.
	Dropped(record []byte) []string
}

// Groups provides the consumer groups.
type Groups interface {
	// Definition returns the named definition, or nil.
	Definition(name string) *group.Definition
	// Backlogs returns what each durable group has yet to process of a log, in the order of their names.
	Backlogs(*logs.Log) []logs.Need
}

// DeadLetters decodes the entries of a dead-letter log.
type DeadLetters interface {
	// Original returns the position of a letter's original, such as "ORDERS@us-east/17", and its subject.
	Original(letter *entry.Entry) (position, subject string)
	// Group returns the name of the group that a letter or its retry belongs to.
	Group(letter *entry.Entry) string
}

// Node is the part of a node that a Service uses.
type Node interface {
	// Retired returns a log that was removed from the region's configuration, or nil.
	Retired(geo.CommitLog) *logs.Log
	// BeginDeletion excludes other deletions from a log until end is called. It fails while another region may know of
	// deletions that this one has lost.
	BeginDeletion(context.Context, *logs.Log) (end func(), err error)
	// RepairDamage checks the files of some offsets of a log, and restores its damaged entries. The error says why some are left.
	RepairDamage(context.Context, *logs.Log, geo.Ranges) error
	// Removed notifies the node that entries were removed from a log.
	Removed(context.Context, *logs.Log)
}

// Regions provides the state of the other regions.
type Regions interface {
	peers.Reachability
	// SyncDecisions blocks until the control logs of the reachable regions have been read.
	SyncDecisions(context.Context)
}

// Workers provides the node's running logs.
type Workers interface {
	logs.Set
	// Writable returns the queues of a log that the region's producers write.
	Writable(geo.LogName) []*logs.Log
	// Problem returns why a log is not open or is stalled, or "".
	Problem(geo.CommitLog) string
}

// Queues finds the region's origin queue for a subject.
type Queues interface {
	QueueFor(log geo.LogName, subject string) geo.CommitLog
}

// Service executes operations on log entries, and on the ledger, which stores acknowledged entries that are no longer in any log.
type Service struct {
	Deps
	// purging is shared by purges and deletions, and held exclusively by a batch of republished entries. Otherwise the batch
	// could check for purges before one is recorded, and publish after that purge has searched the log.
	purging sync.RWMutex
}

// New returns a Service.
func New(deps Deps) *Service { return &Service{Deps: deps} }
