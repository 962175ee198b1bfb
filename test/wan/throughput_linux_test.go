//go:build slow && wan

package wan

import (
	"fmt"
	"os"
	"testing"
	"time"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/netlab"
)

// Each run resumes a paused link, and is measured from its 5th to its 15th second.
func TestSlowCatchUpFillsThePath(t *testing.T) {
	for _, c := range []struct{ mbit, milliseconds, lossPercent, utilization float64 }{
		{20, 80, 0, 0.85}, {20, 80, 0.1, 0.85}, {20, 80, 1, 0.85},
		{20, 200, 0, 0.85}, {20, 200, 0.1, 0.85}, {20, 200, 1, 0.85},
		{100, 80, 1, 0.8},
	} {
		t.Run(fmt.Sprintf("%gMbit,%gms,%g%%", c.mbit, c.milliseconds, c.lossPercent), func(t *testing.T) {
			t.Parallel()
			path := netlab.Path{RoundTrip: time.Duration(c.milliseconds) * time.Millisecond, Rate: c.mbit * netlab.Mbit, Loss: c.lossPercent / 100}
			d := deploy(t, path, "", 1, 1)
			before := d.link("BULK").Reconnects
			utilization := medianOfThree(func() float64 {
				d.mustRun(west, "geomq link pause east:west --log BULK --anyway --yes")
				d.fill("BULK", 16*path.Rate)
				d.mustRun(west, "geomq link resume east:west --log BULK --yes")
				time.Sleep(5 * time.Second)
				return d.throughput("BULK", 10*time.Second) / path.Rate
			})
			link := d.link("BULK")
			t.Logf("utilization %.0f %%; %s", 100*utilization, link.Path)
			if utilization < c.utilization {
				t.Errorf("the link uses less than %.0f %% of the path", 100*c.utilization)
			}
			if reconnects := link.Reconnects - before; reconnects > 3 {
				t.Errorf("the link reconnected %d times for three resumes: %v", reconnects, link.Refused)
			}
		})
	}
}

// The first credit takes about 30 s, which exceeds the broker's deadline for a write.
func TestSlowLinkKeepsItsConnectionOnANarrowPath(t *testing.T) {
	t.Parallel()
	d := deploy(t, netlab.Path{RoundTrip: typical.RoundTrip, Rate: 5 * netlab.Mbit}, withoutBBR, 1, 1)
	before := d.link("BULK").Reconnects
	d.fill("BULK", 1200*bodySize)
	d.await(time.Minute, func() error {
		if applied := d.link("BULK").Applied; applied < 1200 {
			return fmt.Errorf("west ends at offset %d", applied)
		}
		return nil
	})
	if link := d.link("BULK"); link.Reconnects != before {
		t.Errorf("the link has reconnected: %v", link.Refused)
	}
}

func TestSlowLargeMessagesDoNotFailConfirmedPublishes(t *testing.T) {
	t.Parallel()
	d := deploy(t, netlab.Path{RoundTrip: 80 * time.Millisecond, Rate: 100 * netlab.Mbit, Loss: 0.01}, "", 1, 1)
	small := d.produce("PAY", 50*time.Millisecond, random(200))
	large := d.produce("PAY", 10*time.Second, random(1e6))
	time.Sleep(45 * time.Second)
	small.finishWithoutFailures()
	large.finishWithoutFailures()
}

// BBR takes more than half of a path from a transfer with cubic. A rate limit returns it.
func TestSlowRateLimitProtectsOtherTransfers(t *testing.T) {
	t.Parallel()
	d := deploy(t, typical, "", 1, 1)
	arrived := d.transfer()
	share := func() float64 {
		const period = 10 * time.Second
		before := arrived.Load()
		time.Sleep(period)
		return float64(arrived.Load()-before) / period.Seconds() / typical.Rate
	}
	d.fill("BULK", 50*typical.Rate)
	unlimited := medianOfThree(share)
	d.mustRun(west, "geomq link set east:west --max-rate 625kB/s --anyway --yes")
	limited := medianOfThree(share)
	t.Logf("cubic keeps %.0f %% of the path, and %.0f %% if the link is limited to a quarter", 100*unlimited, 100*limited)
	if limited < 0.5 {
		t.Error("the limit does not protect the other transfer")
	}
}

// checkRate fails the test unless the traffic between two regions is near a limit of 500 kB/s.
func (d *deployment) checkRate(from, to int) {
	d.t.Helper()
	const period = 8 * time.Second
	before := d.Carried(from, to)
	time.Sleep(period)
	rate := float64(d.Carried(from, to)-before) / period.Seconds()
	if rate < 250e3 || rate > 600e3 {
		d.t.Errorf("the path from %s carries %.0f kB/s", regionNames[from], rate/1000)
	}
}

func TestSlowRateLimitCoversARebuild(t *testing.T) {
	t.Parallel()
	d := deploy(t, netlab.Path{RoundTrip: typical.RoundTrip}, "", 1, 1)
	d.mustRun(east, "geomq link set west:east --max-rate 500kB/s --anyway --yes")
	d.fill("BULK", 2000*bodySize)
	d.awaitOutput(west, "geomq verify BULK@east", "equal up to offset 2,000")
	origin := d.nodes[east][0]
	origin.process.Kill()
	must.NoError(d.t, os.RemoveAll(d.path(origin.name)))
	before := d.Carried(west, east)
	began := time.Now()
	d.start(origin)

	const remedy = "geomq link unset west:east"
	d.awaitOutput(east, "geomq status", "a rate limit delays it: to lift that, run "+remedy)
	d.checkRate(west, east)
	if rate := float64(d.Carried(west, east)-before) / time.Since(began).Seconds(); rate > 600e3 {
		t.Errorf("the rebuild began without the limit: it has averaged %.0f kB/s", rate/1000)
	}
	d.mustRun(east, remedy+" --yes")
	js := d.connect(east)
	d.await(20*time.Second, func() error {
		_, err := js.Publish(t.Context(), "BULK.x", nil)
		return err
	})
}

func TestSlowRateLimitCoversADetour(t *testing.T) {
	t.Parallel()
	d := deploy(t, typical, "", 1, 1, 1)
	d.mustRun(west, "geomq link set south:west --max-rate 500kB/s --anyway --yes")
	d.Set(east, west, withLoss(typical, 1))
	d.fill("BULK", 20*typical.Rate)
	d.awaitOutput(west, "geomq link explain east:west", "geomq link unset south:west")
	d.checkRate(south, west)
}
