package api

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
)

// Waiting summarizes a log's pending delayed and transactional messages.
type Waiting struct {
	Messages int `json:"messages"`
	// LateSeconds is how long the first of them is overdue, or 0.
	LateSeconds float64 `json:"late_seconds"`
	// Problem is why a due message cannot be delivered.
	Problem string `json:"problem,omitempty"`
	// UnconfirmedDrops counts the requests that were answered with 504 because a region did not confirm a drop, since
	// this node began to lead the log.
	UnconfirmedDrops int `json:"unconfirmed_drops,omitempty"`
}

// DelayedMessage is a pending delayed or transactional message.
type DelayedMessage struct {
	// Log is the stream that stores it, such as "SHOP-LATER@us-east".
	Log     string     `json:"log"`
	Offset  geo.Offset `json:"offset"`
	Subject string     `json:"subject"`
	ID      string     `json:"id,omitempty"`
	// Due is the delivery time or, for an uncommitted transaction, the time of the next check-back with Producer. Asked
	// counts the check-backs so far.
	Due      time.Time `json:"due"`
	Producer string    `json:"producer,omitempty"`
	Asked    int       `json:"asked,omitempty"`
}

// DelayedList is the response that lists pending messages.
type DelayedList struct {
	// Waiting is the total count. Messages lists those that are due first.
	Waiting  int              `json:"waiting"`
	Messages []DelayedMessage `json:"messages"`
	// Missing lists the region's logs of pending messages that no node could list, such as "SHOP-LATER@us-east". Waiting
	// and Messages exclude the messages that all regions hold for the same destination.
	Missing []string `json:"missing,omitempty"`
	// Outcome is the fate of a single requested message: sent, dropped or lapsed. It is empty if the message is pending
	// or no longer remembered.
	Outcome string `json:"outcome,omitempty"`
}

// DropDelayedRequest cancels a pending message.
type DropDelayedRequest struct {
	// Log is the stream that stores it.
	Log    string     `json:"log"`
	Offset geo.Offset `json:"offset"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (DropDelayedRequest) Verb() string { return "later drop" }

// Dry implements Operation.
func (r DropDelayedRequest) Dry() bool { return r.DryRun }

// In implements Operation. Any region can run the operation.
func (r DropDelayedRequest) In() (geo.Region, error) {
	_, err := originOf(r.Log)
	if err == nil && r.Offset == 0 {
		err = fmt.Errorf("%w: specify the offset of the pending message", ErrBadRequest)
	}
	return "", err
}

// ListDelayed lists pending messages by due time. name is a log (in all regions), a stream, a single message such as
// SHOP-LATER@us-east/17, or empty for all logs. The logs that this node does not lead are in Missing. For a single
// message of such a log, the error wraps ErrElsewhere.
type ListDelayed func(ctx context.Context, name string, limit int) (DelayedList, error)

// LaterBacklog counts the undelivered messages in one region's log of delayed messages.
type LaterBacklog struct {
	// DueSoon are delayed messages that are due within 30 s and not stuck; Delayed are all others.
	DueSoon int `json:"due_soon"`
	Delayed int `json:"delayed"`
	// Transactions are neither committed nor rolled back. OldestTransaction is the offset of the first.
	Transactions      int    `json:"transactions"`
	OldestTransaction uint64 `json:"oldest_transaction,omitempty"`
	// Through is the offset up to which messages were counted.
	Through uint64 `json:"through"`
}

// CountDelayed counts everything that the local copy of a stream, such as SHOP-LATER@us-east, holds at the time of the
// call. The error wraps ErrElsewhere if another node leads the log, and ErrNotReady if it is still being read.
type CountDelayed func(ctx context.Context, stream string) (LaterBacklog, error)
