package api

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/states"
	"geomq/mirror/verify"
)

// APIVersion is the version of the JSON API. It appears in every path and in every Status.
const APIVersion = "v1"

// Scope selects the nodes that a query covers.
type Scope string

const (
	// ScopeLocal returns one node's own view.
	ScopeLocal Scope = "local"
	// ScopeAll makes the node query all nodes in all regions.
	ScopeAll Scope = "all"
)

// Status is a snapshot of a deployment. Its per-node lists cover only the nodes that responded.
type Status struct {
	// API is APIVersion.
	API string    `json:"api"`
	At  time.Time `json:"at"`
	// Region and Node identify the node that responded.
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Scope  Scope      `json:"scope"`

	Regions []Region `json:"regions"`
	// Witnesses hold no logs and only vote.
	Witnesses []Witness `json:"witnesses,omitempty"`
	Logs      []Log     `json:"logs"`
	// Retired lists logs that are on disk in a region whose configuration does not include them.
	Retired []Log  `json:"retired,omitempty"`
	Links   []Link `json:"links"`
	Disks   []Disk `json:"disks,omitempty"`
	// Drains lists the brokers that are being drained.
	Drains []Drain `json:"drains,omitempty"`
	// Twins lists duplicate processes of nodes.
	Twins []Duplicate `json:"twins,omitempty"`
	// Own lists the streams that clients created themselves, by region.
	Own []ClientStreams `json:"own,omitempty"`
	// Buckets lists the multi-region KV buckets.
	Buckets []Bucket `json:"buckets,omitempty"`
	// Unlisted lists clients that connected without being in the users file.
	Unlisted []Unlisted `json:"unlisted,omitempty"`
	// Durables lists clients' durable consumers. They do not affect the Verdict.
	Durables []DurableName `json:"durables,omitempty"`
	// Leafs lists the attached NATS leaf nodes.
	Leafs []Leaf `json:"leafs,omitempty"`
	// Gateways lists the nodes' gateways, and the standalone ones that have polled a node within the last hour.
	Gateways     []Gateway     `json:"gateways,omitempty"`
	Certificates []Certificate `json:"certificates,omitempty"`
	// Refusals lists the logs whose publishes fail in a region that is otherwise working.
	Refusals []Refusal `json:"refusals,omitempty"`
	// Findings are problems that the nodes reported. Verdict.Troubles includes them.
	Findings []Problem `json:"findings,omitempty"`
	// Holds are the messages that stay although they exceed the limits of their logs.
	Holds []RetentionHold `json:"retention_holds,omitempty"`
	// LossAccepted is the time of the newest loss.accepted event that the node knows, or zero. It is used only for metrics.
	LossAccepted time.Time `json:"-"`
	// Configurations are the nodes' active configurations.
	Configurations []Configuration `json:"configurations,omitempty"`
	// ToleranceSeconds is the maximum lag of a log's best replica at which its region is considered safe to lose.
	ToleranceSeconds float64    `json:"tolerance_seconds,omitempty"`
	Verdict          Assessment `json:"verdict"`
	// Problems describes what is missing from this response, such as regions that did not respond.
	Problems []string `json:"problems,omitempty"`
}

// RegionState describes whether a region is reachable.
type RegionState string

const (
	// RegionUp means that at least one of the region's nodes responds.
	RegionUp RegionState = "up"
	// RegionSlow means that no node responds in time, but a link from the region is still running.
	RegionSlow RegionState = "slow"
	// RegionUnreachable means that its nodes are known and none responds.
	RegionUnreachable RegionState = "unreachable"
	// RegionUnknown means that none of its nodes has been seen.
	RegionUnknown RegionState = "unknown"
)

// Region is a region and the nodes that gossip has discovered in it.
type Region struct {
	Name geo.Region `json:"name"`
	// Configured reports whether the region is in the configuration, as opposed to only seen in gossip.
	Configured bool        `json:"configured"`
	Nodes      []Node      `json:"nodes"`
	State      RegionState `json:"state"`
	// Standing is the region's failover state as known to the responding node.
	Standing states.Decision `json:"standing"`
	// FailoverOrder lists the regions that take over for this one, according to the responding node's configuration. A
	// witness knows no logs, and omits it.
	FailoverOrder []states.Candidate `json:"failover_order,omitempty"`
	// ManualFailover is set if the responding node has failover.takeover: manual.
	ManualFailover bool `json:"manual_failover,omitempty"`
	// Stopped is when the region's last node shut down cleanly, if no node is running.
	Stopped time.Time `json:"stopped,omitzero"`
}

// Witness is a site whose nodes only vote.
type Witness struct {
	Name geo.Region `json:"name"`
	// SilentSeconds is how long the witness has been unreachable from the responding region, or zero if it is
	// reachable.
	SilentSeconds float64 `json:"silent_seconds,omitempty"`
}

// IsWitness reports whether name is a witness, which holds no data.
func IsWitness(s *Status, name geo.Region) bool {
	return slices.ContainsFunc(s.Witnesses, func(w Witness) bool { return w.Name == name })
}

// Node is one process with a broker.
type Node struct {
	Region geo.Region `json:"region"`
	// Name is unique within the region.
	Name string `json:"name"`
	// Boot changes with every start of the process.
	Boot    string    `json:"boot"`
	Version string    `json:"version"`
	Started time.Time `json:"started,omitzero"`
	// NATS is the URL for clients, e.g. "nats://127.0.0.1:4222".
	NATS string `json:"nats"`
	// Admin is the URL of the node's admin API, e.g. "http://127.0.0.1:8300".
	Admin string `json:"admin"`
	// RocketMQ is the host:port of the node's RocketMQ listener, or empty if it has none or is not ready.
	RocketMQ string `json:"rocketmq,omitempty"`
	// Self marks the node that produced the Status.
	Self bool `json:"self"`
	// Answering reports whether the node is reachable: according to gossip with ScopeLocal, and according to its own
	// response with ScopeAll.
	Answering bool `json:"answering"`
}

// Role is a region's role for a CommitLog.
type Role string

const (
	// RoleOrigin is the region whose producers write the log.
	RoleOrigin Role = "origin"
	// RoleReplica is any other region that holds the log.
	RoleReplica Role = "replica"
)

// LogState is the state of a holder's copy of a CommitLog.
type LogState string

const (
	// LogOpen accepts entries, from producers at the origin and from a link at a replica.
	LogOpen LogState = "open"
	// LogWaiting is not ready yet, for example because its broker has not responded.
	LogWaiting LogState = "waiting"
	// LogOpening is an origin in recovery. It rejects producers until it has compared its log with the holders.
	// Log.Opening has the progress.
	LogOpening LogState = "opening"
	// LogFenced is an origin that is closed to producers. Log.Fenced has the reason.
	LogFenced LogState = "fenced"
	// LogClosed is a complete, read-only queue left over from a change in the number of queues.
	LogClosed LogState = "closed"
	// LogRetired is a log that its region's configuration does not include. It is read-only until an operator removes
	// it.
	LogRetired LogState = "retired"
	// LogMigrating is an origin that is migrating a stream from another server and rejects producers until it is done.
	// Log.Taking has the progress.
	LogMigrating LogState = "taking"
	// LogHalted accepts no entries until an operator resolves Log.Problem.
	LogHalted LogState = "halted"
	// LogConflict is a stream with the log's name that geomq did not create, or that is configured differently. Its
	// contents are unrelated to the log.
	LogConflict LogState = "conflict"
)

// Retention limits each CommitLog of a log. A zero field is unlimited.
type Retention struct {
	// Hard is set if the limits do not wait for groups and regions.
	Hard          bool    `json:"hard,omitempty"`
	MaxAgeSeconds float64 `json:"max_age_seconds,omitempty"`
	MaxBytes      uint64  `json:"max_bytes,omitempty"`
	MaxEntries    int64   `json:"max_entries,omitempty"`
}

// SoleQueue labels the unnumbered queue of a log that has also had a queue 0.
const SoleQueue = "sole"

// Log is one region's copy of a CommitLog.
type Log struct {
	Log geo.LogName `json:"log"`
	// Queue is geo.Queue.Label, or SoleQueue.
	Queue  string     `json:"queue"`
	Origin geo.Region `json:"origin"`
	// Region is the holder.
	Region geo.Region `json:"region"`
	Role   Role       `json:"role"`
	// Stream is geo.CommitLog.Stream.
	Stream string      `json:"stream"`
	Topics []geo.Topic `json:"topics"`
	// Regions lists the regions configured to hold the log, including the origin. It is empty if unknown.
	Regions   []geo.Region `json:"regions,omitempty"`
	Retention Retention    `json:"retention,omitzero"`
	// NoOrigin means that Origin was removed from the deployment or from the log's regions. Nobody appends to the log.
	NoOrigin bool `json:"no_origin,omitempty"`

	// Unknown means that no broker reported on this copy, so the following numbers are invalid.
	Unknown  bool       `json:"unknown,omitempty"`
	First    geo.Offset `json:"first"`
	Last     geo.Offset `json:"last"`
	Entries  uint64     `json:"entries"`
	Bytes    uint64     `json:"bytes"`
	LastTime time.Time  `json:"last_time,omitzero"`
	// Subjects is an estimate of the number of distinct subjects.
	Subjects uint64 `json:"subjects,omitempty"`
	// IdleSeconds is the time since the holder last stored an entry, by its own clock, or nil if unknown.
	IdleSeconds *float64 `json:"idle_seconds,omitempty"`
	// Epoch is the number of the newest epoch, Epochs the whole table.
	Epoch  uint64     `json:"epoch"`
	Epochs geo.Epochs `json:"epochs,omitempty"`
	// SealedTo is the last offset that a seal of this holder covers.
	SealedTo geo.Offset `json:"sealed_to"`
	Mode     string     `json:"mode"`
	Flush    string     `json:"flush"`
	// Replicas is how many brokers of the region keep a copy.
	Replicas int `json:"replicas"`
	// Copies lists the copies on the region's brokers, starting with the master's.
	Copies []Copy `json:"copies,omitempty"`
	// Term is the master's election term: the region's with a master and slaves, and that of the log's shard in a
	// cluster. It is 0 if there is no election.
	Term uint64 `json:"term,omitempty"`
	// Election is nil if the region's nodes do not elect a master.
	Election *Election `json:"election,omitempty"`
	State    LogState  `json:"state"`
	// Problem explains why the log is not open and what to do.
	Problem string `json:"problem,omitempty"`
	// Note is informational and does not indicate a problem.
	Note string `json:"note,omitempty"`
	// Fenced is the reason why producers are rejected, if they are.
	Fenced string `json:"fenced,omitempty"`
	// Waiting counts pending delayed and transactional messages. It is nil if they are disabled for the log, or
	// unknown.
	Waiting *Waiting `json:"waiting,omitempty"`
	// Confirm is nil unless the log has the option confirm.
	Confirm *Confirmation `json:"confirm,omitempty"`
	// Taking is the progress of a stream migration, or nil if there is none.
	Taking *Migration `json:"taking,omitempty"`
	// Opening is the progress of the origin's recovery, or nil once it is complete.
	Opening *Opening `json:"opening,omitempty"`

	// Holes counts the offsets between First and Last that hold no entry for a
	// recorded reason; Deletions is the number of the newest deletion record.
	Holes     uint64 `json:"holes,omitempty"`
	Deletions uint64 `json:"deletions,omitempty"`
	// Lacking lists offsets that are missing without a recorded reason, and Damaged lists blocks that do not match
	// their seal. Neither is served to other regions. Gaps lists offsets whose loss an operator accepted for this
	// holder.
	Lacking geo.Ranges `json:"lacking,omitempty"`
	Damaged geo.Ranges `json:"damaged,omitempty"`
	Gaps    geo.Ranges `json:"gaps,omitempty"`
	// Scrub is the progress of background verification, or nil if it is disabled.
	Scrub *Scrub `json:"scrub,omitempty"`
	// Ledger counts the log's entries in the region's ledger. It is nil if unknown.
	Ledger *LedgerCount `json:"ledger,omitempty"`

	// Led is set while statuses are merged, if the reporting node is the log's leader.
	Led bool `json:"-"`
}

// Control reports whether l is a region's control log.
func (l *Log) Control() bool { return l.Log == geo.ControlLog(l.Origin).Log }

// View reports whether l is a merged view, which can always be rebuilt.
func (l *Log) View() bool { return l.Origin == "all" }

// ForProducers reports whether applications publish to l directly. That excludes control logs, buckets, and the logs of
// dead letters and delayed messages.
func (l *Log) ForProducers() bool {
	_, _, bucket := l.Log.Bucket()
	return !l.Log.Internal() && !bucket && l.Log.Base() == l.Log
}

// DigestQuery requests the digests of a range of one stream.
type DigestQuery struct {
	Stream string
	// Range has a First of at least 1 and is not empty.
	Range geo.Range
	// Step is the maximum number of offsets per verify.Stretch: 1024 or 1.
	Step uint64
	// Quick permits a complete block's stored seal in place of its digest.
	Quick bool
}

// ReadDigests calls yield for each range of q, in order, with digests computed from the stored entries. A missing entry
// has a zero digest. It stops at the first error from yield, and wraps ErrNotFound if this region has no such stream.
type ReadDigests func(ctx context.Context, q DigestQuery, yield func(verify.Stretch) error) error

// ReadCopyDigests is like ReadDigests, but reads only the node's own copy of the log.
type ReadCopyDigests ReadDigests

// DoneLine marks the end of a complete digest stream.
type DoneLine struct {
	Done bool `json:"done"`
}

// EntryView is one canonical entry with its digest. Header and body are base64
// in JSON; Header is null where the message had none.
type EntryView struct {
	Stream  string     `json:"stream"`
	Offset  geo.Offset `json:"offset"`
	Time    time.Time  `json:"time"`
	Subject string     `json:"subject"`
	Header  []byte     `json:"header"`
	Body    []byte     `json:"body"`
	// Digest is hexadecimal.
	Digest string `json:"digest"`
}

// ViewEntry returns the EntryView of e, an entry of stream. Header and Body share e's memory.
func ViewEntry(stream string, e *entry.Entry) EntryView {
	var h entry.Hasher
	return EntryView{
		Stream: stream, Offset: e.Offset, Time: e.When().UTC(), Subject: string(e.Subject),
		Header: e.Header, Body: e.Body, Digest: verify.FormatDigest(h.Entry(e)),
	}
}

// ReadEntry reads one entry. It wraps ErrNotFound if this region has no such stream or no entry at the offset.
type ReadEntry func(ctx context.Context, stream string, offset geo.Offset) (EntryView, error)
