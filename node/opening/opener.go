package opening

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/opening"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/node/logs"
)

const (
	// askPause parts two questions to the same region.
	askPause = 500 * time.Millisecond
	// newsAfter is how long an opening may wait before that is news.
	newsAfter = 2 * time.Second
	// retryPause is the pause before a step is done again that a broker refused, and
	// retryTries how often that is.
	retryPause = 500 * time.Millisecond
	retryTries = 20
)

// opener opens one log of this region: it asks the other regions and carries out
// what package opening decides. One goroutine runs it.
type opener struct {
	origin  *Origin
	held    logs.Stored
	machine *opening.Machine
	start   time.Time
	// waited is how much of open_wait is used up. Only time in which other regions could have answered counts:
	// not the origin's own work, however slow, and not a pull that makes progress.
	waited  time.Duration
	answers chan answer
	asked   map[geo.Region]question // the last one to each region
	said    string
	// settled says that the log counts as open from now on: what was written down of
	// it since is no trace of an earlier life.
	settled bool
	// remade says that the log is being made anew, and kept which records of the
	// ledger belong back into it.
	remade bool
	kept   map[geo.Offset]string
}

func newOpener(ctx context.Context, l *Origin, fresh bool) (*opener, error) {
	held := l.Stored()
	own, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	facts := opening.Facts{
		Log: l.ID, Own: own,
		Others:  slices.DeleteFunc(slices.Clone(l.Config.Regions), func(r geo.Region) bool { return r == l.ID.Origin }),
		AskWait: logs.AskWait, OpenWait: l.openWait(), Hint: uint64(time.Now().Unix()),
	}
	if facts.Deletions, err = held.Store.Records.Deletions.Last(ctx, l.ID); err != nil {
		return nil, err
	}
	_, taking, err := held.Taken(ctx)
	if err != nil {
		return nil, err
	}
	facts.Fed = taking != ""
	l.Folder.Facts(&facts, l.Pinned)
	if err := l.recall(ctx, held, &facts.Note); err != nil {
		return nil, err
	}
	remade := facts.Doubt == remaking
	facts.Fresh = fresh || own.Last == 0 && !facts.Note.Known
	l.keeper.Lead.Facts(&facts)
	return &opener{
		origin: l, held: held, machine: opening.New(facts), start: time.Now(),
		answers: make(chan answer, len(l.Config.Regions)), asked: map[geo.Region]question{}, remade: remade,
	}, nil
}

// run carries out one decision after the other. An error of the broker ends it:
// the next run begins with the facts as they are then.
func (o *opener) run(ctx context.Context) error {
	if o.machine.Doubt() != "" {
		// The gate keeps clients out, a fence whatever JetStream itself could be
		// made to deliver.
		if _, err := o.held.Fence(ctx); err != nil {
			return err
		}
		if err := o.held.RenewCopies(ctx); err != nil {
			return err
		}
		o.hearRegions()
	}
	for decision := o.machine.Decision(); ; {
		var event opening.Event
		var err error
		if o.machine.Unsurveyed() {
			if event, err = o.firstSurvey(ctx); err != nil {
				return err
			}
			decision = o.machine.Step(event)
			continue
		}
		o.tell(decision)
		switch step := decision.(type) {
		case opening.Wait:
			event = o.wait(ctx, step)
		case opening.PullBack:
			event, err = o.pullBack(ctx, step)
		case opening.NewEpoch:
			event, err = o.persist(ctx, func() (opening.Event, error) { return o.newEpoch(ctx, step) })
		case opening.Finish:
			event, err = o.persist(ctx, func() (opening.Event, error) { return o.skip(ctx, step.Through) })
		case opening.WriteOff:
			event, err = o.writeOff(ctx, step)
		case opening.Anew:
			event, err = o.anew(ctx, step)
		case opening.PutBack:
			event, err = o.putBack(ctx, step)
		case opening.Open:
			return o.admit(ctx)
		}
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		decision = o.machine.Step(event)
	}
}

// hearRegions leaves the other regions, which are asked last, time to answer, however long the brokers took.
func (o *opener) hearRegions() {
	o.waited = min(time.Since(o.start), max(o.origin.openWait()-logs.AskPatience, 0))
}

// persist carries out again what the broker did not: decided anew, it would be
// another epoch behind the half of this one.
func (o *opener) persist(ctx context.Context, work func() (opening.Event, error)) (event opening.Event, err error) {
	for range retryTries {
		if event, err = work(); err == nil || ctx.Err() != nil {
			break
		}
		o.origin.fail(err)
		sleep.For(ctx, retryPause)
	}
	return event, err
}

// tell shows what is going on, and records what is news.
func (o *opener) tell(decision opening.Decision) {
	text := decision.String()
	o.show(decision)
	if text == o.said || isWait(decision) && time.Since(o.start) < newsAfter {
		return
	}
	o.said = text
	o.origin.Logger.Info("opening", "what", text)
	if isWait(decision) {
		o.origin.Event(control.LogOpening, text)
	}
}

func isWait(decision opening.Decision) bool {
	_, waits := decision.(opening.Wait)
	return waits
}

// wait asks whoever has not told and returns what happens first.
func (o *opener) wait(ctx context.Context, step opening.Wait) opening.Event {
	for _, region := range step.For {
		if q := o.asked[region]; !q.open && time.Since(q.began) >= q.pause() {
			o.ask(ctx, region)
		}
	}
	timer := time.NewTimer(askPause / 10)
	defer timer.Stop()
	// A timer that fires much too late means that this process was stalled, and its questions with it.
	defer func(began time.Time) { o.waited += min(time.Since(began), askPause) }(time.Now())
	select {
	case a := <-o.answers:
		q := o.asked[a.region]
		q.open = false
		if a.failed && time.Since(q.began) >= q.limit() {
			q.silent++
		}
		o.asked[a.region] = q
		return a.event
	case <-timer.C:
	case <-ctx.Done():
	}
	return opening.Tick{Elapsed: o.waited}
}

// ask puts the question to a region in the background. There is one at a time
// for each, and the channel has room for all of them.
func (o *opener) ask(ctx context.Context, region geo.Region) {
	q := o.asked[region]
	q.began, q.open, q.put = time.Now(), true, q.put+1
	o.asked[region] = q
	// Only where the tail may be lost is it worth the look.
	whole := o.machine.Doubt() != ""
	answers, l := o.answers, o.origin
	l.keeper.Go(func() {
		a := askRegion(ctx, l.Log, region, whole, q.limit())
		if whole && a.failed {
			// Looking for holes in a large log can take longer than any question may. The region
			// must still be able to say where its copy ends.
			a.event = askRegion(ctx, l.Log, region, false, q.limit()).event
		}
		answers <- a
	})
}

// askRegion asks where a region's copy ends and, if whole is set, which offsets it lacks.
func askRegion(ctx context.Context, l *logs.Log, region geo.Region, whole bool, timeout time.Duration) answer {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ask := mirror.AskHolder
	if whole {
		ask = mirror.AskWhole
	}
	standing, _, err := ask(ctx, l.Asker, region, l.ID, l.Region)
	if err != nil {
		return answer{region: region, event: opening.Silent{Region: region, Reason: err.Error()}, failed: true}
	}
	return answer{region: region, event: told(region, standing), failed: standing.Problem != ""}
}

func told(region geo.Region, s mirror.Standing) opening.Told {
	return opening.Told{
		Region: region, Exists: s.Exists, Extent: s.Extent, Deletions: s.Deletions, Problem: s.Problem,
		Ready: s.Ready, Looked: s.Looked, Lacking: s.Lacking, Heard: s.Heard,
	}
}

// question is one that a region is asked.
type question struct {
	began  time.Time
	open   bool // it has not been answered, nor given up
	put    int  // how often it was asked
	silent int  // how many were given up before
}

// pause parts it from the next one. Regions are often started together, so the first come soon.
func (q question) pause() time.Duration { return min(askPause/8<<min(q.put, 3), askPause) }

// limit is how long the question may take: every other time longer, up to
// logs.AskPatience. One that is quick in between finds a path soon that has healed.
func (q question) limit() time.Duration {
	if q.silent%2 == 0 {
		return logs.AskLimit
	}
	return min(logs.AskLimit<<min(q.silent/2+1, 4), logs.AskPatience)
}

// answer is what came of a question.
type answer struct {
	region geo.Region
	event  opening.Event
	failed bool // the question was not answered in full
}
