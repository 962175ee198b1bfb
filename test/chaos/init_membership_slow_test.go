//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

const (
	// extraLogs are appended to each node's file. Purges use CLICKS, so that the applications' logs stay complete.
	extraLogs = `  - {name: CLICKS, topics: ["clicks.>"]}
  - {name: BRIEF, topics: ["brief.>"], retention: {max_age: 10s}}
`
	// membershipTimeout limits each step of a membership change.
	membershipTimeout = time.Minute
)

// membershipChange adds the region north to a generated deployment, and removes it, several times.
type membershipChange struct {
	*initLab
	north *daemon
}

// changeMembership returns a fault that adds a region, removes it, adds it again and removes it for good. The other
// regions' applications must not notice. The region's messages must expire and be purged while it is removed.
func (l *initLab) changeMembership() fault {
	return fault{name: "add and remove a region", target: "north", begin: func() {
		m := &membershipChange{initLab: l}
		m.awaitHomeRegions()
		before := l.interruptions()
		m.reloadWithExtraLogs()
		m.north = m.generateNorth()
		m.add()
		m.publish("clicks.erased", 20)
		m.publish("clicks.kept", 10)
		m.publish("brief.x", 5)
		m.remove()
		m.awaitEntries("CLICKS@north", 30, "east", "west")

		m.mustRun("log", "purge", "CLICKS", "--subject", "clicks.erased", "--yes")
		m.awaitEntries("CLICKS@north", 10, "east", "west")
		m.awaitEntries("BRIEF@north", 0, "east", "west")
		if l.rng.IntN(2) == 0 {
			l.t.Log("north returns without its data")
			must.NoError(m.t, os.RemoveAll(filepath.Join(m.dir, "data", m.north.name)))
		}

		m.add()
		m.publish("clicks.erased", 3) // after the purge
		m.awaitEntries("CLICKS@north", 13, "east", "west", "north")
		m.remove()
		m.mustRun("log", "purge", "CLICKS@north", "--keep", "5", "--yes")
		m.awaitEntries("CLICKS@north", 5, "east", "west")
		if after := l.interruptions(); !slices.Equal(before, after) {
			l.fail("membership changes interrupted applications: before %q, after %q", before, after)
		}
	}}
}

// awaitHomeRegions waits until each NATS application is connected to its own region. One that started before its region
// was ready is connected to the other one, and its gateway will move it back.
func (m *membershipChange) awaitHomeRegions() {
	m.await(func() error {
		for _, app := range m.natsApps {
			if broker := app.conn.ConnectedServerName(); !strings.HasPrefix(broker, app.region+"-") {
				return fmt.Errorf("%s is connected to %q", app, broker)
			}
		}
		return nil
	})
	m.awaitProgress("the return to their regions") // a publish may have been in flight
}

// interruptions describes the failed publishes and the reconnects of each NATS application.
func (l *initLab) interruptions() (all []string) {
	for _, app := range l.natsApps {
		app.mu.Lock()
		all = append(all, fmt.Sprintf("%s: %d reconnects, %d failed publishes, the last with %v", app, app.conn.Stats().Reconnects, app.failed, app.lastErr))
		app.mu.Unlock()
	}
	return all
}

// await waits until check succeeds. Each check starts a process.
func (g *generated) await(check func() error) {
	g.t.Helper()
	must.NoError(g.t, testkit.Eventually(g.t, membershipTimeout, func(context.Context) error {
		err := check()
		if err != nil {
			time.Sleep(time.Second / 2)
		}
		return err
	}))
}

func (g *generated) reloadWithExtraLogs() {
	for _, s := range append(g.nodes("east"), g.nodes("west")...) {
		g.editFile(g.path(s.name, "geomq.yaml"), func(text string) string { return text + extraLogs })
		must.NoError(g.t, s.process.Cmd.Process.Signal(syscall.SIGHUP))
	}
}

// generateNorth has geomq init write the files of a third region, and returns its node.
func (g *generated) generateNorth() *daemon {
	g.mustRun("init", "--dir", "deployment", "--region", "north="+g.host(51))
	data := filepath.Join(g.dir, "data", "north-1")
	north := &daemon{name: "north-1", region: "north", host: g.host(51), args: []string{"server", "-c", g.path("north-1", "geomq.yaml"), "--data", data}}
	g.servers = append(g.servers, north)
	return north
}

func (m *membershipChange) add() {
	m.start(m.north)
	m.await(func() error { return m.try("region", "add", "north", "--yes") }) // until its node is ready
	m.awaitHealthy()
	m.awaitProgress("adding north")
}

func (m *membershipChange) remove() {
	m.mustRun("region", "remove", "north", "--yes")
	m.north.process.Interrupt()
	m.north.process.Wait(m.t, membershipTimeout)
	m.awaitProgress("removing north")
}

func (m *membershipChange) publish(subject string, count int) {
	m.mustRun("pub", subject, "x", "--count", strconv.Itoa(count), "--region", "north")
}

// awaitEntries waits until each of the regions has that many entries of a stream.
func (m *membershipChange) awaitEntries(stream string, entries uint64, regions ...string) {
	m.t.Helper()
	m.await(func() error {
		out, _ := m.run("log", "ls", "--json")
		var listed struct{ Logs []api.Log }
		if err := json.Unmarshal([]byte(out), &listed); err != nil {
			return fmt.Errorf("geomq log ls: %w\n%s", err, out)
		}
		for _, region := range regions {
			at := slices.IndexFunc(listed.Logs, func(l api.Log) bool { return l.Stream == stream && string(l.Region) == region })
			if at < 0 {
				return fmt.Errorf("%s does not list %s", region, stream)
			}
			if got := listed.Logs[at]; got.Unknown || got.Entries != entries {
				return fmt.Errorf("%s should have %d entries of %s: %+v", region, entries, stream, got)
			}
		}
		return nil
	})
}
