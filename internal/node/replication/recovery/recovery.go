package recovery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/wan"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// queryInterval separates two queries to the same region.
	queryInterval = 500 * time.Millisecond
	// reportAfter is how long recovery may wait before that is logged.
	reportAfter = 2 * time.Second
	// retryDelay is the delay before a step that the broker rejected is retried, up to maxAttempts times.
	retryDelay  = 500 * time.Millisecond
	maxAttempts = 20
)

// errOutdated ends a run whose facts no longer hold. The next run begins at once.
var errOutdated = errors.New("the log or its regions have changed during the recovery")

// recovery recovers one log of this region: it queries the other regions and executes the decisions of package
// internal/node/replication/recovery/machine. One goroutine runs it.
type recovery struct {
	origin  *Origin
	held    logs.Stored
	machine *machine.Machine
	start   time.Time
	regions []geo.Region // the result of queriedRegions when this run started
	// waited is how much of open_wait is used up. Only time in which other regions could have answered counts: not the
	// origin's own work, however slow, and not a pull that makes progress.
	waited     time.Duration
	answers    chan answer
	queries    map[geo.Region]query // the last query to each region
	lastLogged string
	// settled is set once this run may have recorded the log as open. Later records then do not indicate an earlier run.
	settled bool
	// purged are the regions that know of deletions that were made without this origin.
	purged []geo.Region
	// rebuilding indicates that the log is being rebuilt. kept has the ledger records that belong back in it.
	rebuilding bool
	kept       map[geo.Offset]string
	confirmers int // the result of Confirmations.Required at the start

	fresh bool // see checkpoint.Facts
	// end is the log's last offset at the start. fenced is set once that has been confirmed behind a fence.
	end    geo.Offset
	fenced bool
}

// queriedRegions returns the regions of a log, except those whose removal this node knows but has yet to apply. After a
// disk loss it can apply a removal only once its control log is open.
func queriedRegions(l *Origin) []geo.Region {
	removed := l.manager.Membership.Gone()
	return slices.DeleteFunc(slices.Clone(l.Regions()), func(r geo.Region) bool { return slices.Contains(removed, r) })
}

func newRecovery(ctx context.Context, l *Origin, fresh bool) (*recovery, error) {
	held := l.Stored()
	own, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	restoreEpochEvent(l, own.Epochs.Latest())
	regions := queriedRegions(l)
	confirmers := l.manager.Confirmations.Required(l.ID)
	facts := checkpoint.Facts{
		Log: l.ID, Own: own, Confirmers: confirmers,
		Others:       slices.DeleteFunc(slices.Clone(regions), func(r geo.Region) bool { return r == l.ID.Origin }),
		QueryTimeout: logs.StartupWait, RecoveryTimeout: l.openWait(), Hint: uint64(time.Now().Unix()),
	}
	// The machine recognizes the wait for a lost tail by its length, so the other one must stay shorter.
	network := wan.RequestRoundTrips * wan.MaxLatency(l.Querier, facts.Others...).Truncate(100*time.Millisecond)
	facts.QueryTimeout += min(network, (facts.RecoveryTimeout-facts.QueryTimeout)/2)
	if facts.Deletions, err = held.Store.Records.Deletions.Last(ctx, l.ID); err != nil {
		return nil, err
	}
	_, taking, err := held.Taken(ctx)
	if err != nil {
		return nil, err
	}
	facts.Migrating = taking != ""
	l.DataDir.FillFacts(&facts, l.Pinned)
	if err := l.recall(ctx, held, &facts.Checkpoint); err != nil {
		return nil, err
	}
	rebuilding := checkpoint.CauseOf(facts.UncleanReason) == checkpoint.Rebuilding
	neverOpened := own.Last == 0 && !facts.Checkpoint.Known
	facts.Fresh = fresh || neverOpened
	l.manager.Role.FillFacts(&facts)
	return &recovery{
		origin: l, held: held, machine: machine.New(facts), start: time.Now(), regions: regions,
		answers: make(chan answer, len(regions)), queries: map[geo.Region]query{}, rebuilding: rebuilding, confirmers: confirmers,
		fresh: facts.Fresh, end: own.Last,
	}, nil
}

// run executes decisions until the log is open. It returns on a broker error, and the next run starts from the current
// facts.
func (rec *recovery) run(ctx context.Context) error {
	defer rec.origin.needsOperator.Store(false)
	if rec.machine.UncleanReason() != "" {
		if err := rec.fence(ctx); err != nil {
			return err
		}
		rec.reserveQueryTime()
	}
	for decision := rec.machine.Decision(); ; {
		var event machine.Event
		var err error
		if rec.machine.NeedsScan() {
			if err := rec.fence(ctx); err != nil {
				return err
			}
			rec.showStep("is being searched for missing entries")
			if event, err = rec.firstSurvey(ctx); err != nil {
				return err
			}
			decision = rec.machine.Step(event)
			continue
		}
		rec.report(decision)
		wait, _ := decision.(machine.Wait)
		rec.origin.needsOperator.Store(wait.NoRecord)
		switch step := decision.(type) {
		case machine.Wait:
			if rec.isOutdated() {
				return errOutdated
			}
			event = rec.wait(ctx, step)
		case machine.Compare:
			event = rec.compare(ctx, step)
		case machine.PullBack:
			event, err = rec.pullBack(ctx, step)
		case machine.NewEpoch:
			event, err = rec.retry(ctx, func() (machine.Event, error) { return rec.newEpoch(ctx, step) })
		case machine.Finish:
			event, err = rec.retry(ctx, func() (machine.Event, error) { return rec.skip(ctx, step.Through) })
		case machine.WriteOff:
			event, err = rec.writeOff(ctx, step)
		case machine.Rebuild:
			if step.Diverged.First > 0 {
				event, err = rec.rebuild(ctx, step)
			} else {
				event, err = rec.repair(ctx, step)
			}
		case machine.PutBack:
			event, err = rec.putBack(ctx, step)
		case machine.Open:
			rec.reportWarnings()
			rec.showStep("waits for the deletion records of other regions")
			return rec.admit(ctx)
		}
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		decision = rec.machine.Step(event)
	}
}

// fence stops all writes to a log whose tail may be lost. This node's gate does not suffice: publishes may have passed it, and the
// other brokers of a cluster may have had the log open all along. If it has grown, a region that seemed to have more of it may only
// have answered after the end was read, so the run starts again.
func (rec *recovery) fence(ctx context.Context) error {
	if rec.fenced {
		return nil
	}
	rec.showStep("waits for its broker to store the messages in flight")
	if err := rec.origin.markClosed(ctx); err != nil {
		return err
	}
	own, err := rec.held.Extent(ctx)
	if err != nil {
		return err
	}
	if own.Last != rec.end {
		return errOutdated
	}
	rec.fenced = true
	if rec.origin.manager.Role.SharesStreams() {
		rec.showStep("waits for the other brokers to send the entries that this one is missing")
		_ = rec.origin.manager.Repairer.RepairMissing(ctx, rec.origin.ID, nil) // the survey finds whatever is left
	}
	return nil
}

// isOutdated reports whether the regions that the log waits for have changed since the run began.
func (rec *recovery) isOutdated() bool {
	confirmers := rec.origin.manager.Confirmations.Required(rec.origin.ID)
	return confirmers != rec.confirmers || !slices.Equal(queriedRegions(rec.origin), rec.regions)
}

// reserveQueryTime leaves the other regions, which are queried last, time to answer, however long the brokers took.
func (rec *recovery) reserveQueryTime() {
	rec.waited = min(time.Since(rec.start), max(rec.origin.openWait()-logs.SlowQueryTimeout, 0))
}

// retry repeats a step that the broker failed to execute. Deciding again instead would start another epoch after the
// incomplete one.
func (rec *recovery) retry(ctx context.Context, work func() (machine.Event, error)) (event machine.Event, err error) {
	for range maxAttempts {
		event, err = work()
		if err == nil || errors.Is(err, errOutdated) || ctx.Err() != nil {
			break
		}
		rec.origin.fail(err)
		sys.Sleep(ctx, retryDelay)
	}
	return event, err
}

// report updates the status, and logs the decision if it is new.
func (rec *recovery) report(decision machine.Decision) {
	text := decision.String()
	rec.show(decision)
	if text == rec.lastLogged {
		return
	}
	if isWait(decision) && time.Since(rec.start) < reportAfter {
		return // a short wait is normal
	}
	rec.lastLogged = text
	rec.origin.Logger.Info("opening", "what", text)
	if isWait(decision) {
		rec.origin.Event(control.LogOpening, text)
	}
}

// reportWarnings tells the operator about replicas that have entries which the recovered log lacks.
func (rec *recovery) reportWarnings() {
	warnings := rec.machine.Warnings()
	if len(warnings) == 0 {
		return
	}
	l := rec.origin
	text := strings.Join(warnings, " ")
	l.Logger.Warn("a replica differs from the recovered log", "what", text)
	// With its own key, the record is not replaced by the progress of the next recovery.
	l.Events.Record(control.Record{Kind: control.LogOpening, Key: l.Key(control.LogOpening) + "/warnings", Log: l.ID.Stream(), Text: text})
}

func isWait(decision machine.Decision) bool {
	_, waits := decision.(machine.Wait)
	return waits
}

// wait queries the regions that have not replied and returns the first event.
func (rec *recovery) wait(ctx context.Context, step machine.Wait) machine.Event {
	if step.NoRecord && rec.origin.overridden.Swap(false) {
		return machine.Override{}
	}
	for _, region := range step.For {
		if q := rec.queries[region]; !q.inFlight && time.Since(q.began) >= q.backoff() {
			rec.ask(ctx, region)
		}
	}
	timer := time.NewTimer(min(rec.origin.Store.Stretched(queryInterval/10), queryInterval))
	defer timer.Stop()
	defer rec.countWait(step.For, time.Now())
	select {
	case a := <-rec.answers:
		q := rec.queries[a.region]
		q.inFlight = false
		q.responded = q.responded || a.isResponse()
		if a.failed && time.Since(q.began) >= q.timeout() {
			q.timeouts++
		}
		rec.queries[a.region] = q
		if a.purged && !slices.Contains(rec.purged, a.region) {
			rec.purged = append(rec.purged, a.region)
		}
		return a.event
	case <-timer.C:
	case <-ctx.Done():
	}
	return machine.Tick{Elapsed: rec.waited}
}

// countWait adds to rec.waited, unless a region has not had the chance to answer because it is busy with the queries of other logs.
func (rec *recovery) countWait(regions []geo.Region, began time.Time) {
	isQueued := func(region geo.Region) bool {
		q := rec.queries[region]
		return q.inFlight && !q.responded && rec.origin.manager.queryLimitOf(region).isBusy()
	}
	if !slices.ContainsFunc(regions, isQueued) {
		// A timer that fires much too late means that this process was stalled, and its queries with it.
		rec.waited += min(time.Since(began), queryInterval)
	}
}

// ask queries a region in the background. There is at most one query per region in flight, and the channel has capacity
// for all of them.
func (rec *recovery) ask(ctx context.Context, region geo.Region) {
	q := rec.queries[region]
	q.began = time.Now()
	q.inFlight = true
	q.sent++
	rec.queries[region] = q
	// The search for holes is only worthwhile if the tail may be lost.
	whole := rec.machine.UncleanReason() != ""
	answers, l := rec.answers, rec.origin
	timeout := min(l.Store.Stretched(q.timeout()), logs.SlowQueryTimeout) // one that expires closes the connection of all others
	send := func() answer {
		a := queryRegion(ctx, l.Log, region, whole, timeout)
		if whole && a.failed {
			// Searching a large log for holes can take longer than any timeout. The region must still be able to report
			// its last offset.
			brief := queryRegion(ctx, l.Log, region, false, timeout)
			a.event, a.purged = brief.event, brief.purged
		}
		return a
	}
	if l.ID.Control() { // the other logs depend on it
		l.manager.Tasks.Go(func() { answers <- send() })
		return
	}
	l.manager.Tasks.Go(func() { answers <- l.manager.queryLimitOf(region).run(ctx, region, send) })
}

// queryRegion queries a region for its last offset and, if whole is set, for its missing offsets.
func queryRegion(ctx context.Context, l *logs.Log, region geo.Region, whole bool, timeout time.Duration) answer {
	ctx, cancel := wan.WithTimeout(ctx, timeout, l.Querier, region)
	defer cancel()
	state, err := mirror.QueryForRecovery(ctx, l.Querier, region, l.ID, whole)
	if err != nil {
		return answer{region: region, event: machine.NoResponse{Region: region, Reason: err.Error()}, failed: true}
	}
	return answer{region: region, event: replyEvent(region, state), failed: state.Problem != "", purged: !state.Purged.IsZero()}
}

func replyEvent(region geo.Region, s mirror.HolderState) machine.Response {
	return machine.Response{
		Region: region, Exists: s.Exists, Extent: s.Extent, Deletions: s.Deletions, LastDeleted: s.LastDeleted, Problem: s.Problem,
		Ready: s.Ready, Scanned: s.Looked, Missing: s.Lacking, Heartbeat: s.HeardByLocalClock(time.Now()),
	}
}

// query is the state of the queries to one region.
type query struct {
	began     time.Time
	inFlight  bool
	responded bool // the region has responded to any of them
	sent      int  // number of queries sent
	timeouts  int  // number of queries that timed out
}

// backoff returns the delay before the next query. Regions often start together, so the first delays are short.
func (q query) backoff() time.Duration { return min(queryInterval/8<<min(q.sent, 3), queryInterval) }

// timeout returns the timeout of the query. Every other one is longer, up to logs.SlowQueryTimeout. The short ones in
// between detect a healed partition quickly, unless ask lengthens them for a node with many logs.
func (q query) timeout() time.Duration {
	if q.timeouts%2 == 0 {
		return logs.QueryTimeout
	}
	return min(logs.QueryTimeout<<min(q.timeouts/2+1, 4), logs.SlowQueryTimeout)
}

// answer is the result of a query.
type answer struct {
	region geo.Region
	event  machine.Event
	failed bool // the query was not fully answered
	purged bool // the region knows of deletions that were made without this origin
}

func (a answer) isResponse() bool {
	_, ok := a.event.(machine.Response)
	return ok
}
