package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/testkit"
)

// failbackTimeout is how long regions may take to fail back after the last heal. It covers log convergence and the
// backoff after repeated failures.
const failbackTimeout = 2 * time.Minute

// ackLossWindow is the maximum age of an acknowledgement that is lost with its region. It exceeds ackSyncDelay to allow
// for busy machines.
const ackLossWindow = 3 * ackSyncDelay

// outage is a period whose acknowledged messages a group may redeliver.
type outage struct{ from, to time.Time }

// startGroup starts a consumer group that runs through the faults. It first waits for all regions to join, because none
// can be declared down before that.
func (l *faultLab) startGroup() {
	awaitJoined(l.t, l.regions, l.names()...)
	l.groupLoad = boundedGroupWorkload(l.t, l.regions, 5*time.Second, 200)
	l.groupLoad.startMembersOnPlainName(l.t)
}

func (l *faultLab) names() (names []string) {
	for _, region := range l.regions.All() {
		names = append(names, region.Name)
	}
	return names
}

// fastFailback shortens the failback delay, so that a run has more rounds.
func fastFailback(c *configs.Config) { c.Failover.HomeAfter = time.Second }

// loss returns a fault that fails a whole region.
func loss(name string, lose, back func(*Regions, testing.TB, string)) func(*faultLab) fault {
	return func(l *faultLab) fault {
		region := l.anyRegion()
		return fault{name: name, target: region,
			begin: func() {
				if n := len(l.away); n == 0 || !l.away[n-1].to.IsZero() {
					l.away = append(l.away, outage{from: time.Now().Add(-ackLossWindow)})
				}
				lose(l.regions, l.t, region)
			},
			end: func() { back(l.regions, l.t, region) }}
	}
}

// onAllNodes turns an action on a node into one on a region.
func onAllNodes(act func(*Regions, testing.TB, string)) func(*Regions, testing.TB, string) {
	return func(r *Regions, t testing.TB, region string) {
		for _, node := range r.Nodes(region) {
			act(r, t, node)
		}
	}
}

// command returns a fault that runs an operator command on a region, regardless of its state. The command may be
// refused, or finish after the round.
func command(line string) func(*faultLab) fault {
	return func(l *faultLab) fault {
		region := l.anyRegion()
		return fault{name: line, target: "operations on " + region, end: func() {},
			begin: func() {
				args := append(strings.Fields(strings.ReplaceAll(line, "REGION", region)), "--admin", l.regions.admins())
				if !strings.Contains(line, "--dry-run") {
					args = append(args, "--yes")
				}
				l.commands = append(l.commands, testkit.Start(l.t, args...))
			}}
	}
}

// awaitFailback waits until all commands have exited and every region has failed back. It fails back drained regions
// and adds removed ones.
func (l *faultLab) awaitFailback() {
	l.t.Helper()
	for _, p := range l.commands {
		p.Wait(l.t, failbackTimeout)
		l.logf("geomq %s exited with %d%s", strings.Join(p.Cmd.Args[1:slices.Index(p.Cmd.Args, "--admin")], " "), p.ExitCode(), failureOf(p))
		if strings.Contains(p.Output(), "panic: ") {
			l.recordError(fmt.Errorf("geomq %v ends with %d:\n%s", p.Cmd.Args[1:], p.ExitCode(), p.Output()))
		}
	}
	l.commands = nil
	l.recordError(testkit.Eventually(l.t, failbackTimeout, func(ctx context.Context) error {
		var errs []error
		for _, about := range l.names() {
			for _, node := range l.regions.sites { // each node applies region add by itself
				at := node.Name
				s, err := l.regions.RegionStatus(ctx, at, about)
				if err == nil && (s.State != states.Up || s.StandIn != geo.Region(about)) {
					err = fmt.Errorf("%s reports: %s", at, s)
				}
				if err != nil {
					for _, op := range [][]string{{"failback"}, {"region", "add"}} { // refused until the region has caught up, or if it does not apply
						if out, code := testkit.Run(l.t, append(op, about, "--yes", "--admin", l.regions.admins())...); code != 0 {
							err = fmt.Errorf("%w\n%s", err, out)
						}
					}
					errs = append(errs, err)
					break
				}
			}
		}
		return errors.Join(errs...)
	}))
	if n := len(l.away); n > 0 && l.away[n-1].to.IsZero() {
		l.away[n-1].to = time.Now()
	}
}

// failureOf returns the last line of a command that has failed.
func failureOf(p *testkit.Process) string {
	if p.ExitCode() == 0 {
		return ""
	}
	out := strings.TrimSpace(p.Output())
	return ": " + out[strings.LastIndexByte(out, '\n')+1:]
}

// checkGroup counts the group's duplicates. It checks that no message was skipped, and that no message acknowledged
// while all regions were up was redelivered, regardless of operations.
func (l *faultLab) checkGroup() {
	entries, twice, err := l.groupLoad.account(l.t.Context(), failbackTimeout)
	l.recordError(err)
	l.result.Worked, l.result.Twice = entries, len(twice)
	l.recordError(l.groupLoad.checkRedeliveries(twice, l.away))
}
