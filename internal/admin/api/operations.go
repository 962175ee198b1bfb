package api

import (
	"context"

	"geomq/geo"
)

// PurgeRequest permanently removes entries of a log in every region. It runs in the origin's region or, if that
// is unavailable, in the region that receives it. Exactly one of Before, Keep and Subject must be set.
type PurgeRequest struct {
	// Log is the CommitLog's stream, e.g. "ORDERS@us-east".
	Log string `json:"log"`
	// Before becomes the first offset.
	Before geo.Offset `json:"before,omitempty"`
	// Keep is the number of newest entries to retain.
	Keep *uint64 `json:"keep,omitempty"`
	// Subject is a filter with NATS wildcards.
	Subject string `json:"subject,omitempty"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// DeleteRequest permanently removes individual entries of a log in every region. It runs where a PurgeRequest does.
type DeleteRequest struct {
	Log     string     `json:"log"`
	Offsets geo.Ranges `json:"offsets"`
	// Missing spares the entries that can be read or repaired.
	Missing bool   `json:"missing,omitempty"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// RepairRequest repairs Region's copy of a log from another holder. It fixes corrupt blocks, missing entries and a
// diverged replica. Entries that only Region has are first saved to its ledger.
type RepairRequest struct {
	Log    string     `json:"log"`
	Region geo.Region `json:"region"`
	// From is the holder to fetch from; empty lets the node choose.
	From   geo.Region `json:"from,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// AcceptGapRequest lets Region's replica skip offsets that no holder has.
type AcceptGapRequest struct {
	Log    string     `json:"log"`
	Region geo.Region `json:"region"`
	// Ranges are the offsets to skip. Empty means those that the halted link reports as missing.
	Ranges geo.Ranges `json:"ranges,omitempty"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// AdmitRequest temporarily lets producers write a log that exceeds max_unreplicated.
type AdmitRequest struct {
	Log string `json:"log"`
	// Seconds is the duration.
	Seconds uint64 `json:"seconds"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// RebalanceRequest rebalances a log's queues across Region's brokers (mode multi-master or sync).
type RebalanceRequest struct {
	Log    geo.LogName `json:"log"`
	Region geo.Region  `json:"region"`
	DryRun bool        `json:"dry_run,omitempty"`
}

// RepublishRequest republishes entries from Region's ledger, with their keys, to Region's own log of the same name.
// Exactly one of IDs, Log and Elsewhere must be set.
type RepublishRequest struct {
	Region geo.Region `json:"region"`
	// Node selects a node's ledger, as in LedgerRecord.Node. It is empty for a shared ledger. Any node that can publish
	// runs the operation.
	Node string   `json:"node,omitempty"`
	IDs  []string `json:"ids,omitempty"`
	// Log selects all entries of that CommitLog that have not been republished.
	Log string `json:"log,omitempty"`
	// Elsewhere lists entries that another region has republished from its own ledger, or that an operator
	// discards. Region only closes their records.
	Elsewhere []Republished `json:"elsewhere,omitempty"`
	DryRun    bool          `json:"dry_run,omitempty"`
}

// DrainRegionRequest prepares Region for shutdown: it closes the region's logs to producers, waits for the other regions
// to catch up, and fails over. It runs in Region. If it is cancelled, the logs are reopened.
type DrainRegionRequest struct {
	Region geo.Region `json:"region"`
	// Without lists regions that need not catch up.
	Without []geo.Region `json:"without,omitempty"`
	Reason  string       `json:"reason,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
}

// RebuildRegionRequest waits until Region, started with empty disks, has recovered its own logs and its replicas. It runs
// in Region.
type RebuildRegionRequest struct {
	Region geo.Region `json:"region"`
	// SetAside drains Region, moves its existing data aside and restarts it empty. The operation ends when the rebuild
	// begins; send it again without SetAside to follow the progress.
	SetAside bool `json:"set_aside,omitempty"`
	// Without lists regions that need not catch up first.
	Without []geo.Region `json:"without,omitempty"`
	Reason  string       `json:"reason,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// OpenRegionRequest opens those logs of Region that wait because no responding region has a record of them. It runs in Region.
type OpenRegionRequest struct {
	Region geo.Region `json:"region"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// AddRegionRequest adds Region, whose nodes must be running, to the deployment. Any region may run it.
type AddRegionRequest struct {
	Region geo.Region `json:"region"`
	// Spared lists logs that all other regions have but Region will not.
	Spared []geo.LogName `json:"spared,omitempty"`
	Reason string        `json:"reason,omitempty"`
	DryRun bool          `json:"dry_run,omitempty"`
}

// RemoveRegionRequest permanently removes Region from the deployment. It runs in By: Region itself, which is drained, or
// another region if Region is lost.
type RemoveRegionRequest struct {
	Region geo.Region `json:"region"`
	By     geo.Region `json:"by"`
	// Lost declares that Region's disks, and any unreplicated data, are permanently lost.
	Lost bool `json:"lost,omitempty"`
	// Without lists regions that need not catch up.
	Without []geo.Region `json:"without,omitempty"`
	Reason  string       `json:"reason,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// FailoverRequest fails the lost region From over to To. It runs in To.
type FailoverRequest struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Stopped asserts that all unreachable regions are stopped, so that the others can decide without a majority.
	Stopped bool `json:"stopped,omitempty"`
	// Force fails From over even if it answers and reports no fault, and disables its automatic failback.
	Force  bool   `json:"force,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// FailbackRequest fails back to Region immediately. It runs in Region.
type FailbackRequest struct {
	Region geo.Region `json:"region"`
	// Stopped is as for a FailoverRequest.
	Stopped bool   `json:"stopped,omitempty"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// StepState is the state of a Step.
type StepState string

const (
	// StepPlanned has not started. It is the only state in a dry run.
	StepPlanned StepState = "planned"
	// StepRunning is in progress.
	StepRunning StepState = "running"
	// StepDone is complete, possibly from an earlier run.
	StepDone StepState = "done"
	// StepFailed ended with the operation's error.
	StepFailed StepState = "failed"
)

// Step is one step of an operation.
type Step struct {
	// Name, such as "record the deletions", is unique within the operation.
	Name  string    `json:"name"`
	State StepState `json:"state"`
	// Done and Total measure progress, if it is countable.
	Done  uint64 `json:"done,omitempty"`
	Total uint64 `json:"total,omitempty"`
	// Note has additional details.
	Note string `json:"note,omitempty"`
	// Feature is set if the step is no action, but a consequence for that feature, which Note describes.
	Feature string `json:"feature,omitempty"`
	// Seconds is the duration of a finished or failed step. The Server fills it in.
	Seconds float64 `json:"seconds,omitempty"`
}

// Report receives progress updates. It may be called any number of times, from one goroutine at a time, and does not
// block for long.
type Report func(Step)

// Outcome is the result of an operation or a dry run.
type Outcome struct {
	// Verb, Region, Node, DryRun and Steps are filled in by the Server. Region and Node identify the node that ran the
	// operation, and Steps has each step's final state.
	Verb   string     `json:"verb"`
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	DryRun bool       `json:"dry_run"`
	Steps  []Step     `json:"steps"`
	// Entries is the number of entries affected.
	Entries uint64 `json:"entries"`
	// Text describes the outcome.
	Text string `json:"text"`
	// Replayed is set by a ReplayRequest.
	Replayed *Replayed `json:"replayed,omitempty"`
	// Outstanding lists the regions that have yet to apply a purge or a deletion.
	Outstanding []geo.Region `json:"outstanding,omitempty"`
	// Undo lists the commands that restore the previous state, if known.
	Undo []string `json:"undo,omitempty"`
	// Again lists the new positions of republished entries.
	Again []Republished `json:"again,omitempty"`
}

// OperationHandler runs the operations of type O on this node.
//
// It reports each step when it is planned, running and done. With DryRun it changes nothing. It is idempotent: repeating
// an interrupted operation completes it. Errors wrap ErrNotFound, ErrBadRequest, ErrNotReady, ErrRefused if a
// precondition is not met, or ErrElsewhere if another node of this region must run the operation.
type OperationHandler[O Operation] func(ctx context.Context, op O, report Report) (Outcome, error)

// OperationLine is one line of an operation's response: a step, the outcome, an error, or an empty keepalive.
type OperationLine struct {
	Step    *Step      `json:"step,omitempty"`
	Outcome *Outcome   `json:"outcome,omitempty"`
	Error   *ErrorText `json:"error,omitempty"`
}
