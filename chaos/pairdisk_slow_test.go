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

// The disk under a master, or under its slave, takes nothing more: not a byte is free.
// Producers go on at the other node, and so does the pair once there is room.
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

// The kernel lets nobody write to it any more, until a person has looked at it and the node
// is started again.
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

// A node comes back with nothing, and gets all from the other one.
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

// A byte of a log changes on the disk of a node that is down. It doesn't serve what is left,
// but gets it anew.
func TestSlowANodeOfAPairHasADamagedBlock(t *testing.T) {
	harmPair(t, func(p *pair, node string, _ *volume) (mend func()) {
		p.nodes[node].process.Kill()
		return func() {
			damage(p.t.(*testing.T), p.nodes[node])
			p.launch(node)
		}
	})
}

// harmPair harms the master's disk under load, then another pair's slave's. The state is told
// while that lasts, producers go on, and in the end both copies are equal, whoever is master.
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
			p.publishFor(3 * time.Second) // it may take some until that is noticed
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
			if n := strings.Count(p.nodes[harmed].process.Output(), "the broker has to be started again"); n > 20 {
				t.Errorf("the broker was started again %d times", n)
			}
		})
	}
}

// names wants the status to name a node that is in trouble.
func (p *pair) names(at, node string) {
	p.t.Helper()
	out, code := geotest.Run(p.t, "status", "--admin", p.nodes[at].Admin)
	p.t.Logf("status, exit code %d:\n%s", code, out)
	told := slices.ContainsFunc(strings.Split(out, "\n"), func(line string) bool { return strings.HasPrefix(line, "! ") && strings.Contains(line, node) })
	if code == 0 || !told {
		p.t.Errorf("status ends with %d and does not say what is wrong with %s:\n%s", code, node, p.said())
	}
}

// well waits until nothing needs anybody any more.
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

// empty takes away all that there is on the disk.
func (v *volume) empty() error {
	all, err := filepath.Glob(filepath.Join(v.folder, "*"))
	for _, path := range all {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
