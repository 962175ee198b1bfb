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
func (AddRegionRequest) Verb() string { return "region add" }

// Verb implements Operation.
func (RemoveRegionRequest) Verb() string { return "region remove" }

// Verb implements Operation.
func (FailoverRequest) Verb() string { return "failover" }

// Verb implements Operation.
func (FailbackRequest) Verb() string { return "failback" }

// Dry implements Operation.
func (o DrainRegionRequest) Dry() bool { return o.DryRun }

// Dry implements Operation.
func (o RebuildRegionRequest) Dry() bool { return o.DryRun }

// Dry implements Operation.
func (o AddRegionRequest) Dry() bool { return o.DryRun }

// Dry implements Operation.
func (o RemoveRegionRequest) Dry() bool { return o.DryRun }

// Dry implements Operation.
func (o FailoverRequest) Dry() bool { return o.DryRun }

// Dry implements Operation.
func (r FailbackRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (o DrainRegionRequest) In() (geo.Region, error) {
	if slices.Contains(o.Without, o.Region) {
		return "", fmt.Errorf("%w: --without cannot name %s, the region being drained", ErrBadRequest, o.Region)
	}
	return o.Region, checkRegion(o.Region)
}

// In implements Operation.
func (o RebuildRegionRequest) In() (geo.Region, error) {
	return DrainRegionRequest{Region: o.Region, Without: o.Without}.In()
}

// In implements Operation. Any region except Region, which cannot vote yet, can run the operation.
func (o AddRegionRequest) In() (geo.Region, error) { return "", checkRegion(o.Region) }

// In implements Operation. It returns By.
func (o RemoveRegionRequest) In() (geo.Region, error) {
	if slices.Contains(o.Without, o.Region) {
		return "", fmt.Errorf("%w: %s is the region being removed; name other regions that need not catch up", ErrBadRequest, o.Region)
	}
	return o.By, cmp.Or(checkRegion(o.Region), checkRegion(o.By))
}

// In implements Operation. It returns To.
func (o FailoverRequest) In() (geo.Region, error) {
	if o.From == o.To {
		return "", fmt.Errorf("%w: %s cannot fail over to itself; name another region", ErrBadRequest, o.From)
	}
	return o.To, cmp.Or(checkRegion(o.From), checkRegion(o.To))
}

// In implements Operation.
func (r FailbackRequest) In() (geo.Region, error) { return r.Region, checkRegion(r.Region) }
