package cursors

import (
	"context"
	"iter"
	"log/slog"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/server/backpressure"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
)

// Config describes a Service.
type Config struct {
	// Name is the broker's name, Region that of its cluster, and Brokers the cluster's size.
	Name, Region string
	Brokers      int

	Stores  part.Stores
	Reasons part.Reasons
	Host    Host
	Clients Clients
	// Groups is nil if the cursors of groups deliver every message.
	Groups Groups
	// Memory is nil without a budget.
	Memory *backpressure.Controller
	Log    *slog.Logger
}

// Host is the broker that runs a Service. Only the methods with a context may block.
type Host interface {
	// Parts lists the parts of which the broker has a copy.
	Parts() []geo.CommitLog
	// Elected reports whether the broker takes itself for a part's leader. Unlike part.Stores.Leads, that needs no quorum.
	Elected(id geo.CommitLog) bool
	// Replicated reports whether other brokers have copies of a part.
	Replicated(id geo.CommitLog) bool
	// Created returns the time that distinguishes a part from an earlier one of the same name.
	Created(ctx context.Context, id geo.CommitLog) (time.Time, error)
	// Storage returns the Storage for the cursors of a part.
	Storage(id geo.CommitLog) Storage

	// Sender returns the current Sender, which may change while the broker runs. It fails while no server is running.
	Sender() (Sender, error)
	// Subscribe calls handler for each message on a subject. The handler must not block, and must not keep its arguments.
	Subscribe(subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error)
	// Subscribers returns the number of subscriptions that match a subject.
	Subscribers(subject string) int
	// Call sends a request to another broker, and returns its reply.
	Call(ctx context.Context, subject string, request any) ([]byte, error)
}

// Storage stores the cursors of one part, as a snapshot and the later batches of changes.
type Storage interface {
	// Load returns the last snapshot and the later batches. It must be called first.
	Load(ctx context.Context) (batches [][]byte, err error)
	// Write returns once a batch is committed. The first one must be a snapshot. The error is jsapi.ErrFenced once the part has
	// had another leader since Load. After any other, the batch may or may not be stored, and the next call must repeat it.
	Write(ctx context.Context, batch []byte, isSnapshot bool) error
}

// Sender delivers messages to clients and to other brokers.
type Sender interface {
	// HasInterest reports whether any subscription matches the subject.
	HasInterest(subject string) bool
	// Bound reports whether there is a subscription to exactly this subject, in this queue group if one is given.
	Bound(subject, queue string) bool
	// Send copies a message, and delivers it to the subscribers of inbox. Messages arrive in the order of the calls.
	Send(inbox, subject, reply string, header, body []byte)
}

// Clients decides what the broker's clients may receive. Its methods must not block.
type Clients interface {
	// CheckInbox returns an error if messages may not be delivered to a client's subject.
	CheckInbox(subject string) error
	// Held reports whether a group must not deliver from a part, because the node has not checked its assignment yet.
	Held(id geo.CommitLog, name string) bool
	// Expected reports whether a group that is held is about to get its cursor on a part.
	Expected(id geo.CommitLog, name string) bool
	// Revoked reports whether a client's consumer belongs to a team that has lost the right to read the part.
	Revoked(id geo.CommitLog, name string) bool
	// PullLog passes a pull request to the consumer of the whole log to which a cursor belongs. namespace is its MetaStream.
	// It returns false if there is no such consumer.
	PullLog(id geo.CommitLog, name, namespace, inbox string, body []byte) bool
}

// Groups has the node's knowledge about other parts and regions. Only the methods with a context may block.
type Groups interface {
	// Group returns the definition of a group, or nil.
	Group(name string) *group.Definition
	// Deliverable returns the last offset of a part that groups may receive. The channel is closed when that may have risen.
	Deliverable(id geo.CommitLog) (geo.Offset, <-chan struct{})
	// SkipCopy reports whether an incarnation of a group has processed a copy of a message among the candidates.
	SkipCopy(ctx context.Context, name string, life uint64, message dedupe.Location, candidates []dedupe.Location) bool
	// WarnOfCopies reports why copies may be missed.
	WarnOfCopies(log geo.LogName, reason string)

	// Parts lists the parts of a log. OffsetsOf and EntriesOf read one that only other brokers store.
	Parts(log geo.LogName) []geo.CommitLog
	OffsetsOf(ctx context.Context, id geo.CommitLog) (geo.Range, error)
	EntriesOf(ctx context.Context, id geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error]
}
