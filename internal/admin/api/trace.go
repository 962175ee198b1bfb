package api

import (
	"context"
	"time"

	"geomq/geo"
)

// TraceQuery searches a region's copy of a CommitLog for a Nats-Msg-Id.
type TraceQuery struct {
	Stream string
	ID     string
	// Range limits the search. A Last of 0 means the end of the log.
	Range geo.Range
	// Since and Until, if set, limit the search by the origin's timestamp.
	Since, Until time.Time
}

// TracePage is the result of one search request.
type TracePage struct {
	Entries []TracedEntry `json:"entries"`
	// Read is the number of entries scanned.
	Read uint64 `json:"read"`
	// Rest is the range left to search, or nil.
	Rest *geo.Range `json:"rest,omitempty"`
}

// TracedEntry is the position of a matching message.
type TracedEntry struct {
	Log     string     `json:"log"` // the CommitLog's stream
	Offset  geo.Offset `json:"offset"`
	Time    time.Time  `json:"time"`
	Subject string     `json:"subject"`
	Size    uint64     `json:"size"`
	// Groups lists the groups that consume it, as known to the queried region.
	Groups []TracedGroup `json:"groups"`
}

// TracedGroup is a consumer group's state for one entry.
type TracedGroup struct {
	Name string `json:"name"`
	// Region is the assigned region for the entry's log.
	Region geo.Region  `json:"region"`
	State  TracedState `json:"state"`
	// DeadLettered means that the group is done with the entry because it gave up, and still has the dead letter.
	DeadLettered bool `json:"dead_lettered,omitempty"`
	// SkippedCopy means that the group is done with the entry because it has processed a copy in another origin's log.
	SkippedCopy bool `json:"skipped_copy,omitempty"`
}

// TracedState describes whether a group has processed an entry.
type TracedState string

const (
	TracedDone TracedState = "done"
	TracedOpen TracedState = "open"
	// TracedPassed means that the entry precedes the group's start or reset position.
	TracedPassed TracedState = "passed"
)

// TraceMessage searches a log for a message. It returns within a few seconds, with a Rest if necessary. It wraps
// ErrNotFound if the region has no such log.
type TraceMessage func(context.Context, TraceQuery) (TracePage, error)
