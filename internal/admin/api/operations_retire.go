package api

import (
	"cmp"
	"fmt"

	"geomq/geo"
)

// RetireRequest closes a log to Region's producers and waits until the other regions have all its entries. The log
// remains readable. It runs in Region.
type RetireRequest struct {
	Log    geo.LogName `json:"log"`
	Region geo.Region  `json:"region"`
	// Undo reopens the log.
	Undo bool `json:"undo,omitempty"`
	// Node restricts the operation to one node's copies.
	Node   string `json:"node,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// RemoveLogRequest deletes a log that Region is not configured to hold from its disks. Other regions keep their copies.
// It runs in Region.
type RemoveLogRequest struct {
	// Log is a log's name, or one CommitLog.
	Log    string     `json:"log"`
	Region geo.Region `json:"region"`
	// LastCopy allows deleting entries that no other region has.
	LastCopy bool `json:"last_copy,omitempty"`
	// Node is as for a RetireRequest.
	Node   string `json:"node,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (RetireRequest) Verb() string { return "log retire" }

// Verb implements Operation.
func (RemoveLogRequest) Verb() string { return "log remove" }

// Dry implements Operation.
func (r RetireRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r RemoveLogRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r RetireRequest) In() (geo.Region, error) {
	_, err := geo.ParseLogName(string(r.Log))
	if err != nil {
		err = fmt.Errorf("%w: %w; name the log without a region, e.g. ORDERS", ErrBadRequest, err)
	}
	return r.Region, cmp.Or(err, checkRegion(r.Region))
}

// In implements Operation.
func (r RemoveLogRequest) In() (geo.Region, error) {
	_, err := geo.ParseLogName(r.Log)
	if log, wrong := geo.ParseCommitLog(r.Log); wrong == nil && !log.Control() {
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("%w: %w; write a log as ORDERS or ORDERS@us-east", ErrBadRequest, err)
	}
	return r.Region, cmp.Or(err, checkRegion(r.Region))
}
