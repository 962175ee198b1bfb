package admin

import (
	"context"

	"geomq/geo"
)

// PurgeOrder removes entries of a log for good, in every region. It is carried
// out in the origin's region. Exactly one of Before, Keep and Subject is given.
type PurgeOrder struct {
	// Log is the CommitLog's stream, e.g. "ORDERS@us-east".
	Log string `json:"log"`
	// Before is the offset that will be the first one.
	Before geo.Offset `json:"before,omitempty"`
	// Keep is how many of the newest entries stay.
	Keep *uint64 `json:"keep,omitempty"`
	// Subject is a filter with NATS wildcards.
	Subject string `json:"subject,omitempty"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// DeleteOrder removes single entries of a log for good, in every region. It is
// carried out in the origin's region.
type DeleteOrder struct {
	Log     string     `json:"log"`
	Offsets geo.Ranges `json:"offsets"`
	Reason  string     `json:"reason,omitempty"`
	DryRun  bool       `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// RepairOrder makes what Region holds of a log equal to what it should be, from
// another holder: damaged blocks, lacking entries, a replica that contradicts its
// origin. What only Region holds goes to its ledger first.
type RepairOrder struct {
	Log    string     `json:"log"`
	Region geo.Region `json:"region"`
	// From is the holder to fetch from; empty lets the node choose.
	From   geo.Region `json:"from,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// AcceptGapOrder lets Region's replica go on without offsets that nobody has.
type AcceptGapOrder struct {
	Log    string     `json:"log"`
	Region geo.Region `json:"region"`
	// Ranges are given up; empty stands for what the halted link says is missing.
	Ranges geo.Ranges `json:"ranges,omitempty"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// AdmitOrder lets producers write a log for a while although more of its entries than
// max_unreplicated allows are in too few other regions.
type AdmitOrder struct {
	Log string `json:"log"`
	// Seconds is for how long.
	Seconds uint64 `json:"seconds"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// EvenOrder spreads what Region holds of a log evenly over its brokers (mode multi-master
// or sync).
type EvenOrder struct {
	Log    geo.LogName `json:"log"`
	Region geo.Region  `json:"region"`
	DryRun bool        `json:"dry_run,omitempty"`
}

// RepublishOrder publishes entries of Region's ledger again, each under its key,
// into the log of the same name whose origin is Region. Exactly one of IDs, Log
// and Elsewhere is given.
type RepublishOrder struct {
	Region geo.Region `json:"region"`
	// Node is the one of Region whose own ledger is meant, as its records say; empty where
	// the region's nodes share one. Whoever can publish carries the order out.
	Node string   `json:"node,omitempty"`
	IDs  []string `json:"ids,omitempty"`
	// Log stands for all entries of that CommitLog that are still open.
	Log string `json:"log,omitempty"`
	// Elsewhere are entries that another region's ledger held, too, and that were
	// published again there: Region's records take note of it, nothing is published.
	Elsewhere []Republished `json:"elsewhere,omitempty"`
	DryRun    bool          `json:"dry_run,omitempty"`
}

// DrainRegionOrder hands a region's work over, so that it may be stopped: its logs are
// closed to producers, the other regions get all entries, another one stands in. It
// is carried out in Region. One that is broken off opens the logs again.
type DrainRegionOrder struct {
	Region geo.Region `json:"region"`
	// Without are regions that need not have all entries.
	Without []geo.Region `json:"without,omitempty"`
	Reason  string       `json:"reason,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
}

// RebuildRegionOrder waits until Region, which began with empty disks, has got back its
// own logs and its replicas of others. It is carried out in Region.
type RebuildRegionOrder struct {
	Region geo.Region `json:"region"`
	// SetAside has Region hand its work over and begin with nothing, though its disks are
	// there: what is on them is kept beside, and not used any more. The order ends when
	// that begins; one without SetAside tells how it goes on.
	SetAside bool `json:"set_aside,omitempty"`
	// Without are regions that need not have all of Region's entries before.
	Without []geo.Region `json:"without,omitempty"`
	Reason  string       `json:"reason,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// AddRegionOrder takes Region, whose nodes have been started, into the deployment. Any
// region may carry it out.
type AddRegionOrder struct {
	Region geo.Region `json:"region"`
	// Spared are logs that Region does without, though all other regions have them.
	Spared []geo.LogName `json:"spared,omitempty"`
	Reason string        `json:"reason,omitempty"`
	DryRun bool          `json:"dry_run,omitempty"`
}

// RemoveRegionOrder takes Region out of the deployment for good. It is carried out in By:
// in Region itself, which hands its work over, or in another one where Region is lost.
type RemoveRegionOrder struct {
	Region geo.Region `json:"region"`
	By     geo.Region `json:"by"`
	// Lost says that Region's disks are gone for good, with what only they had.
	Lost bool `json:"lost,omitempty"`
	// Without are regions that need not have all of Region's entries.
	Without []geo.Region `json:"without,omitempty"`
	Reason  string       `json:"reason,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
	// AcceptLoss is a comma-separated list of the features whose losses are accepted. A refusal names them.
	AcceptLoss string `json:"accept_loss,omitempty"`
}

// FailoverOrder has To stand in for From, which is lost. It is carried out in To.
type FailoverOrder struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Stopped says that whoever does not answer is known to be stopped: then the
	// others decide, also where they are no majority.
	Stopped bool `json:"stopped,omitempty"`
	// Force fails From over even if it answers and reports no fault, and disables its automatic failback.
	Force  bool   `json:"force,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// FailbackOrder has Region take its work back now. It is carried out there.
type FailbackOrder struct {
	Region geo.Region `json:"region"`
	// Stopped is as for a FailoverOrder.
	Stopped bool   `json:"stopped,omitempty"`
	Reason  string `json:"reason,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// StepState says how far a step is.
type StepState string

const (
	// StepPlanned will be done; the only state of a dry run.
	StepPlanned StepState = "planned"
	// StepRunning is being done.
	StepRunning StepState = "running"
	// StepDone is done, or had been before.
	StepDone StepState = "done"
	// StepFailed ended with the order's error.
	StepFailed StepState = "failed"
)

// Step is one thing that an order does.
type Step struct {
	// Name says what, e.g. "record the deletions"; it is unique in its order.
	Name  string    `json:"name"`
	State StepState `json:"state"`
	// Done of Total are through, where they can be counted.
	Done  uint64 `json:"done,omitempty"`
	Total uint64 `json:"total,omitempty"`
	// Note is what there is to know about it besides.
	Note string `json:"note,omitempty"`
	// Feature is set if the step is no action, but a consequence for that feature, which Note describes.
	Feature string `json:"feature,omitempty"`
	// Seconds is how long it took, once it is done or has failed. The Server fills it
	// in.
	Seconds float64 `json:"seconds,omitempty"`
}

// Report takes news of a step. It may be called as often as there are news, from
// one goroutine at a time, and does not block for long.
type Report func(Step)

// Outcome is what an order came to, or would come to.
type Outcome struct {
	// Verb, Region, Node, DryRun and Steps are filled in by the Server: what was
	// asked for, who did it, and the last word on each step.
	Verb   string     `json:"verb"`
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	DryRun bool       `json:"dry_run"`
	Steps  []Step     `json:"steps"`
	// Entries is how many entries were concerned.
	Entries uint64 `json:"entries"`
	// Text is the outcome as a sentence.
	Text string `json:"text"`
	// Undo are the commands that bring back what was before, empty where the order doesn't tell.
	Undo []string `json:"undo,omitempty"`
	// Again are the places of entries that were published again.
	Again []Republished `json:"again,omitempty"`
}

// Operator is what a Backend also is where its node can change things. Its
// methods may be called from many goroutines at once. They report each step as it
// is planned, under way and done; with DryRun they plan only and change nothing.
// Doing again what was done, or cut off in the middle, finishes it. Errors wrap
// ErrNotFound, ErrBadRequest, ErrNotReady, ErrRefused where things are such that
// the order can't be carried out, and ErrElsewhere where another node of this
// region has to do it.
type Operator interface {
	QueueOperator
	ReplicaOperator
	Purge(ctx context.Context, order PurgeOrder, report Report) (Outcome, error)
	Delete(ctx context.Context, order DeleteOrder, report Report) (Outcome, error)
	Admit(ctx context.Context, order AdmitOrder, report Report) (Outcome, error)
	Republish(ctx context.Context, order RepublishOrder, report Report) (Outcome, error)
	DrainRegion(ctx context.Context, order DrainRegionOrder, report Report) (Outcome, error)
	AddRegion(ctx context.Context, order AddRegionOrder, report Report) (Outcome, error)
	RemoveRegion(ctx context.Context, order RemoveRegionOrder, report Report) (Outcome, error)
	RebuildRegion(ctx context.Context, order RebuildRegionOrder, report Report) (Outcome, error)
	Failover(ctx context.Context, order FailoverOrder, report Report) (Outcome, error)
	Failback(ctx context.Context, order FailbackOrder, report Report) (Outcome, error)
}

// ReplicaOperator carries out the orders about replicas.
type ReplicaOperator interface {
	Repair(ctx context.Context, order RepairOrder, report Report) (Outcome, error)
	AcceptGap(ctx context.Context, order AcceptGapOrder, report Report) (Outcome, error)
	PauseLinks(ctx context.Context, order PauseLinksOrder, report Report) (Outcome, error)
	SetLinks(ctx context.Context, order SetLinksOrder, report Report) (Outcome, error)
}

// QueueOperator carries out the orders about the queues of logs.
type QueueOperator interface {
	Even(ctx context.Context, order EvenOrder, report Report) (Outcome, error)
	Queues(ctx context.Context, order QueuesOrder, report Report) (Outcome, error)
}
