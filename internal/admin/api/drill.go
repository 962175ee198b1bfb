package api

import (
	"fmt"
	"time"

	"geomq/geo"
)

const (
	// MaxDrillHold is the longest that a drill keeps a region drained.
	MaxDrillHold = time.Hour
	// DrillHoldStep is the name of the step during which a drill keeps its region drained.
	DrillHoldStep = "stay drained"
)

// DrillRequest drains Region, waits, and fails back. It runs in Region, and fails back even if it is cancelled or its
// client dies. A FailbackRequest ends the wait early.
type DrillRequest struct {
	Region      geo.Region `json:"region"`
	HoldSeconds float64    `json:"hold_seconds"`
	Reason      string     `json:"reason,omitempty"`
	DryRun      bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (DrillRequest) Verb() string { return "drill" }

// Dry implements Operation.
func (r DrillRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r DrillRequest) In() (geo.Region, error) {
	if r.HoldSeconds < 0 || r.HoldSeconds > MaxDrillHold.Seconds() {
		return "", fmt.Errorf("%w: a drill must keep a region drained for between 0s and %s", ErrBadRequest, MaxDrillHold)
	}
	return r.Region, checkRegion(r.Region)
}
