//go:build slow && wan

package wan

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/netlab"
)

func TestSlowLinkRoutesAroundACutOfALongPath(t *testing.T) {
	t.Parallel()
	path := netlab.Path{RoundTrip: 200 * time.Millisecond, Rate: typical.Rate}
	d := deploy(t, path, "", 1, 1, 1)
	seconds := medianOfThree(func() float64 {
		d.SetAll(path)
		d.awaitHealthy(time.Minute)
		live := d.produce("LIVE", 50*time.Millisecond, random(200))
		d.Set(east, west, withLoss(path, 1))
		time.Sleep(time.Second)
		peak, _ := live.finish()
		return peak.Seconds()
	})
	t.Logf("the lag peaked at %.1f s", seconds)
	if seconds > 6 {
		t.Error("the detour took more than 6 s")
	}
	d.awaitOutput(west, "geomq link explain east:west", "west-1 cannot reach east, although another region can")
	d.awaitMetric(`geomq_path_info{condition="cut"`)
	d.awaitOutput(west, d.doctor(west), "east is running, since south/south-1 receives its heartbeats")
}

func TestSlowLinkLeavesALossyPathAndReturns(t *testing.T) {
	t.Parallel()
	d := deploy(t, typical, withoutBBR, 1, 1, 1)
	before := d.link("LIVE").Switches
	d.Set(east, west, withLoss(typical, 0.05))
	live := d.produce("LIVE", 5*time.Millisecond, random(1000))
	time.Sleep(time.Minute) // twice the time after which a slow origin is retried
	peak, _ := live.finish()
	t.Logf("the lag peaked at %s\n%s", peak, d.mustRun(west, "geomq link show LIVE@east --region west"))
	if peak > 10*time.Second {
		t.Error("the lag exceeded 10 s")
	}
	if link := d.link("LIVE"); link.From != "south" || link.Switches != before+1 {
		t.Errorf("the link pulls from %s after %d switches", link.From, link.Switches-before)
	}
	d.SetAll(typical)
	d.fill("BULK", 4*typical.Rate) // shows the repair sooner than heartbeats would
	d.awaitHealthy(3 * time.Minute)
}

// A deployment starts, confirms, reports and fails over with 400 ms between all regions.
func TestSlowDeploymentWorksAcross400Milliseconds(t *testing.T) {
	t.Parallel()
	d := deploy(t, netlab.Path{RoundTrip: 400 * time.Millisecond, Rate: typical.Rate}, "", 1, 1, 1)
	origin := d.nodes[east][0]
	configs, err := filepath.Glob(d.path("files", "gateway.*", "gateway.yaml"))
	must.NoError(d.t, err)
	d.startServer(origin, "gateway", "-c", configs[0])
	client := d.connectToPort(east, gatewayPort)

	pay := d.produce("PAY", 50*time.Millisecond, random(200))
	before := d.link("PAY").Reconnects
	d.mustRun(west, "geomq group create WORK --topic 'LIVE.>' --yes")
	d.awaitOutput(west, d.doctor(west), "east/east-1 and this node reach each other on all ports")
	d.mustRun(west, "geomq verify")
	pay.finishWithoutFailures()
	if link := d.link("PAY"); link.Reconnects != before {
		t.Errorf("the link has reconnected: %v", link.Refused)
	}
	if events := d.mustRun(west, "geomq events --kind region.state"); strings.Contains(events, "is down") {
		t.Errorf("a healthy region has failed over:\n%s", events)
	}

	origin.process.Kill()
	d.awaitOutput(west, "geomq events --kind region.state", "east is down")
	d.await(15*time.Second, func() error {
		_, err := client.Publish(t.Context(), "LIVE.x", nil)
		return err
	})
	d.start(origin)
	d.awaitHealthy(90 * time.Second)
}

// Another application's transfer keeps a queue of 1.5 s full.
func TestSlowLinkReconnectsThroughAFullQueue(t *testing.T) {
	t.Parallel()
	d := deploy(t, netlab.Path{RoundTrip: typical.RoundTrip, Rate: 4 * netlab.Mbit, Queue: 1500 * time.Millisecond}, "", 1, 1)
	d.mustRun(west, "geomq link pause east:west --log LIVE --anyway --yes")
	d.transfer()
	d.await(time.Minute, func() error {
		if path := d.link("BULK").Path; path.RTTSeconds < 1 {
			return fmt.Errorf("the queue is not full: %s", path)
		}
		return nil
	})
	d.mustRun(west, "geomq link resume east:west --log LIVE --yes")
	peak, _ := d.produce("LIVE", time.Hour, random(200)).finish()
	t.Logf("the link resumed after %s", peak)
	if failed := d.link("LIVE").Refused; peak > 12*time.Second {
		t.Errorf("five round trips took more than 12 s; the failed attempts are %v", failed)
	}
}
