package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/bench/children"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/geotest"
)

// homePatience is how long regions may take to do their own work again after the last
// heal: their logs are equal by then, and each lost one waits out its relapses.
const homePatience = 2 * time.Minute

// lately is how old an acknowledgement may be that a lost region takes along. It is known
// sooner (known), but not on every busy machine.
const lately = 3 * known

// spell is a time from which a group may repeat what was acknowledged.
type spell struct{ from, to time.Time }

// startGroup lets a consumer group work through what happens. Nobody is given up before
// all regions take part.
func (l *lab) startGroup() {
	joined(l.t, l.regions, l.names()...)
	l.labour = boundedLabour(l.t, l.regions, 5*time.Second, 200)
	l.labour.employOnPlainName(l.t)
}

func (l *lab) names() (names []string) {
	for _, region := range l.regions.All() {
		names = append(names, region.Name)
	}
	return names
}

// soonHome has lost regions come home sooner than by default, so that more can happen.
func soonHome(c *configs.Config) { c.Failover.HomeAfter = time.Second }

// loss takes a whole region away.
func loss(name string, lose, back func(*Regions, testing.TB, string)) func(*lab) fault {
	return func(l *lab) fault {
		region := l.anyRegion()
		return fault{name: name, target: region,
			begin: func() {
				if n := len(l.away); n == 0 || !l.away[n-1].to.IsZero() {
					l.away = append(l.away, spell{from: time.Now().Add(-lately)})
				}
				lose(l.regions, l.t, region)
			},
			end: func() { back(l.regions, l.t, region) }}
	}
}

// command has a person give an order about a region, whatever else happens to it. It may
// be refused, and need not be carried out before the round ends.
func command(line string) func(*lab) fault {
	return func(l *lab) fault {
		region := l.anyRegion()
		return fault{name: line, target: "the orders for " + region, end: func() {},
			begin: func() {
				args := append(strings.Fields(strings.ReplaceAll(line, "REGION", region)), "--admin", l.regions.admins())
				if !strings.Contains(line, "--dry-run") {
					args = append(args, "--yes")
				}
				l.orders = append(l.orders, geotest.Start(l.t, args...))
			}}
	}
}

// comeHome waits until all orders have been answered, and each region does its own work
// again. Those that were drained are told to, and those that were taken out are added.
func (l *lab) comeHome() {
	l.t.Helper()
	for _, p := range l.orders {
		p.Wait(l.t, homePatience)
		l.logf("geomq %s exited with %d%s", strings.Join(p.Cmd.Args[1:slices.Index(p.Cmd.Args, "--admin")], " "), p.ExitCode(), failureOf(p))
		if strings.Contains(p.Output(), "panic: ") {
			l.fails(fmt.Errorf("geomq %v ends with %d:\n%s", p.Cmd.Args[1:], p.ExitCode(), p.Output()))
		}
	}
	l.orders = nil
	l.fails(children.Until(l.t.Context(), homePatience, func(ctx context.Context) error {
		var errs []error
		for _, about := range l.names() {
			for _, node := range l.regions.sites { // the nodes of a region apply region add one after the other
				at := node.Name
				s, err := l.regions.Standing(ctx, at, about)
				if err == nil && (s.State != states.Up || s.StandIn != geo.Region(about)) {
					err = fmt.Errorf("%s says: %s", at, s)
				}
				if err != nil {
					for _, order := range [][]string{{"failback"}, {"region", "add"}} { // refused until it has caught up, or where it is none
						if out, code := geotest.Run(l.t, append(order, about, "--yes", "--admin", l.regions.admins())...); code != 0 {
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
func failureOf(p *geotest.Process) string {
	if p.ExitCode() == 0 {
		return ""
	}
	out := strings.TrimSpace(p.Output())
	return ": " + out[strings.LastIndexByte(out, '\n')+1:]
}

// accountFor says what the group did twice. It may have left nothing out, and repeated
// nothing that was acknowledged while all regions were well, whatever people ordered.
func (l *lab) accountFor() {
	entries, twice, err := l.labour.account(l.t.Context(), homePatience)
	l.fails(err)
	l.result.Worked, l.result.Twice = entries, len(twice)
	l.fails(l.labour.repeated(twice, l.away))
}
