package api

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// HoldKind is the reason for which retention waits.
type HoldKind string

// The reasons for a RetentionHold.
const (
	WaitsForGroup       HoldKind = "group"
	WaitsForRegion      HoldKind = "region"
	WaitsForDeadLetters HoldKind = "dead-letters"
	WaitsForRestore     HoldKind = "restore"
)

// RetentionHold describes messages that stay in a part although they exceed its limits.
type RetentionHold struct {
	// Region has the copy that is held, and Log is its stream name.
	Region geo.Region `json:"region"`
	Log    string     `json:"log"`
	By     HoldKind   `json:"by"`
	// Name is that of the group or region.
	Name string `json:"name"`
	// In is the region in which a group with the scope everywhere lags.
	In geo.Region `json:"in,omitempty"`
	// Offset is the first message that is needed. Entries counts the overdue messages from there on, and Bytes estimates their size on disk.
	Offset  geo.Offset `json:"offset"`
	Entries uint64     `json:"entries"`
	Bytes   uint64     `json:"bytes"`
	// Since is when the part's leader found it held.
	Since time.Time `json:"since"`
	// Refusing is set if the part refuses its producers, because it would fill a disk.
	Refusing bool `json:"refusing,omitempty"`
	// Release says how to end the hold.
	Release string `json:"release"`
}

// Holder names what retention waits for.
func (h *RetentionHold) Holder() string {
	switch h.By {
	case WaitsForDeadLetters:
		return "the dead letters of " + h.Name
	case WaitsForRestore:
		return "an operator, after the restore of " + h.Name
	}
	if h.In != "" {
		return fmt.Sprintf("%s %s in %s", h.By, h.Name, h.In)
	}
	return fmt.Sprintf("%s %s", h.By, h.Name)
}

// SortHolds sorts holds by their holders, and then by their parts.
func SortHolds(holds []RetentionHold) {
	slices.SortFunc(holds, func(a, b RetentionHold) int {
		return cmp.Or(cmp.Compare(a.By, b.By), cmp.Compare(a.Name, b.Name), cmp.Compare(a.In, b.In), cmp.Compare(a.Release, b.Release),
			cmp.Compare(a.Log, b.Log), cmp.Compare(a.Region, b.Region))
	})
}

// ReleaseRetentionRequest lets retention resume in a region that was restored from a backup.
type ReleaseRetentionRequest struct {
	Region geo.Region `json:"region"`
	Reason string     `json:"reason,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (ReleaseRetentionRequest) Verb() string { return "log release" }

// Dry implements Operation.
func (r ReleaseRetentionRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r ReleaseRetentionRequest) In() (geo.Region, error) {
	if r.Region == "" {
		return "", fmt.Errorf("%w: specify the restored region with --region", ErrBadRequest)
	}
	return r.Region, checkRegion(r.Region)
}
