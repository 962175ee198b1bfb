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

	"geomq/admin"
	"geomq/internal/lab"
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
	data  string
}

// changeMembership returns a fault that adds a region, removes it, adds it again and removes it for good. The other
// regions' applications must not notice. The region's messages must expire and be purged while it is removed.
func (l *initLab) changeMembership() fault {
	return fault{name: "add and remove a region", target: "north", begin: func() {
		m := &membershipChange{initLab: l}
		m.awaitHomeRegions()
		before := l.interruptions()
		m.generate()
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
			m.must(os.RemoveAll(m.data))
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

func (m *membershipChange) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// await waits until check succeeds. Each check starts a process.
func (m *membershipChange) await(check func() error) {
	m.t.Helper()
	m.must(lab.Until(m.t.Context(), membershipTimeout, func(context.Context) error {
		err := check()
		if err != nil {
			time.Sleep(time.Second / 2)
		}
		return err
	}))
}

// generate reloads the running nodes with extraLogs, and has geomq init write the files of north.
func (m *membershipChange) generate() {
	for _, s := range append(m.nodes("east"), m.nodes("west")...) {
		m.editFile(m.path(s.name, "geomq.yaml"), func(text string) string { return text + extraLogs })
		m.must(s.process.Cmd.Process.Signal(syscall.SIGHUP))
	}
	m.mustRun("init", "--dir", "deployment", "--region", "north="+m.host(51))
	m.data = filepath.Join(m.dir, "data", "north-1")
	m.north = &daemon{name: "north-1", region: "north", host: m.host(51), args: []string{"server", "-c", m.path("north-1", "geomq.yaml"), "--data", m.data}}
	m.servers = append(m.servers, m.north)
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
		var listed struct{ Logs []admin.Log }
		if err := json.Unmarshal([]byte(out), &listed); err != nil {
			return fmt.Errorf("geomq log ls: %w\n%s", err, out)
		}
		for _, region := range regions {
			at := slices.IndexFunc(listed.Logs, func(l admin.Log) bool { return l.Stream == stream && string(l.Region) == region })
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
