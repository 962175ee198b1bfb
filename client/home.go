package client

import (
	"context"
	"math/rand/v2"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
)

const (
	// failbackInterval is the time between health checks of the addresses that precede the active one.
	homePause = 500 * time.Millisecond
	// An address must pass minHealthChecks consecutive checks, or up to twice as many so that producers do not all fail
	// back at once. The long delay is the regions' own (failover.home_after). Producers fail back together with
	// consumer groups, which preserves order.
	fewestLooks = 3
	// maxHealthChecks caps the backoff of a Producer that repeatedly has to leave an address again, for example because
	// the region lacks its log.
	mostLooks = 600
)

// runFailback switches new messages to an earlier address once it is healthy, until the Producer is closed. It closes
// no connection, so messages in flight are acknowledged where they were sent and are stored once.
func (p *Producer) comeHome() {
	least := fewestLooks + rand.IntN(fewestLooks+1)
	want, well := least, make([]int, len(p.doors))
	for sleep.For(p.doors[0].closing, homePause) {
		now := int(p.first.Load())
		if now == 0 {
			want = max(want-1, least)
		}
		for at := range well {
			if at >= now || !p.isWell(at, now) {
				well[at] = 0
				continue
			}
			if well[at]++; well[at] >= want && p.first.CompareAndSwap(int64(now), int64(at)) {
				want, now = min(2*want, mostLooks), at
			}
		}
	}
}

// isHealthy queries both the candidate address and the active one, because a region that has restarted does not know at
// first that it was declared down.
func (p *Producer) isWell(at, now int) bool {
	ctx, cancel := context.WithTimeout(p.doors[at].closing, 2*addressPatience)
	defer cancel()
	l, err := p.doors[at].open(ctx, addressPatience)
	return err == nil && p.doors[at].saysWell(ctx, l.broker.Region) && p.doors[now].saysWell(ctx, l.broker.Region)
}

func (d *door) saysWell(ctx context.Context, region geo.Region) bool {
	l, err := d.open(ctx, addressPatience)
	return err == nil && reportsHealthy(ctx, l.nc, region)
}
