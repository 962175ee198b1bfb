package deadletters

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// Timeout and polling interval of Await.
const (
	openTimeout      = 10 * time.Second
	openPollInterval = 50 * time.Millisecond
)

// Await blocks until the group's dead-letter logs in this region are open, or are waiting only for unreachable regions.
// Such a log opens later by itself, and dead letters are held until then.
func (st *Store) Await(ctx context.Context, s lifecycle.Steps, g *group.Definition, on []*logs.Log) error {
	if g.MaxDeliver == 0 {
		return nil
	}
	var all []*logs.Log // one for each log
	var names []string
	for _, log := range on {
		if !slices.ContainsFunc(all, func(e *logs.Log) bool { return e.ID.Log == log.ID.Log }) {
			all, names = append(all, log), append(names, string(log.ID.Log.DeadLetterLog()))
		}
	}
	name, total := "create the dead-letter log", uint64(len(all))
	s.Plan(name, total, strings.Join(names, ", ")+", in every region")
	if s.Dry {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	for {
		open, note, settled := describe(st.Config.Region, st.logStatus(all), st.Regions.Silent())
		s.Report(api.Step{Name: name, State: api.StepRunning, Done: open, Total: total, Note: note})
		if settled || !sys.Sleep(short, openPollInterval) {
			s.Report(api.Step{Name: name, State: api.StepDone, Done: open, Total: total, Note: note})
			return context.Cause(ctx)
		}
	}
}

// logStatus is the local state of one dead-letter log.
type logStatus struct {
	log     geo.LogName
	open    bool
	regions []geo.Region // regions that hold it
	awaits  []geo.Region // known regions that must reply before it opens
	until   time.Time    // when it opens without them; zero if unknown
}

// logStatus returns the state of the dead-letter log of each log in on.
func (st *Store) logStatus(on []*logs.Log) (all []logStatus) {
	for _, l := range on {
		one := logStatus{log: l.ID.Log.DeadLetterLog(), regions: l.Regions()}
		if dead := st.Log(l.ID.Log); dead != nil {
			now := dead.State()
			one.open = now.Open
			if o := now.Recovery; o != nil {
				one.awaits, one.until = o.Silent, o.Until
			}
		}
		all = append(all, one)
	}
	return all
}

// describe returns the number of open logs and what the others are waiting for. settled reports that only unreachable
// regions could change the result.
func describe(here geo.Region, all []logStatus, unreachable []geo.Region) (open uint64, note string, settled bool) {
	settled = true
	var parts []string
	var away []geo.Region
	for _, l := range all {
		parts = append(parts, l.describe(here))
		if l.open {
			open++
		} else if len(l.awaits) == 0 || slices.ContainsFunc(l.awaits, func(r geo.Region) bool { return !slices.Contains(unreachable, r) }) {
			settled = false
		}
		for _, r := range l.regions {
			if r != here && slices.Contains(unreachable, r) && !slices.Contains(away, r) {
				away = append(away, r)
			}
		}
	}
	if len(away) > 0 {
		parts = append(parts, "no response from "+geo.Names(away)+", which creates it on return if necessary")
	}
	return open, strings.Join(parts, "; "), settled
}

func (l *logStatus) describe(here geo.Region) string {
	switch {
	case l.open:
		return fmt.Sprintf("%s is open in %s", l.log, here)
	case len(l.awaits) == 0:
		return fmt.Sprintf("%s is being created in %s", l.log, here)
	}
	text := fmt.Sprintf("%s in %s is waiting for %s", l.log, here, geo.Names(l.awaits))
	if !l.until.IsZero() {
		text += ", until " + l.until.Format(time.TimeOnly) + " at the latest"
	}
	return text + ", and dead letters are held until it opens"
}
