package admin

import (
	"fmt"
	"slices"

	"geomq/geo"
)

// Verb implements Order.
func (DrainRegionOrder) Verb() string { return "region drain" }

// Verb implements Order.
func (RebuildRegionOrder) Verb() string { return "region rebuild" }

// Verb implements Order.
func (AddRegionOrder) Verb() string { return "region add" }

// Verb implements Order.
func (RemoveRegionOrder) Verb() string { return "region remove" }

// Verb implements Order.
func (FailoverOrder) Verb() string { return "failover" }

// Verb implements Order.
func (FailbackOrder) Verb() string { return "failback" }

// Dry implements Order.
func (o DrainRegionOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o RebuildRegionOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o AddRegionOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o RemoveRegionOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o FailoverOrder) Dry() bool { return o.DryRun }

// Dry implements Order.
func (o FailbackOrder) Dry() bool { return o.DryRun }

// In implements Order.
func (o DrainRegionOrder) In() (geo.Region, error) {
	if slices.Contains(o.Without, o.Region) {
		return "", fmt.Errorf("%w: %s can't be drained without itself", ErrBadRequest, o.Region)
	}
	return o.Region, checkRegion(o.Region)
}

// In implements Order.
func (o RebuildRegionOrder) In() (geo.Region, error) {
	return DrainRegionOrder{Region: o.Region, Without: o.Without}.In()
}

// In implements Order. Any region except Region, which cannot vote yet, can run the operation.
func (o AddRegionOrder) In() (geo.Region, error) { return "", checkRegion(o.Region) }

// In implements Order. It returns By.
func (o RemoveRegionOrder) In() (geo.Region, error) {
	if slices.Contains(o.Without, o.Region) {
		return "", fmt.Errorf("%w: %s is the region being removed; name other regions that need not catch up", ErrBadRequest, o.Region)
	}
	return o.By, firstError(checkRegion(o.Region), checkRegion(o.By))
}

// In implements Order. It returns To.
func (o FailoverOrder) In() (geo.Region, error) {
	if o.From == o.To {
		return "", fmt.Errorf("%w: %s cannot fail over to itself; name another region", ErrBadRequest, o.From)
	}
	return o.To, firstError(checkRegion(o.From), checkRegion(o.To))
}

// In implements Order.
func (o FailbackOrder) In() (geo.Region, error) { return o.Region, checkRegion(o.Region) }
