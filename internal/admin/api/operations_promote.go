package api

import (
	"fmt"

	"geomq/geo"
)

// PromoteRequest lets a node become its region's master without the votes of unreachable nodes.
type PromoteRequest struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// Without lists the voters to exclude.
	Without []string `json:"without"`
	// Stopped asserts that the excluded voters serve no clients. It is required if they could form a majority.
	Stopped bool   `json:"stopped,omitempty"`
	Reason  string `json:"reason"`
	DryRun  bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (PromoteRequest) Verb() string { return "region promote" }

// Dry implements Operation.
func (r PromoteRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r PromoteRequest) In() (geo.Region, error) {
	if r.Node == "" || len(r.Without) == 0 || r.Reason == "" {
		return "", fmt.Errorf("%w: specify the node, the voters to exclude, and a reason", ErrBadRequest)
	}
	return r.Region, checkRegion(r.Region)
}
