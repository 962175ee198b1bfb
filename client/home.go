package client

import (
	"context"
	"math/rand/v2"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
)

const (
	// homePause parts two looks at the addresses in front of the one in use.
	homePause = 500 * time.Millisecond
	// An address has to be well for fewestLooks in a row, or up to twice as many, so that producers don't come all at once. The
	// long wait is the regions' own (failover.home_after): producers come when the work of groups does, which keeps its order.
	fewestLooks = 3
	// mostLooks is the longest wait of a Producer that had to leave again and again, as from a region that lacks its log.
	mostLooks = 600
)

// comeHome has new messages go to an address in front of the one in use when that is well again, until the Producer is
// closed. No connection ends for it: what is under way is acknowledged where it was sent, and stored once.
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

// isWell asks an address about its region, and the one in use, too: a region that comes back doesn't know at first what
// the others have decided about it.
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
