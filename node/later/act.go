package later

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/geo/later"
	"geomq/geo/sleep"
	"geomq/geo/states"
	"geomq/node/logs"
)

const (
	// atOnce is how much is published before it is written down.
	atOnce = 500
	// handOver is how long a region that lives has to hear that another one does its work now.
	handOver = time.Second
	// learnPatience is for how long what others have is waited for, behind the last that came.
	learnPatience = 10 * time.Second
	// lookPause is how often the clock is looked at: it may be set.
	lookPause = time.Second
	// searched is how far behind a region's last record messages are looked for that it doesn't tell of.
	searched = 30 * time.Second
)

// act does what is due until ctx ends: of this region's messages, and of those of regions for which it stands in.
func (w *work) act(ctx context.Context) {
	var known []geo.Region // for which everything is known that is needed
	table, _ := w.keeper.Regions.Standings()
	for ctx.Err() == nil {
		before := table
		now, decided := w.keeper.Regions.Standings()
		table = now
		mine := w.mine(table)
		known = slices.DeleteFunc(known, func(r geo.Region) bool { return !slices.Contains(mine, r) })
		if len(known) < len(mine) {
			if w.learn(ctx, before, mine) { // what was decided meanwhile takes another look
				known = mine
			}
			continue
		}
		if tasks := w.due(known); len(tasks) > 0 {
			w.do(ctx, tasks)
			continue
		}
		timer := time.NewTimer(w.next(known))
		select {
		case <-timer.C:
		case <-w.stirred:
		case <-decided:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// mine are the regions whose messages this one is to publish.
func (w *work) mine(table states.Table) (mine []geo.Region) {
	for _, origin := range w.Config.Regions {
		if w.worker(table, origin) == w.Region {
			mine = append(mine, origin)
		}
	}
	return mine
}

func (w *work) worker(table states.Table, origin geo.Region) geo.Region {
	team := group.Team{Origin: origin, Regions: w.Config.Regions, States: table}
	worker, _ := team.Worker()
	return worker
}

// due are tasks, the oldest first.
func (w *work) due(regions []geo.Region) (tasks []later.Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range regions {
		tasks = append(tasks, w.machine.Due(time.Now(), r, atOnce)...)
	}
	return tasks
}

// next is how long nothing is due.
func (w *work) next(regions []geo.Region) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	wait := lookPause
	for _, r := range regions {
		if at, any := w.machine.Next(r); any {
			wait = min(wait, time.Until(at))
		}
	}
	return max(wait, 0)
}

// learn finds out what has been done about messages that are this region's from now on. It is false where that has
// to be tried again.
func (w *work) learn(ctx context.Context, before states.Table, mine []geo.Region) bool {
	silent := w.keeper.Regions.Silent()
	for _, origin := range mine {
		if worker := w.worker(before, origin); worker != w.Region && !slices.Contains(silent, worker) {
			sleep.For(ctx, handOver)
			break
		}
	}
	w.keeper.Regions.Learn(ctx)
	for _, region := range w.Config.Regions {
		if end := w.told(ctx, region); !w.reach(ctx, region, end, learnPatience) && ctx.Err() == nil {
			w.Logger.Warn("waiting messages may be sent twice: another region knows more of them, and that doesn't come", "of", region, "behind", end)
		}
	}
	found, err := w.unrecorded(ctx)
	record := geo.Offset(0)
	for some := range slices.Chunk(found, atOnce) { // which fit into an entry
		if err == nil {
			record, err = w.write(ctx, later.About(later.Sent, some...))
		}
	}
	if err != nil {
		w.tell(err)
		sleep.For(ctx, pause)
	}
	return err == nil && w.reach(ctx, w.Region, record, learnPatience) // until then they count as waiting
}

// told is where a region's log ends, as this region knows or others do.
func (w *work) told(ctx context.Context, region geo.Region) (end geo.Offset) {
	for _, log := range w.keeper.Logs() {
		if log.ID != w.of(region) {
			continue
		}
		if held, err := log.Lookup(ctx); err == nil {
			extent, _ := held.Extent(ctx) // where that fails, so does reading on
			end = extent.Last
		}
		silent := w.keeper.Regions.Silent()
		answers, _ := log.AskAll(ctx, slices.DeleteFunc(log.OtherRegions(), func(r geo.Region) bool { return slices.Contains(silent, r) }))
		for _, standing := range answers {
			end = max(end, standing.Extent.Last)
		}
	}
	return end
}

// reach returns when a region's log was read up to an offset, or false when ctx ends, or no more has come for so long.
func (w *work) reach(ctx context.Context, region geo.Region, end geo.Offset, patience time.Duration) bool {
	before, since := geo.Offset(0), time.Now()
	for tries := 0; ; tries++ {
		known := w.known(region)
		if known >= end || tries%10 == 0 && w.empty(ctx, region, geo.Range{First: known + 1, Last: end}) { // which asks the broker
			return true
		}
		if known > before {
			before, since = known, time.Now()
		}
		if time.Since(since) > patience || !sleep.For(ctx, pause/10) {
			return false
		}
	}
}

// empty tells whether a region's log has come past r, and has no entries there.
func (w *work) empty(ctx context.Context, region geo.Region, r geo.Range) bool {
	held, err := w.Store.Lookup(ctx, w.of(region))
	if err != nil {
		return false
	}
	extent, err := held.Extent(ctx)
	if err != nil || extent.Last < r.Last {
		return false
	}
	left, err := held.Present(ctx, r)
	return err == nil && len(left) == 0
}

// unrecorded are the messages that stand in the logs into which they were to come, although none of the regions has
// written so down.
func (w *work) unrecorded(ctx context.Context) (found []later.Place, err error) {
	for _, log := range w.keeper.Logs() {
		w.mu.Lock()
		since := w.machine.Wrote(log.ID.Origin)
		w.mu.Unlock()
		if log.ID.Log != w.name || since.IsZero() {
			continue
		}
		held, err := log.Lookup(ctx)
		if err != nil {
			if log.IsOwn() {
				return nil, err
			}
			continue // it is not here
		}
		some, err := w.arrived(ctx, held, since)
		if err != nil {
			return nil, err
		}
		found = append(found, some...)
	}
	return found, nil
}

// arrived are the messages that came into a log close behind a moment, and still wait as far as is known.
func (w *work) arrived(ctx context.Context, held logs.Stored, since time.Time) (found []later.Place, err error) {
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	first, err := logs.Before(ctx, held, extent, since.Add(-time.Second))
	if err != nil {
		return nil, err
	}
	for e, err := range logs.Entries(ctx, held, geo.Range{First: first + 1, Last: extent.Last}) {
		if err != nil || e.When().After(since.Add(searched)) {
			return found, err
		}
		place, err := later.ParsePlace(string(entry.Value(e.Header, later.Origin)), w.ID.Log)
		if err != nil || !w.waits(place) {
			continue
		}
		if m, err := w.published(ctx, place); err == nil && string(m.Subject) == string(e.Subject) { // else anybody has written that header
			found = append(found, place)
		}
	}
	return found, nil
}

func (w *work) waits(p later.Place) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, waits := w.machine.Find(p)
	return waits
}
