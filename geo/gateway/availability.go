package gateway

import (
	"fmt"

	"geomq/geo/states"
)

// availabilityOf maps a region's state to the status of its backends. A region that was declared down keeps the clients
// that can still reach it: it writes its own logs, which replicate when the partition heals.
func availabilityOf(s states.Decision) (availability Availability, why string) {
	switch s.State {
	case states.Draining, states.Drained:
		availability = Draining
	case states.Joining, states.Down, states.Returning:
		availability = Returning
	default:
		return Serving, ""
	}
	why = fmt.Sprintf("region %s is %s", s.Region, s.State)
	if s.Reason != "" {
		why += ": " + s.Reason
	}
	return availability, why
}
