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

	"geomq/admin"
	"geomq/configs"
	"geomq/geotest"
)

// The disk of a master or slave fills up. Producers continue on the other node, and the pair recovers once space is
// freed.
func TestSlowADiskOfAPairIsFull(t *testing.T) {
	harmPair(t, func(p *pair, _ string, disk *volume) (mend func()) {
		ballast := filepath.Join(disk.folder, "ballast")
		disk.fill(p.t.(*testing.T), ballast)
		return func() {
			if err := os.Remove(ballast); err != nil {
				p.t.Fatal(err)
			}
		}
	})
}

// The disk becomes read-only until it is remounted and the node restarts.
func TestSlowADiskOfAPairIsReadOnly(t *testing.T) {
	harmPair(t, func(p *pair, node string, disk *volume) (mend func()) {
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
func TestSlowANodeOfAPairLosesItsDataFolder(t *testing.T) {
	harmPair(t, func(p *pair, node string, disk *volume) (mend func()) {
		p.nodes[node].process.Kill()
		p.Harmed(p.Origin, time.Now().Add(-known))
		p.forgets = true
		return func() {
			if err := disk.empty(); err != nil {
				p.t.Fatal(err)
			}
			p.launch(node)
		}
	})
}

// A byte of a log is corrupted while its node is down. The node rebuilds its copy instead of serving it.
func TestSlowANodeOfAPairHasADamagedBlock(t *testing.T) {
	harmPair(t, func(p *pair, node string, _ *volume) (mend func()) {
		p.nodes[node].process.Kill()
		return func() {
			damage(p.t.(*testing.T), p.nodes[node])
			p.launch(node)
		}
	})
}

// testPairDiskFault injects a disk fault under load, into a master and then into another pair's slave. The status must
// report it, producers must continue, and both copies must converge.
func harmPair(t *testing.T, how func(p *pair, node string, disk *volume) (mend func())) {
	for _, part := range []string{"master", "slave"} {
		t.Run(part, func(t *testing.T) {
			p := layPair(t, true, func(c *configs.Config) { c.Logs[0].Retention.MaxBytes = 30 << 20 }) // makes blocks of 4 MB
			disks := map[string]*volume{}
			for _, name := range names[:2] {
				disks[name] = newVolume(t, p.nodes[name].data)
			}
			for _, name := range names {
				p.launch(name)
			}
			t.Cleanup(func() {
				if t.Failed() {
					t.Log(p.said())
				}
			})
			harmed, other := p.master()
			if part == "slave" {
				harmed, other = other, harmed
			}
			p.through(other)
			for p.pad = strings.Repeat("+", 4000); p.AckCount() < 2000; {
				p.publishFor(time.Second)
			}
			p.pad = ""
			for _, name := range names {
				go p.Observe(t.Context(), p.nodes[name].Region, "ORDERS@us-east")
			}
			mend := how(p, harmed, disks[harmed])
			p.publishFor(3 * time.Second) // allow time for detection
			if took := p.publishFor(12 * time.Second); took == 0 || took > 2*firstAck {
				t.Errorf("the first new acknowledgement took %s\n%s", took, p.said())
			}
			p.names(other, harmed)
			mend()
			p.publishFor(firstAck)
			p.settled()
			p.well(other)
			p.nodes[other].process.Kill()
			p.through(harmed)
			p.publishFor(2 * firstAck)
			p.launch(other)
			p.settled()
			if n := strings.Count(p.nodes[harmed].process.Output(), "restarting the broker"); n > 20 {
				t.Errorf("the broker was started again %d times", n)
			}
		})
	}
}

// checkStatusNames checks that the status reports a problem with node.
func (p *pair) names(at, node string) {
	p.t.Helper()
	out, code := geotest.Run(p.t, "status", "--admin", p.nodes[at].Admin)
	p.t.Logf("status, exit code %d:\n%s", code, out)
	told := slices.ContainsFunc(strings.Split(out, "\n"), func(line string) bool { return strings.HasPrefix(line, "! ") && strings.Contains(line, node) })
	if code == 0 || !told {
		p.t.Errorf("status ends with %d and does not say what is wrong with %s:\n%s", code, node, p.said())
	}
}

// awaitHealthy waits until there is no critical problem.
func (p *pair) well(at string) {
	p.t.Helper()
	geotest.Await(p.t, time.Minute, func(ctx context.Context) error {
		status, err := p.admin(at).Status(ctx, admin.ScopeAll)
		if err != nil {
			return err
		}
		if verdict := admin.Judge(status); verdict.Grave() {
			return fmt.Errorf("%+v", verdict.Troubles)
		}
		return nil
	})
}

// empty removes all files from the volume.
func (v *volume) empty() error {
	all, err := filepath.Glob(filepath.Join(v.folder, "*"))
	for _, path := range all {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
