//go:build slow && linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/testkit"
)

// The disk of a master or slave fills up. Producers continue on the other node, and the pair recovers once space is
// freed.
func TestSlowPairDiskFull(t *testing.T) {
	testPairDiskFault(t, func(p *pair, _ string, disk *volume) (repair func()) {
		ballast := filepath.Join(disk.dir, "ballast")
		disk.fill(p.t.(*testing.T), ballast)
		return func() {
			if err := os.Remove(ballast); err != nil {
				p.t.Fatal(err)
			}
		}
	})
}

// The disk becomes read-only until it is remounted and the node restarts.
func TestSlowPairDiskReadOnly(t *testing.T) {
	testPairDiskFault(t, func(p *pair, node string, disk *volume) (repair func()) {
		t := p.t.(*testing.T)
		disk.abort(t)
		return func() {
			p.nodes[node].process.Kill()
			disk.remount(t)
			p.launch(node)
		}
	})
}

// A node restarts with an empty disk and recovers everything from the other node.
func TestSlowPairNodeLosesDataDirectory(t *testing.T) {
	testPairDiskFault(t, func(p *pair, node string, disk *volume) (repair func()) {
		p.nodes[node].process.Kill()
		p.RecordDiskLoss(p.Origin, time.Now().Add(-ackSyncDelay))
		p.lossAllowed = true
		return func() {
			if err := disk.empty(); err != nil {
				p.t.Fatal(err)
			}
			p.launch(node)
		}
	})
}

// A byte of a log is corrupted while its node is down. The node repairs its copy instead of serving it.
func TestSlowPairNodeWithCorruptBlock(t *testing.T) {
	testPairDiskFault(t, func(p *pair, node string, _ *volume) (repair func()) {
		storetest.Find(p.t, p.nodes[node].data, eastLog, 1)
		p.nodes[node].process.Kill()
		return func() {
			storetest.Corrupt(p.t, p.nodes[node].data, eastLog, 1)
			p.launch(node)
		}
	})
}

// testPairDiskFault injects a disk fault under load, into a master and then into another pair's slave. The status must
// report it, producers must continue, and both copies must converge.
func testPairDiskFault(t *testing.T, how func(p *pair, node string, disk *volume) (repair func())) {
	for _, part := range []string{"master", "slave"} {
		t.Run(part, func(t *testing.T) {
			p := preparePair(t, true, func(c *configs.Config) { c.Logs[0].Retention.MaxBytes = 30 << 20 }) // makes blocks of 4 MB
			disks := map[string]*volume{}
			for _, name := range pairNodes[:2] {
				disks[name] = newVolume(t, p.nodes[name].data)
			}
			for _, name := range pairNodes {
				p.launch(name)
			}
			t.Cleanup(func() {
				if t.Failed() {
					t.Log(p.recentOutput())
				}
			})
			faulty, other := p.master()
			if part == "slave" {
				faulty, other = other, faulty
			}
			p.connectVia(other)
			for p.pad = strings.Repeat("+", 4000); p.AckCount() < 2000; {
				p.publishFor(time.Second)
			}
			p.pad = ""
			for _, name := range pairNodes {
				go p.Observe(t.Context(), p.nodes[name].Region, "ORDERS@us-east")
			}
			repair := how(p, faulty, disks[faulty])
			p.publishFor(3 * time.Second) // allow time for detection
			if took := p.publishFor(12 * time.Second); took == 0 || took > 2*maxFailoverTime {
				t.Errorf("the first new acknowledgement took %s\n%s", took, p.recentOutput())
			}
			p.checkStatusNames(other, faulty)
			repair()
			p.publishFor(maxFailoverTime)
			p.checkConverged()
			p.awaitHealthy(other)
			p.nodes[other].process.Kill()
			p.connectVia(faulty)
			p.publishFor(2 * maxFailoverTime)
			p.launch(other)
			p.checkConverged()
			if n := strings.Count(p.nodes[faulty].process.Output(), "restarting the broker"); n > 20 {
				t.Errorf("the broker was started again %d times", n)
			}
		})
	}
}

// checkStatusNames checks that the status reports a problem with node.
func (p *pair) checkStatusNames(at, node string) {
	p.t.Helper()
	out, code := testkit.Run(p.t, "status", "--admin", p.nodes[at].Admin)
	p.t.Logf("status, exit code %d:\n%s", code, out)
	reported := slices.ContainsFunc(strings.Split(out, "\n"), func(line string) bool { return strings.HasPrefix(line, "! ") && strings.Contains(line, node) })
	if code == 0 || !reported {
		p.t.Errorf("status exits with %d and does not report the problem of %s:\n%s", code, node, p.recentOutput())
	}
}

// awaitHealthy waits until there is no critical problem. It accepts the possible loss that a master's failure causes.
func (p *pair) awaitHealthy(at string) {
	p.t.Helper()
	testkit.Await(p.t, time.Minute, func(ctx context.Context) error {
		status, err := p.admin(at).Status(ctx, api.ScopeAll)
		if err != nil {
			return err
		}
		if assessment := assess.Assess(status); assessment.Critical() {
			acceptReportedLoss(p.t, fmt.Sprint(assessment.Troubles), p.nodes[at].Admin)
			return fmt.Errorf("%+v", assessment.Troubles)
		}
		return nil
	})
}

// empty removes all files from the volume.
func (v *volume) empty() error {
	all, err := filepath.Glob(filepath.Join(v.dir, "*"))
	for _, path := range all {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
