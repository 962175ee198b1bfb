package api

import (
	"cmp"
	"fmt"
	"slices"

	"geomq/geo"
)

// Verb implements Operation.
func (DrainRegionRequest) Verb() string { return "region drain" }

// Verb implements Operation.
func (RebuildRegionRequest) Verb() string { return "region rebuild" }

// Verb implements Operation.
func (OpenRegionRequest) Verb() string { return "region open" }

// Verb implements Operation.
func (AddRegionRequest) Verb() string { return "region add" }

// Verb implements Operation.
func (RemoveRegionRequest) Verb() string { return "region remove" }

// Verb implements Operation.
func (FailoverRequest) Verb() string { return "failover" }

// Verb implements Operation.
func (FailbackRequest) Verb() string { return "failback" }

// Dry implements Operation.
func (r DrainRegionRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r RebuildRegionRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r OpenRegionRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r AddRegionRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r RemoveRegionRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r FailoverRequest) Dry() bool { return r.DryRun }

// Dry implements Operation.
func (r FailbackRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r DrainRegionRequest) In() (geo.Region, error) {
	if slices.Contains(r.Without, r.Region) {
		return "", fmt.Errorf("%w: --without cannot name %s, the region being drained", ErrBadRequest, r.Region)
	}
	return r.Region, checkRegion(r.Region)
}

// In implements Operation.
func (r RebuildRegionRequest) In() (geo.Region, error) {
	return DrainRegionRequest{Region: r.Region, Without: r.Without}.In()
}

// In implements Operation.
func (r OpenRegionRequest) In() (geo.Region, error) { return r.Region, checkRegion(r.Region) }

// In implements Operation. Any region except Region, which cannot vote yet, can run the operation.
func (r AddRegionRequest) In() (geo.Region, error) { return "", checkRegion(r.Region) }

// In implements Operation. It returns By.
func (r RemoveRegionRequest) In() (geo.Region, error) {
	if slices.Contains(r.Without, r.Region) {
		return "", fmt.Errorf("%w: %s is the region being removed; name other regions that need not catch up", ErrBadRequest, r.Region)
	}
	return r.By, cmp.Or(checkRegion(r.Region), checkRegion(r.By))
}

// In implements Operation. It returns To.
func (r FailoverRequest) In() (geo.Region, error) {
	if r.From == r.To {
		return "", fmt.Errorf("%w: %s cannot fail over to itself; name another region", ErrBadRequest, r.From)
	}
	return r.To, cmp.Or(checkRegion(r.From), checkRegion(r.To))
}

// In implements Operation.
func (r FailbackRequest) In() (geo.Region, error) { return r.Region, checkRegion(r.Region) }
