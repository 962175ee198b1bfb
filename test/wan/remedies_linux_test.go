//go:build slow && wan

package wan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/netlab"
)

// Each test creates a cause of lag, follows the advice of geomq link explain, and sees the lag fall.

// awaitDiagnosis waits until three consecutive explanations name a bottleneck, and have advice in their text or command.
func (d *deployment) awaitDiagnosis(by api.Bottleneck, advice string) (command string) {
	d.t.Helper()
	var e api.Explanation
	d.await(45*time.Second, func() error {
		for range 3 {
			time.Sleep(time.Second)
			output, _ := d.run(west, "geomq link explain east:west --json")
			e = api.Explanation{}
			if json.Unmarshal([]byte(output), &e) != nil || e.By != by || !strings.Contains(e.Text+e.Command, advice) {
				return fmt.Errorf("the explanation is not %s with %q:\n%s", by, advice, output)
			}
		}
		return nil
	})
	d.t.Logf("%s\n  %s\n%s", e.Text, strings.Join(e.Evidence, "\n  "), e.Command)
	return e.Command
}

func (d *deployment) onAllHosts(script string) {
	for _, n := range slices.Concat(d.nodes...) {
		n.Shell(d.t, script)
	}
}

// produceMegabytePerSecond needs 40 % of the typical path.
func (d *deployment) produceMegabytePerSecond() *traffic {
	return d.produce("LIVE", 10*time.Millisecond, random(10e3))
}

func TestSlowRemedyForLoss(t *testing.T) {
	t.Parallel()
	d := deploy(t, withLoss(typical, 0.01), withoutBBR, 1, 1)
	live := d.produceMegabytePerSecond()
	d.awaitDiagnosis("loss", "remove link.host_congestion in east")
	d.awaitMetric(`geomq_path_info{condition="loss",congestion="cubic",from="east",to="west"} 1`)
	d.enableBBR(east)
	live.awaitLagBelow(time.Second)
}

// A test cannot unload the module, but a locked route makes the kernel refuse BBR too.
func TestSlowLinksWorkWithoutBBR(t *testing.T) {
	t.Parallel()
	d := generate(t, "", 1, 1)
	d.onAllHosts(fmt.Sprintf("ip route replace %s dev %s congctl lock cubic", netlab.Subnet, netlab.Device))
	d.SetAll(withLoss(typical, 0.01))
	d.startAll()
	live := d.produceMegabytePerSecond()
	d.awaitDiagnosis("loss", "modprobe tcp_bbr")
	d.SetAll(typical)
	live.finishWithoutFailures()
}

func TestSlowRemedyForALongQueue(t *testing.T) {
	t.Parallel()
	path := netlab.Path{RoundTrip: typical.RoundTrip, Rate: 8 * netlab.Mbit, Queue: 1500 * time.Millisecond}
	d := deploy(t, path, withoutBBR, 1, 1)
	live := d.produce("LIVE", 50*time.Millisecond, random(200))
	d.fill("BULK", 150*path.Rate)
	d.awaitDiagnosis("queue", "remove link.host_congestion in east")
	d.enableBBR(east)
	live.awaitLagBelow(200 * time.Millisecond)
}

func TestSlowRemedyForSmallBuffers(t *testing.T) {
	t.Parallel()
	for _, buffer := range []string{"tcp_rmem", "tcp_wmem"} {
		t.Run(buffer, func(t *testing.T) {
			t.Parallel()
			d := generate(t, "", 1, 1)
			d.onAllHosts(fmt.Sprintf("sysctl -w net.ipv4.%s='4096 65536 65536'", buffer))
			d.SetAll(netlab.Path{RoundTrip: 200 * time.Millisecond, Rate: typical.Rate})
			d.startAll()
			live := d.produceMegabytePerSecond()
			d.onAllHosts(d.awaitDiagnosis("buffers", "sysctl"))
			live.awaitLagBelow(time.Second)
		})
	}
}

func TestSlowRemedyForAnMTUBlackHole(t *testing.T) {
	t.Parallel()
	d := deploy(t, typical, "", 1, 1)
	tunnel := typical
	tunnel.MTU = 1420
	d.SetAll(tunnel)
	d.produce("LIVE", time.Hour, random(5000)).finishWithoutFailures() // with smaller packets

	const advice = "lower the MTU of the hosts at both ends to 1420"
	for _, command := range []string{"geomq status", "geomq link explain east:west", d.doctor(west)} {
		d.awaitOutput(west, command, advice)
	}
	d.awaitMetric(`geomq_path_black_hole_mtu_bytes{from="east",to="west"} 1420`)
	d.onAllHosts("ip link set " + netlab.Device + " mtu 1420")
	d.await(time.Minute, func() error {
		if output, err := d.run(west, "geomq status"); err != nil || strings.Contains(output, "MTU") {
			return fmt.Errorf("the status is:\n%s", output)
		}
		return nil
	})
}

func TestSlowRemediesForAFullPath(t *testing.T) {
	t.Parallel()
	narrow := netlab.Path{RoundTrip: typical.RoundTrip, Rate: 4 * netlab.Mbit}
	d := deploy(t, narrow, "link: {compression: none}\n", 1, 1)
	events := testkit.Events(t, 20_000)
	next := 0
	live := d.produce("LIVE", 10*time.Millisecond, func() (batch []byte) {
		for ; len(batch) < 10e3; next++ {
			batch = append(batch, events[next%len(events)].Body...)
		}
		return batch
	})
	d.mustRun(west, d.awaitDiagnosis("path", "--compression zstd")+" --yes")
	live.awaitLagBelow(time.Second)
	live.stop()

	live = d.produceMegabytePerSecond()
	d.awaitDiagnosis("path", "add bandwidth")
	d.SetAll(typical)
	live.awaitLagBelow(time.Second)
}

// LIVE needs more than its share of a path that two backlogs also use.
func TestSlowRemedyForASharedPath(t *testing.T) {
	t.Parallel()
	d := deploy(t, typical, "", 1, 1)
	// PAY is in use before the backlogs arise. A connection that first sends while their start overflows the queue keeps BBR's
	// initial estimate of the bandwidth for seconds, and that is just below PAY's rate.
	pay := d.produce("PAY", 20*time.Millisecond, random(2000))
	pay.awaitPublishes(100)
	d.fill("BULK", 100*typical.Rate)
	d.fill("AUDIT", 3*typical.Rate)
	live := d.produce("LIVE", 10*time.Millisecond, random(15e3))
	command := d.awaitDiagnosis("path", "LIVE,PAY --for")
	if strings.Contains(command, "BULK") {
		t.Errorf("%s prefers the largest backlog", command)
	}
	d.mustRun(west, command+" --anyway --yes")
	live.awaitLagBelow(time.Second)

	// Even priority for the backlog does not starve the confirmed log.
	d.mustRun(west, "geomq link set east:west --first BULK --anyway --yes")
	time.Sleep(10 * time.Second)
	pay.finishWithoutFailures()
}

func TestSlowRemediesForSettings(t *testing.T) {
	t.Parallel()
	d := deploy(t, netlab.Path{RoundTrip: 400 * time.Millisecond, Rate: 100 * netlab.Mbit}, "", 1, 1)
	live := d.produce("LIVE", 10*time.Millisecond, func() []byte { return make([]byte, 40e3) })
	for by, cause := range map[api.Bottleneck]string{"credit": "set --credit 1MiB", "pause": "pause"} {
		d.mustRun(west, "geomq link "+cause+" east:west --log LIVE --anyway --yes")
		d.mustRun(west, d.awaitDiagnosis(by, "geomq link")+" --yes")
		live.awaitLagBelow(time.Second)
	}
	live.stop()

	live = d.produceMegabytePerSecond()
	d.mustRun(west, "geomq link set east:west --max-rate 200kB/s --anyway --yes")
	d.mustRun(west, d.awaitDiagnosis("cap", "geomq link unset")+" --yes")
	live.awaitLagBelow(time.Second)
}
