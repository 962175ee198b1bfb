package gateway

import (
	"fmt"

	"geomq/geo/states"
)

// standingOf maps a region's state to the status of its backends. A region that was declared down keeps the clients
// that can still reach it: it writes its own logs, which replicate when the partition heals.
func standingOf(s states.Decision) (standing Availability, why string) {
	switch s.State {
	case states.Draining, states.Drained:
		standing = Draining
	case states.Joining, states.Down, states.Returning:
		standing = Returning
	default:
		return Serving, ""
	}
	why = fmt.Sprintf("region %s is %s", s.Region, s.State)
	if s.Reason != "" {
		why += ": " + s.Reason
	}
	return standing, why
}
