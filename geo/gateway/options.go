package gateway

import (
	"cmp"
	"time"

	"geomq/geo"
)

// Options are the options of a Machine. Zero fields select the defaults.
type Options struct {
	// Region is the gateway's local region, whose backends are preferred. It is optional.
	Region geo.Region
	// Prefer orders the other regions that have the same Entry.MissingLogs. Unlisted regions follow by Entry.Rank, and
	// then by round-trip time.
	Prefer []geo.Region
	// Stay disables failback to a more preferred region.
	Stay bool
	// HomeAfter is how long a more preferred region must be healthy before clients fail back. The default is 30 s.
	HomeAfter time.Duration
	// DeadAfter is how long a backend may be unresponsive before it is considered dead. The default is 2 s.
	DeadAfter time.Duration
	// Rate limits graceful closes per second and backend. The default is 100.
	Rate float64
	// Beat is the interval between Ticks. A gap of more than twice Beat between events counts as a pause of the gateway
	// itself. The default is 250 ms.
	Beat time.Duration
}

func (t Options) withDefaults() Options {
	t.HomeAfter = cmp.Or(t.HomeAfter, 30*time.Second)
	t.DeadAfter = cmp.Or(t.DeadAfter, 2*time.Second)
	t.Rate = cmp.Or(t.Rate, 100)
	t.Beat = cmp.Or(t.Beat, 250*time.Millisecond)
	return t
}

// home returns the most preferred region, or "".
func (t Options) home() geo.Region {
	if t.Region == "" && len(t.Prefer) > 0 {
		return t.Prefer[0]
	}
	return t.Region
}
