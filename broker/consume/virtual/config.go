package virtual

import (
	"context"
	"log/slog"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/partapi"
	"geomq/broker/consume/sequence"
	"geomq/broker/server/backpressure"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/group"
)

// Limits beyond which clients are refused.
const (
	maxGroups     = 1000   // per deployment; operators can create more
	maxEphemerals = 1000   // per broker
	maxWaiting    = 10_000 // pull requests per broker
)

// Limits per deployment beyond which a consumer without a durable name is local to its broker.
const (
	maxEphemeralGroups     = 1000
	maxEphemeralTombstones = 2000
)

// Stream describes a virtual stream.
type Stream struct {
	Name   string
	Log    geo.LogName
	Topics geo.Topics
	// Partial is set for an alias that has only some of the log's topics.
	Partial bool
	// The log's retention limits and deduplication window. Zero means no limit.
	MaxAge, Duplicates time.Duration
	MaxBytes, MaxMsgs  int64
}

// namespace returns the name under which the stream's consumers are registered. An alias for a whole log shares the log's consumers.
func (s *Stream) namespace() string {
	if s.Partial {
		return s.Name
	}
	return string(s.Log)
}

// Progress is a group's position on one part.
type Progress struct {
	Log  geo.CommitLog
	Done group.Position
	// Left is the backlog that the region working on the part reported last.
	Left uint64
	// Assigned is set if this region works on the part.
	Assigned bool
}

// Catalog provides the logs and consumer groups of a node. Its methods must be safe for concurrent use.
type Catalog interface {
	// Streams returns all virtual streams. The caller must not modify them.
	Streams() []Stream
	// Parts returns the CommitLogs of a log, this region's first. It returns none while the node is starting.
	Parts(geo.LogName) []geo.CommitLog
	// Spread returns the current layout of this region's queues of a log.
	Spread(geo.LogName) geo.Spread
	// Silent returns the regions that are unreachable.
	Silent() []geo.Region
	// Leader returns the name of the broker that changes groups and serves their push subscribers in this region, or "".
	Leader() string

	// Now returns the moment after all messages that any region has stored in a log so far. It asks the origins.
	Now(context.Context, geo.LogName) geo.Moment
	// At returns the moment before the messages that their origins stored at t or later. The offsets in older precede it.
	At(ctx context.Context, log geo.LogName, t time.Time, older map[geo.CommitLog]geo.Offset) (geo.Moment, error)
	// Locate advances a floor that is not exact over the messages that have been replicated since. requested is a
	// time after the call that returned the floor.
	Locate(ctx context.Context, part geo.CommitLog, floor geo.Floor, requested time.Time) (geo.Floor, error)

	// Sequences returns the state behind the sequence numbers.
	Sequences() Sequences

	// Declaration returns the JSON that any region has last passed to Declare for a stream, or nil.
	Declaration(stream string) []byte
	// Declare stores a declaration in all regions. Only the leader may call it.
	Declare(ctx context.Context, stream string, declaration []byte) error

	// Groups returns all groups, including deleted ones.
	Groups() []*group.Definition
	// Group returns a group, or nil if it does not exist.
	Group(name string) *group.Definition
	// Clients returns the consumer configurations under which applications may be subscribed to a group.
	Clients(*group.Definition) []*group.Client
	// Progress returns a group's position on the parts of a log, and on those dead-letter logs that hold retries for it.
	Progress(*group.Definition, geo.LogName) []Progress
	// GroupParts returns the parts of all logs of a group, and of those dead-letter logs that hold retries for it.
	GroupParts(*group.Definition) []geo.CommitLog
	// Idle reports whether all regions are reachable, none has members of the group, and none of its messages is within its ack
	// wait or waits for a delayed redelivery.
	Idle(*group.Definition) bool
	// AwaitServing blocks until this region knows the other regions' groups. It returns an error if ctx ends first, or if
	// another region does this region's work, so that members here would receive nothing.
	AwaitServing(context.Context) error
	// PutGroup creates or updates a group. A new group begins at start. It returns
	// group.ErrChanged if the group's definition is no longer old, which is nil for a new group.
	PutGroup(ctx context.Context, old, g *group.Definition, start geo.Moment) error
	// PauseGroup sets the end of a group's pause, and returns the new definition. It returns group.ErrChanged like PutGroup.
	PauseGroup(ctx context.Context, old *group.Definition, until time.Time) (*group.Definition, error)
	// ResetGroup starts a new incarnation of a group on a log, and returns the new definition. It returns group.ErrChanged
	// like PutGroup.
	ResetGroup(ctx context.Context, old *group.Definition, to group.Rewind) (*group.Definition, error)
	// DeleteGroup deletes a group in all regions.
	DeleteGroup(ctx context.Context, name string) error
}

// Sequences provides the segments and order logs of all logs. Where a method has the name of one of sequence.Store, it
// has the same contract.
type Sequences interface {
	// Region returns this region.
	Region() geo.Region
	Regions() []geo.Region
	// Load blocks until the state from before the node's start is known. The other methods may be used afterwards.
	Load(context.Context) error
	// CheckWritable returns an error if this node cannot write the order log of a log, other than for a short time.
	CheckWritable(geo.LogName) error
	AwaitOpen(context.Context, geo.LogName) error
	Segments(geo.LogName, geo.Region) []sequence.Segment
	RefreshSegments(context.Context, geo.LogName) error
	AddSegment(context.Context, geo.LogName, sequence.Segment) error
}

// Sender delivers messages to clients as JetStream does.
type Sender interface {
	// HasInterest reports whether any subscription matches the subject.
	HasInterest(subject string) bool
	// Bound reports whether there is a subscription to exactly this subject, in this queue group if one is given.
	Bound(subject, queue string) bool
	// Connections returns the IDs of the connections that have subscribed to inbox.
	Connections(inbox string) []uint64
	// Send delivers a message to the subscribers of inbox. Messages arrive in the order of the calls.
	Send(inbox, subject, reply string, header, body []byte)
}

// Broker is the embedded server as this package uses it.
type Broker interface {
	// Dial opens a connection as the agent.
	Dial(ctx context.Context, name string) (*wire.Conn, error)
	// Sender returns the current Sender, which changes when the stream that it is attached to is removed.
	Sender() (Sender, error)
	// ReleasePulls sends the pull requests again that have arrived before the Server had subscribed. It fails while the broker
	// is not ready for them.
	ReleasePulls() error
	// Holds reports whether a group's cursor is held back because another region works on its part.
	Holds(part geo.CommitLog, consumer string) bool
	// Withheld returns the reason why clients may not read a stream at this broker, or "".
	Withheld(stream string) string
	// ReadsHeld reports whether clients may not read a stream until it has been recovered.
	ReadsHeld(stream string) bool
	// Reads reports whether the subscriber of an inbox may read a stream.
	Reads(inbox, stream string) bool
	// Teams returns a Caller for each team.
	Teams() []Caller
	// Expose sets the virtual streams that each team can consume, by team name.
	Expose(map[string][]string) error
}

// Config configures a Server. All fields are required.
type Config struct {
	Consumers *consumers.Manager
	// Name is the broker's name in its cluster.
	Name       string
	MaxPayload int64
	API        *jsapi.Client
	Broker     Broker
	Catalog    Catalog
	Parts      *partapi.Reader
	DirectGets *partapi.DirectGets
	Memory     *backpressure.Controller
	Log        *slog.Logger
}
