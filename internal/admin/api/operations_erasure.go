package api

import (
	"fmt"

	"geomq/geo"
)

// ErasureStep is one node's part in an AwaitErasureRequest.
type ErasureStep string

const (
	// EraseEntries applies the deletions to the node's replicas, merged view, dead letters and ledger.
	EraseEntries ErasureStep = "entries"
	// EraseBytes rewrites its files.
	EraseBytes ErasureStep = "bytes"
)

// AwaitErasureRequest completes when no file of any node has the messages that were deleted from a log. It fails, and names them, if
// some regions cannot confirm that.
type AwaitErasureRequest struct {
	Log    geo.LogName `json:"log"`
	DryRun bool        `json:"dry_run,omitempty"`

	// The node that handles the request sets these in its requests to each node.
	Region geo.Region  `json:"region,omitempty"`
	Node   string      `json:"node,omitempty"`
	Step   ErasureStep `json:"step,omitempty"`
}

// Verb implements Operation.
func (AwaitErasureRequest) Verb() string { return "log await-erasure" }

// Dry implements Operation.
func (r AwaitErasureRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r AwaitErasureRequest) In() (geo.Region, error) {
	if _, err := geo.ParseLogName(string(r.Log)); err != nil {
		return "", fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	switch {
	case r.Node == "":
		return "", nil
	case r.Step != EraseEntries && r.Step != EraseBytes:
		return "", fmt.Errorf("%w: the step must be %s or %s", ErrBadRequest, EraseEntries, EraseBytes)
	}
	return r.Region, checkRegion(r.Region)
}
