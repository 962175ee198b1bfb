package states

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
)

// Config describes the deployment. It is the same in all regions, except for Self.
type Config struct {
	// Self is the machine's own region, or witness.
	Self geo.Region
	// Regions determines the failover order, together with Own.Placement; see Placement.FailoverOrder.
	Regions []geo.Region
	// Witnesses vote, but never take over a region.
	Witnesses []geo.Region
	Terms     Options
}

// Options are the failover options. Zero durations select the defaults.
type Options struct {
	// SuspectAfter is how long a region may be unreachable before it is shown as suspect, and DownAfter before a voter
	// considers it failed. The defaults are 2 s and 3 s.
	SuspectAfter, DownAfter time.Duration
	// HomeAfter is how long a failed region must be healthy before it fails back. The default is 30 s. It doubles each
	// time the region fails again soon afterwards.
	HomeAfter time.Duration
	// Turn is how much longer each region in the failover order waits than its predecessor. The default is 2 s.
	Turn time.Duration
	// Grace is the period after startup in which regions that have not been seen yet do not count as unreachable,
	// because regions do not start simultaneously. The default is 15 s.
	Grace time.Duration
	// Manual disables automatic failover, and Stay automatic failback.
	Manual, Stay bool
	// Alone lets one of two voters take over when the other is unreachable, although it cannot tell a failure from a
	// partition.
	Alone bool
}

func (t Options) withDefaults() Options {
	t.SuspectAfter = cmp.Or(t.SuspectAfter, 2*time.Second)
	t.DownAfter = cmp.Or(t.DownAfter, 3*time.Second)
	t.HomeAfter = cmp.Or(t.HomeAfter, 30*time.Second)
	t.Turn = cmp.Or(t.Turn, 2*time.Second)
	t.Grace = cmp.Or(t.Grace, 15*time.Second)
	return t
}

// voters returns the regions and witnesses.
func (c Config) voters() []geo.Region { return append(slices.Clone(c.Regions), c.Witnesses...) }
