package deadletters

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/sleep"
	"geomq/node/logs"
	"geomq/node/steps"
)

// An order waits for openPatience at most until logs are open, and looks every openPause.
const (
	openPatience = 10 * time.Second
	openPause    = 50 * time.Millisecond
)

// Await waits until this region's logs for what the group gives up are open, or wait for
// nobody but regions that don't answer. Such a log opens later by itself, and what is given
// up waits for it.
func (k *Keeper) Await(ctx context.Context, s steps.Steps, g *group.Definition, on []*logs.Log) error {
	if g.MaxDeliver == 0 {
		return nil
	}
	var all []*logs.Log // one for each log
	var names []string
	for _, d := range on {
		if !slices.ContainsFunc(all, func(e *logs.Log) bool { return e.ID.Log == d.ID.Log }) {
			all, names = append(all, d), append(names, string(d.ID.Log+Suffix))
		}
	}
	name, total := "have a log for what it gives up", uint64(len(all))
	s.Plan(name, total, strings.Join(names, ", ")+", in every region")
	if s.Dry {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, openPatience)
	defer cancel()
	for {
		open, note, settled := say(k.Config.Region, k.news(all), k.Silent())
		s.Report(admin.Step{Name: name, State: admin.StepRunning, Done: open, Total: total, Note: note})
		if settled || !sleep.For(short, openPause) {
			s.Report(admin.Step{Name: name, State: admin.StepDone, Done: open, Total: total, Note: note})
			return context.Cause(ctx)
		}
	}
}

// news is how far this region is with one log for what groups give up.
type news struct {
	log     geo.LogName
	open    bool
	regions []geo.Region // that keep it
	awaits  []geo.Region // that have to tell before it opens, as far as is known
	until   time.Time    // when it opens without them; zero where that is not known
}

// news tells of the logs for what groups give up of these.
func (k *Keeper) news(on []*logs.Log) (all []news) {
	for _, d := range on {
		one := news{log: d.ID.Log + Suffix, regions: d.Config.Regions}
		if dead := k.Log(d.ID.Log); dead != nil {
			now := dead.Now()
			one.open = now.Open
			if o := now.Opening; o != nil {
				one.awaits, one.until = o.Silent, o.Until
			}
		}
		all = append(all, one)
	}
	return all
}

// say tells a person how many of the logs are open here, and what they wait for. It is
// settled when nobody but silent regions could change that.
func say(here geo.Region, all []news, silent []geo.Region) (open uint64, note string, settled bool) {
	settled = true
	var parts []string
	var away []geo.Region
	for _, l := range all {
		parts = append(parts, l.say(here))
		if l.open {
			open++
		} else if len(l.awaits) == 0 || slices.ContainsFunc(l.awaits, func(r geo.Region) bool { return !slices.Contains(silent, r) }) {
			settled = false
		}
		for _, r := range l.regions {
			if r != here && slices.Contains(silent, r) && !slices.Contains(away, r) {
				away = append(away, r)
			}
		}
	}
	if len(away) > 0 {
		parts = append(parts, "no answer from "+geo.Names(away)+", where it is made on return unless it was before")
	}
	return open, strings.Join(parts, "; "), settled
}

func (l *news) say(here geo.Region) string {
	switch {
	case l.open:
		return fmt.Sprintf("%s is open in %s", l.log, here)
	case len(l.awaits) == 0:
		return fmt.Sprintf("%s is being made in %s", l.log, here)
	}
	text := fmt.Sprintf("%s in %s waits for %s", l.log, here, geo.Names(l.awaits))
	if !l.until.IsZero() {
		text += ", until " + l.until.Format(time.TimeOnly) + " at most"
	}
	return text + ", and what is given up waits for it"
}
