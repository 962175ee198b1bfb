package api

import (
	"slices"
	"time"

	"geomq/geo"
)

// Safety states whether a region can fail without data loss.
type Safety string

const (
	// Safe means that all of the region's entries are replicated, except those of the last Status.ToleranceSeconds.
	Safe Safety = "yes"
	// Unsafe means that some entries are not replicated.
	Unsafe Safety = "no"
	// Uncertain means that there is not enough information.
	Uncertain Safety = "unknown"
)

// Assessment is the safety assessment: the data that would be lost with each region.
type Assessment struct {
	// Code is the exit code of `geomq status`: 0 if all regions are safe to lose, 1 if any is unsafe, and otherwise 2
	// if any is uncertain.
	Code    int                `json:"code"`
	Regions []RegionAssessment `json:"regions"`
	// Troubles lists the problems that need an operator, critical ones first.
	Troubles []Problem `json:"troubles,omitempty"`
}

// Critical reports whether any problem is critical.
func (a *Assessment) Critical() bool {
	return slices.ContainsFunc(a.Troubles, func(t Problem) bool { return t.Grave })
}

// ProblemKind is the category of a problem.
type ProblemKind string

// Problem categories.
const (
	ProblemLog         ProblemKind = "log"    // a log that does not accept entries
	ProblemLink        ProblemKind = "link"   // a link that waits for an operator
	ProblemDamage      ProblemKind = "damage" // missing or corrupt entries
	ProblemGroup       ProblemKind = "group"  // a consumer group that is stuck or has lost messages
	ProblemDisk        ProblemKind = "disk"
	ProblemRegion      ProblemKind = "region" // a region that is unreachable or has failed over
	ProblemCertificate ProblemKind = "certificate"
	ProblemLedger      ProblemKind = "ledger" // acknowledged entries that are in no log
	// ProblemConfiguration is a configuration that differs between nodes or has not been applied.
	ProblemConfiguration ProblemKind = "configuration"
)

// ProblemMemory is a memory budget that is too small, or that affects clients.
const ProblemMemory ProblemKind = "memory"

// ProblemRisk is a region with old unreplicated entries. Only assess.Critical returns it, because the region's assessment has
// the same information.
const ProblemRisk ProblemKind = "risk"

// ProblemTask is background work of a node that has been failing for at least 30 s.
const ProblemTask ProblemKind = "task"

// ProblemLoss is a possible loss of acknowledged messages that no operator has accepted.
const ProblemLoss ProblemKind = "loss"

// ProblemAlone is a master with mode sync that acknowledges messages without its slave. It is critical after 30 s.
const ProblemAlone ProblemKind = "alone"

// ProblemRetention is a group, a region or a restore that keeps retention from removing messages. It is never critical.
const ProblemRetention ProblemKind = "retention"

// ProblemSubjects is a bucket whose keys take much memory. It is never critical.
const ProblemSubjects ProblemKind = "subjects"

// Problems of logs with the option confirm.
const (
	// ProblemRefusing is a log that refuses publishes, because too few regions confirm them.
	ProblemRefusing ProblemKind = "refusing"
	// ProblemUnconfirmed is a log that does not have RPO 0. It is critical while the log is asynchronous.
	ProblemUnconfirmed ProblemKind = "unconfirmed"
)

// Problem is a problem that will not resolve itself soon.
type Problem struct {
	Kind ProblemKind `json:"kind"`
	// Grave marks a critical problem, which affects availability or integrity. Other problems are not urgent.
	Grave  bool       `json:"grave"`
	Region geo.Region `json:"region"`
	// Log (a stream name) and Node identify the subject, if any.
	Log  string `json:"log,omitempty"`
	Node string `json:"node,omitempty"`
	// Gap means that a link needs offsets that no available holder has.
	Gap bool `json:"gap,omitempty"`
	// Opening is the progress of the log's recovery, if that is the problem.
	Opening *Opening `json:"opening,omitempty"`
	// Text says what happened, and what to do now.
	Text string `json:"text"`
}

// RegionAssessment is the assessment of one region.
type RegionAssessment struct {
	Region geo.Region `json:"region"`
	Safe   Safety     `json:"safe"`
	// Entries is an upper bound on the unreplicated entries. If Estimated is set, the region is unreachable and Entries
	// is an estimate based on its write rate.
	Entries   uint64 `json:"entries"`
	Estimated bool   `json:"estimated,omitempty"`
	// Heard is the last heartbeat from an unreachable region's logs.
	Heard time.Time `json:"heard,omitzero"`
	// Seconds is the age of the oldest unreplicated entry, or nil if unknown.
	Seconds *float64 `json:"seconds,omitempty"`
	// Text is the assessment as a sentence, such as "SAFE to lose us-east: no, ≤ 412 entries (0.8 s) are not
	// replicated".
	Text string `json:"text"`
	// Logs lists the region's own CommitLogs that are not safe.
	Logs []LogAssessment `json:"logs,omitempty"`
	// RPOZero is nil unless some of the region's logs have RPO 0. Their unreplicated entries were never acknowledged, so
	// the numbers above leave them out.
	RPOZero *RPOZero `json:"rpo_zero,omitempty"`

	// Duplicates describes the duplicate processes of the region's nodes. Text includes it.
	Duplicates []string `json:"-"`
}

// LogAssessment is the assessment of one CommitLog.
type LogAssessment struct {
	Log   geo.LogName `json:"log"`
	Queue string      `json:"queue"`
	Safe  Safety      `json:"safe"`
	// Entries, Estimated, Heard and Seconds are as for the region.
	Entries   uint64    `json:"entries"`
	Estimated bool      `json:"estimated,omitempty"`
	Heard     time.Time `json:"heard,omitzero"`
	Seconds   *float64  `json:"seconds,omitempty"`
	// Reason is "behind", "kept only here", "no replica reports", "replicas contradict", "origin does not answer", or
	// "in a closed process" (see Duplicate).
	Reason string `json:"reason"`

	// Numbered is set if the log has several queues. Text then names the queue.
	Numbered bool `json:"-"`
}

// RPOZero lists the logs of a region that would lose no acknowledged message with it.
type RPOZero struct {
	// Logs have RPO 0 in all queues, and in their logs of delayed messages.
	Logs []geo.LogName `json:"logs"`
	// All means that the region writes no other log.
	All bool `json:"all"`
	// Reported means that the region is unreachable, and that this was its last reported state. It does not hold if an
	// operator has since run `geomq log admit` or changed the option confirm there.
	Reported bool `json:"reported,omitempty"`
}

// RPOZeroLogs returns the logs that a reachable region currently writes with RPO 0.
func (a *Assessment) RPOZeroLogs(region geo.Region) []geo.LogName {
	for _, r := range a.Regions {
		if r.Region == region && r.RPOZero != nil && !r.RPOZero.Reported {
			return r.RPOZero.Logs
		}
	}
	return nil
}
