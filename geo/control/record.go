package control

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"geomq/geo"
)

// Kind says what a record is about. Kinds are part of the wire format: none is
// renamed, and a reader passes over those it does not know.
type Kind string

// The kinds of records.
const (
	NodeStarted Kind = "node.started"
	NodeStopped Kind = "node.stopped"
	NodeTwin    Kind = "node.twin" // another process runs under the node's name, or none any more
	// NodeCertificate: a node's certificate expires soon, or a newer one can't be used; or all
	// is well again.
	NodeCertificate Kind = "node.certificate"
	// NodeConfiguration: a node has read its file again, what it took of it, and what waits for a restart.
	NodeConfiguration Kind = "node.configuration"
	// StrangerRefused: somebody has a certificate or gossip key that isn't the deployment's, or another
	// region's.
	StrangerRefused Kind = "stranger.refused"

	LogOpening Kind = "log.opening" // closed to clients, and why
	LogOpened  Kind = "log.opened"  // takes entries
	LogEpoch   Kind = "log.epoch"   // a new epoch has begun
	LogFenced  Kind = "log.fenced"  // takes none any more, and why
	LogQueues  Kind = "log.queues"  // a region spreads a log over other queues than before
	LogTaken   Kind = "log.taken"   // how far a log is with a stream of another server that it takes over
	// LogUnreplicated: more entries than allowed are in too few other regions, or no
	// longer.
	LogUnreplicated Kind = "log.unreplicated"
	// LaterStalled: delayed messages are late or drops cannot be confirmed, or no longer.
	LaterStalled Kind = "later.stalled"

	LogDeleted    Kind = "log.deleted"    // entries are removed on purpose
	LogDamaged    Kind = "log.damaged"    // a block does not match its seal
	LogRepaired   Kind = "log.repaired"   // a replica was made anew
	LinkHalted    Kind = "link.halted"    // waits for a person
	LinkStreaming Kind = "link.streaming" // goes on, in place of the record that it was halted
	LinkHolder    Kind = "link.holder"    // pulls from another holder than before
	LinkPaused    Kind = "link.paused"    // an order has links rest for a while, or go on
	LinkSet       Kind = "link.set"       // an order has links go on with other settings
	GapAccepted   Kind = "gap.accepted"   // an operator gave offsets up
	LossAccepted  Kind = "loss.accepted"  // an operator accepted that an operation loses something
	LedgerAdded   Kind = "ledger.added"   // entries are no longer part of a log
	DiskState     Kind = "disk.state"     // a node's disk has crossed a threshold
	EngineFailing Kind = "engine.failing" // a broker refuses writes
	GroupDefined  Kind = "group.defined"  // a consumer group as an order left it; its Payload is a group.Definition
	GroupAdopted  Kind = "group.adopted"  // a consumer group took over a durable consumer; its Payload has the position
	GroupRepeats  Kind = "group.repeats"  // a consumer group left out what it had worked on in other origins' logs
	GroupTwice    Kind = "group.twice"    // a consumer group worked on entries in two regions, one of which was given up
	GroupExpired  Kind = "group.expired"  // retention removed messages before a consumer group acknowledged them
	GroupStuck    Kind = "group.stuck"    // a consumer group is blocked or cannot store a dead letter, or has recovered
	RegionState   Kind = "region.state"   // what is decided about a region
	RegionChanged Kind = "region.changed" // a region was added to the deployment or taken out
	OwnStreams    Kind = "streams.own"    // clients have other streams of their own than before; the last one counts
	BucketDefined Kind = "bucket.defined" // a KV bucket of all regions as an order left it; its Payload is a buckets.Definition
	AlertTold     Kind = "alert.told"     // the webhook heard that there is trouble, or that it is over
	RegionOrder   Kind = "region.order"   // an order about a region has ended; its Payload is an admin.OrderRecord
	OrderGiven    Kind = "order.given"    // the same of an order about anything else; see Once

	// These are no news to people.
	Vote         Kind = "vote"          // a record of package vote
	RegionJoined Kind = "region.joined" // the region takes part from now on
	RegionPlace  Kind = "region.place"  // whether a region is part of the deployment, by order
)

// Kinds are those of this version that people are told of.
func Kinds() []Kind {
	return []Kind{
		LossAccepted, NodeStarted, NodeStopped, NodeTwin, NodeCertificate, NodeConfiguration, StrangerRefused, LogOpening, LogOpened, LogEpoch, LogFenced, LogQueues, LogTaken, LogUnreplicated, LogDeleted, LogDamaged, LogRepaired, LaterStalled,
		LinkHalted, LinkStreaming, LinkHolder, LinkPaused, LinkSet, GapAccepted, LedgerAdded, DiskState, EngineFailing, RegionState, RegionChanged, RegionOrder, GroupDefined, GroupRepeats,
		GroupAdopted, GroupTwice, GroupExpired, GroupStuck, AlertTold, OwnStreams, BucketDefined, OrderGiven,
	}
}

// Once tells whether records of the kind stand for nothing that lasts: they go when they are old, and aren't
// written again.
func (k Kind) Once() bool { return k == OrderGiven || k == StrangerRefused }

const (
	maxRecord = 64 << 10
	maxKey    = 256
)

// Record is one decision or observation of a region.
type Record struct {
	Kind Kind `json:"kind"`
	// Key names what the record replaces: the last record of a key stands for it.
	Key    string     `json:"key"`
	Region geo.Region `json:"region"`
	Node   string     `json:"node,omitempty"`
	At     time.Time  `json:"at"`
	// Log, Epoch and Offset say how far a replica of the log must have come for
	// the record to be of use there; empty where it speaks of no log's contents.
	Log    string     `json:"log,omitempty"`
	Epoch  uint64     `json:"epoch,omitempty"`
	Offset geo.Offset `json:"offset,omitempty"`
	// Text tells a person what happened.
	Text string `json:"text"`
	// Payload is for programs; what it holds depends on the Kind.
	Payload Payload `json:"payload,omitempty"`
}

// Payload is a JSON value.
type Payload string

// MarshalJSON writes the value as it is.
func (p Payload) MarshalJSON() ([]byte, error) { return []byte(p), nil }

// UnmarshalJSON keeps the value as it is.
func (p *Payload) UnmarshalJSON(b []byte) error {
	*p = Payload(b)
	return nil
}

// Subject is under which the record stands in its control log.
func (r Record) Subject() string { return "geomq.control." + string(r.Kind) }

// Encode writes r as JSON. The error wraps ErrRecord.
func (r Record) Encode() ([]byte, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	b, err := json.Marshal(r)
	if err == nil && len(b) > maxRecord {
		err = fmt.Errorf("%d bytes are more than %d", len(b), maxRecord)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	return b, nil
}

// Decode reads what Encode wrote; fields of later versions are passed over. The
// error wraps ErrRecord.
func Decode(b []byte) (Record, error) {
	var r Record
	if len(b) > maxRecord {
		return r, fmt.Errorf("%w: %d bytes are more than %d", ErrRecord, len(b), maxRecord)
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	return r, r.validate()
}

func (r Record) validate() error {
	switch {
	case r.Kind == "" || strings.ContainsAny(string(r.Kind), " *>\t\r\n"):
		return fmt.Errorf("%w: its kind is %q", ErrRecord, r.Kind)
	case r.Key == "" || len(r.Key) > maxKey || !utf8.ValidString(r.Key):
		return fmt.Errorf("%w: its key has %d bytes, 1 to %d are allowed", ErrRecord, len(r.Key), maxKey)
	case r.Region == "":
		return fmt.Errorf("%w: it names no region", ErrRecord)
	case r.Log == "" && (r.Offset != 0 || r.Epoch != 0):
		return fmt.Errorf("%w: it names an offset without a log", ErrRecord)
	}
	return nil
}
