package client

import (
	"context"
	"math/rand/v2"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// failbackInterval is the time between health checks of the addresses that precede the active one.
	failbackInterval = 500 * time.Millisecond
	// An address must pass minHealthChecks consecutive checks, or up to twice as many so that producers do not all fail
	// back at once. The long delay is the regions' own (failover.home_after). Producers fail back together with
	// consumer groups, which preserves order.
	minHealthChecks = 3
	// maxHealthChecks caps the backoff of a Producer that repeatedly has to leave an address again, for example because
	// the region lacks its log.
	maxHealthChecks = 600
)

// runFailback switches new messages to an earlier address once it is healthy, until the Producer is closed. It closes
// no connection, so messages in flight are acknowledged where they were sent and are stored once.
func (p *Producer) runFailback() {
	minimum := minHealthChecks + rand.IntN(minHealthChecks+1)
	want, passed := minimum, make([]int, len(p.endpoints))
	for sys.Sleep(p.endpoints[0].closing, failbackInterval) {
		active := int(p.active.Load())
		if active == 0 {
			want = max(want-1, minimum)
		}
		for at := range passed {
			if at >= active || !p.isHealthy(at, active) {
				passed[at] = 0
				continue
			}
			passed[at]++
			if passed[at] >= want && p.active.CompareAndSwap(int64(active), int64(at)) {
				want, active = min(2*want, maxHealthChecks), at
			}
		}
	}
}

// isHealthy queries both the candidate address and the active one, because a region that has restarted does not know at
// first that it was declared down.
func (p *Producer) isHealthy(at, active int) bool {
	ctx, cancel := context.WithTimeout(p.endpoints[at].closing, 2*fallbackDelay)
	defer cancel()
	l, err := p.endpoints[at].open(ctx, fallbackDelay)
	return err == nil && p.endpoints[at].reportsRegionHealthy(ctx, l.broker.Region) && p.endpoints[active].reportsRegionHealthy(ctx, l.broker.Region)
}

func (d *endpoint) reportsRegionHealthy(ctx context.Context, region geo.Region) bool {
	l, err := d.open(ctx, fallbackDelay)
	return err == nil && reportsHealthy(ctx, l.nc, region)
}
