package control

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"geomq/geo"
)

// Kind is the type of a record. Kinds are part of the wire format: they are never renamed, and readers skip unknown
// ones.
type Kind string

// The kinds of records.
const (
	NodeStarted   Kind = "node.started"
	NodeStopped   Kind = "node.stopped"
	NodeDuplicate Kind = "node.twin" // a duplicate node appeared or disappeared
	// NodeCertificate reports that a certificate expires soon or its replacement was rejected, or that the problem is
	// resolved.
	NodeCertificate Kind = "node.certificate"
	// NodeConfiguration reports a configuration reload: the changes applied, and those that need a restart.
	NodeConfiguration Kind = "node.configuration"
	// PeerRejected reports a peer whose certificate or gossip key belongs to another deployment or region.
	PeerRejected Kind = "stranger.refused"

	LogOpening  Kind = "log.opening" // in recovery and closed to clients
	LogOpened   Kind = "log.opened"  // accepts writes
	LogEpoch    Kind = "log.epoch"   // a new epoch started
	LogFenced   Kind = "log.fenced"  // rejects writes
	LogQueues   Kind = "log.queues"  // the log's queue layout changed in a region
	LogMigrated Kind = "log.taken"   // progress of a migration from another server's stream
	// LogUnreplicated reports that the limit on unreplicated entries is exceeded, or no longer.
	LogUnreplicated Kind = "log.unreplicated"
	// LogConfirmation reports that a log with the option confirm has RPO 0, refuses publishes, or is asynchronous.
	LogConfirmation Kind = "log.confirmation"
	// LogAdmitted is an operator's permission for such a log to continue asynchronously.
	LogAdmitted Kind = "log.admitted"
	// DoubleWrite means that a master has begun to continue without its slave, or has returned to double write.
	DoubleWrite Kind = "region.double_write"
	// DelayedStalled: delayed messages are late or drops cannot be confirmed, or no longer.
	DelayedStalled Kind = "later.stalled"

	LogDeleted         Kind = "log.deleted"      // entries were deleted on purpose
	LogDamaged         Kind = "log.damaged"      // a block does not match its seal
	LogRepaired        Kind = "log.repaired"     // a copy was repaired or rebuilt
	LinkHalted         Kind = "link.halted"      // needs operator action
	LinkStreaming      Kind = "link.streaming"   // resumed; replaces the LinkHalted record
	LinkHolder         Kind = "link.holder"      // switched to another source
	LinkPaused         Kind = "link.paused"      // an operator paused or resumed links
	LinkSet            Kind = "link.set"         // an operator changed link settings
	GapAccepted        Kind = "gap.accepted"     // an operator abandoned missing offsets
	LossAccepted       Kind = "loss.accepted"    // an operator accepted a possible loss, or data loss in an operation
	LedgerAdded        Kind = "ledger.added"     // entries were orphaned
	DiskState          Kind = "disk.state"       // a node's disk has crossed a threshold
	RetentionHeld      Kind = "retention.held"   // retention waits after a restore, or an operator has released it
	FileRepaired       Kind = "file.repaired"    // a damaged file, other than one with a log's entries, was repaired
	EngineFailing      Kind = "engine.failing"   // a broker was restarted, or one of its shards was opened again
	GroupDefined       Kind = "group.defined"    // a consumer group's definition; Payload is a group.Definition
	GroupAdopted       Kind = "group.adopted"    // a consumer group took over a durable consumer; its Payload has the position
	GroupRepeats       Kind = "group.repeats"    // a consumer group skipped duplicates from other origins
	GroupTwice         Kind = "group.twice"      // a consumer group processed messages in two regions, one of them declared down
	GroupExpired       Kind = "group.expired"    // retention removed messages before a consumer group acknowledged them
	GroupSkipped       Kind = "group.skipped"    // no longer recorded, but control logs may have it
	GroupStuck         Kind = "group.stuck"      // a consumer group is blocked or cannot store a dead letter, or has recovered
	RegionState        Kind = "region.state"     // the state decided for a region
	RegionChanged      Kind = "region.changed"   // a region was added or removed
	ClientStreams      Kind = "streams.own"      // the set of client-created streams changed; the last record applies
	ClientStreamsLost  Kind = "streams.lost"     // a broker may have lost messages of client-created streams
	BucketDefined      Kind = "bucket.defined"   // a KV bucket's definition; Payload is a kv.Definition
	BackupCompleted    Kind = "backup.completed" // the region's last backup
	AlertSent          Kind = "alert.told"       // the webhook was notified of a problem or its resolution
	RegionOperation    Kind = "region.order"     // an operation on a region ended; Payload is an api.OperationRecord
	OperationRequested Kind = "order.given"      // any other operation ended; see Once

	// These kinds are internal and not shown to operators.
	Vote             Kind = "vote"             // a record of package vote
	RegionJoined     Kind = "region.joined"    // the region participates from now on
	RegionMembership Kind = "region.place"     // a region's membership, as set by an operator
	ReplicaKept      Kind = "replica.kept"     // whether a region keeps its replica of a log without an origin
	PurgeRequested   Kind = "purge.requested"  // a deletion from a log whose origin was unavailable
	PurgeApplied     Kind = "purge.applied"    // a region has applied it
	PurgeRecorded    Kind = "purge.recorded"   // the selection and time of a purge, which also covers orphaned entries
	LogRepublished   Kind = "log.republished"  // the former offsets of messages that were published again; Payload is a Republished
	StreamDeclared   Kind = "stream.declared"  // the settings with which an application declared a virtual stream
	CopyWindow       Kind = "copies.window"    // the time within which a region takes equal messages of a log for copies
	SequenceSegment  Kind = "sequence.segment" // a range of a region's sequence numbers for a log
	OffsetsCommitted Kind = "rocketmq.offsets" // the offsets of a RocketMQ pull consumer, or the retry counts of a node
	ReplicaEnds      Kind = "replica.ends"     // the last offsets of a log's replicas, or of its unreachable origin
	DiskRoom         Kind = "disk.room"        // the bytes that a node can store before its replicas stop
	GroupSurvey      Kind = "groups.survey"    // starts the expiry of deleted groups; Payload is a group.Survey
	GroupReport      Kind = "groups.report"    // a region's answer; Payload is a group.Report
	GroupHorizon     Kind = "groups.horizon"   // the result; Payload is a group.Horizon
)

// Kinds returns the kinds that are shown to operators.
func Kinds() []Kind {
	return []Kind{
		LossAccepted, NodeStarted, NodeStopped, NodeDuplicate, NodeCertificate, NodeConfiguration, PeerRejected, LogOpening, LogOpened, LogEpoch, LogFenced, LogQueues, LogMigrated, LogUnreplicated, LogConfirmation, LogAdmitted, LogDeleted, LogDamaged, LogRepaired, DelayedStalled,
		LinkHalted, LinkStreaming, LinkHolder, LinkPaused, LinkSet, GapAccepted, LedgerAdded, DiskState, RetentionHeld, FileRepaired, EngineFailing, RegionState, RegionChanged, RegionOperation, GroupDefined, GroupRepeats,
		DoubleWrite, GroupAdopted, GroupTwice, GroupExpired, GroupSkipped, GroupStuck, BackupCompleted, AlertSent, ClientStreams, ClientStreamsLost, BucketDefined, OperationRequested,
	}
}

// Once reports whether records of this kind are one-off events, which expire instead of being rewritten.
func (k Kind) Once() bool { return k == OperationRequested || k == PeerRejected }

const (
	maxRecord = 64 << 10
	maxKey    = 256
)

// Record is one decision or observation of a region.
type Record struct {
	Kind Kind `json:"kind"`
	// Key is the compaction key: a record replaces earlier ones with the same key.
	Key    string     `json:"key"`
	Region geo.Region `json:"region"`
	Node   string     `json:"node,omitempty"`
	At     time.Time  `json:"at"`
	// Log, Epoch and Offset are the position that a replica must reach before the record applies. They are empty if it
	// does not refer to a log's contents.
	Log    string     `json:"log,omitempty"`
	Epoch  uint64     `json:"epoch,omitempty"`
	Offset geo.Offset `json:"offset,omitempty"`
	// Text is a human-readable description.
	Text string `json:"text"`
	// Payload is machine-readable data that depends on the Kind.
	Payload Payload `json:"payload,omitempty"`
	// Gap is set in a LogEpoch event, whose Payload earlier releases compare with PossibleLoss.
	Gap Payload `json:"gap,omitempty"`
	// First is where the record was first written. It is stored only in a record that was rewritten or copied.
	First Source `json:"first,omitzero"`
}

// Source is the position of a record in a region's control log, and the record's time.
type Source struct {
	Region geo.Region `json:"region"`
	Offset geo.Offset `json:"offset"`
	At     time.Time  `json:"at"`
}

// StoredAt returns r with First set, given that r is stored at an offset of region's control log.
func (r Record) StoredAt(region geo.Region, offset geo.Offset) Record {
	if r.First.Offset == 0 {
		r.First = Source{Region: region, Offset: offset, At: r.At}
	}
	return r
}

// Payload is a JSON value.
type Payload string

// PossibleLoss is the payload of an event after which acknowledged messages may be missing. It is a critical problem until
// an operator accepts it.
const PossibleLoss Payload = `{"possible_loss":true}`

// MarshalJSON returns the value unchanged.
func (p Payload) MarshalJSON() ([]byte, error) { return []byte(p), nil }

// UnmarshalJSON stores the value unchanged.
func (p *Payload) UnmarshalJSON(b []byte) error {
	*p = Payload(b)
	return nil
}

// Subject returns the record's subject in the control log.
func (r Record) Subject() string { return "geomq.control." + string(r.Kind) }

// Encode writes r as JSON. The error wraps ErrRecord.
func (r Record) Encode() ([]byte, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	b, err := json.Marshal(r)
	if err == nil && len(b) > maxRecord {
		err = fmt.Errorf("%d bytes exceed the limit of %d", len(b), maxRecord)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	return b, nil
}

// Decode parses the output of Encode, ignoring unknown fields. The error wraps ErrRecord.
func Decode(b []byte) (Record, error) {
	var r Record
	if len(b) > maxRecord {
		return r, fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrRecord, len(b), maxRecord)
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
