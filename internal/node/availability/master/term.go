package master

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
)

// submitDelayPerLog is how long requests for reservations are collected, for each log of the term. A submission names all
// logs, so one for each request would take quadratic time.
const submitDelayPerLog = 20 * time.Microsecond

// term is the state of a term in which this node is, or is becoming, master: the reservations requested for each log,
// and those that a majority has stored. A zero id means no term.
type term struct {
	*shared
	own *ownLogs

	// submitting keeps requests in order. The election ignores a Raise that overtakes the term's Ready.
	submitting sync.Mutex

	mu        sync.Mutex // guards the fields below
	id        vote.Term
	epoch     uint64 // number of the epochs that the term opens
	plans     map[string]vote.Plan
	wanted    map[string]vote.Position // requested reservations, by log
	deferred  map[string]bool          // logs for which the lease does not wait
	requested bool                     // all other logs have requested a reservation
	scheduled bool                     // a call of submit is due
	granted   map[string]vote.Position // reservations stored by a majority
	exhausted map[string]geo.Offset    // the offset for which a producer waits, by log
	serves    bool                     // the election has reported a valid lease
	changed   chan struct{}            // closed when granted or serves changes
	inherited *doubleWrite             // the last master's record about this node, or nil
}

// begin starts a new term, which serves once its lease is granted.
func (t *term) begin(opening vote.Opening) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.id = opening.Term
	t.requested = false
	t.scheduled = false
	t.serves = false
	t.plans = map[string]vote.Plan{}
	t.wanted = map[string]vote.Position{}
	t.deferred = map[string]bool{}
	t.granted = nil
	t.exhausted = map[string]geo.Offset{}
	for _, plan := range opening.Plans {
		t.plans[plan.Log] = plan
		t.epoch = plan.Table.Latest().Number
	}
}

// extend lets this node serve if a belongs to the current term, and reports whether it does.
func (t *term) extend(a vote.Extend) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.Term != t.id {
		return false
	}
	t.serves, t.granted = true, map[string]vote.Position{}
	for _, r := range a.Positions {
		t.granted[r.Log] = r
	}
	t.notify()
	return true
}

func (t *term) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.serves, t.id = false, vote.Term{}
	t.notify()
}

// notify requires mu to be held.
func (t *term) notify() {
	close(t.changed)
	t.changed = make(chan struct{})
}

// now reports whether the node serves, and returns a channel that is closed on a change.
func (t *term) now() (serves bool, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.serves, t.changed
}

// Permit returns an error if this node must not accept producers. The broker calls it under the lock that shut takes,
// so no producer is admitted after shut.
func (t *term) Permit() error {
	if serves, _ := t.now(); !serves {
		return fmt.Errorf("%s is no longer master of %s", t.Config.Node, t.Config.Region)
	}
	return nil
}

// Epoch returns the number of the epochs that the current term opens. Slaves reject lower ones.
func (t *term) Epoch() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.epoch
}

// FillFacts implements logs.Role. It supplies the log's next epoch, the epochs that earlier masters could have opened, and
// the offsets that they could have used.
func (t *term) FillFacts(f *checkpoint.Facts) {
	t.fillFromPlan(f)
	if f.Confirmers > 0 {
		t.deferReservation(f.Log)
	}
}

func (t *term) fillFromPlan(f *checkpoint.Facts) {
	t.mu.Lock()
	plan, planned := t.plans[f.Log.Stream()]
	_, reserved := t.wanted[f.Log.Stream()]
	t.mu.Unlock()
	if planned && reserved && f.TailSafe && !f.Fresh { // this term has opened the log before a reload closed it
		return
	}
	if !planned { // the log is new, or was closed before the region elected masters
		if g, _ := t.Queues.Known(f.Log.Log, f.Log.Origin); g.Number == 0 { // otherwise the queue gets an epoch with its generation
			f.MinEpoch, f.Hint = t.Epoch(), t.Epoch()
		}
		return
	}
	next := plan.Table.Latest()
	f.MinEpoch = next.Number
	f.Hint = next.Number
	f.Opened = plan.Table[:max(len(plan.Table)-1, 0)]
	for _, s := range plan.Sources {
		if string(s.Peer) != t.Config.Node {
			f.Others = append(f.Others, geo.Region(s.Peer))
			f.Nodes = append(f.Nodes, geo.Region(s.Peer))
		}
	}
	// The voters' state is newer than this node's checkpoint, which dates from its own last term. After a restore they
	// have none, and the checkpoint has the higher ceiling. The voters' volumes may also have been reverted together with this
	// one, so f.Unverified applies to their state too.
	own := f.Checkpoint
	followed := f.TailSafe || checkpoint.CauseOf(f.UncleanReason) == checkpoint.HandedOver
	f.Margin, f.Checkpoint = vote.MinMargin, checkpoint.Bounds{}
	if used := next.First - 1; own.Stale && own.Ceiling > used {
		f.Checkpoint = own
	} else if used > vote.MinMargin {
		// After a restore, the voters know only the ends of the restored copies.
		stale := own.Stale && !followed
		f.Checkpoint = checkpoint.Bounds{Known: true, Ceiling: used - vote.MinMargin, Stale: stale}
	}
	complete := hasAllEntries(f, own, t.election.FinalEnds(f.Log.Stream()))
	if followed && t.wasDoubled(f) {
		complete = true
	}
	f.Checkpoint.Flushed = complete
	if f.Fresh {
		return
	}
	// Do not wait for slow nodes unless this node's own disk may have lost data.
	if followed {
		if complete {
			f.Confirmers = 0
		}
		f.TailSafe = false
		f.UncleanReason = checkpoint.HandedOver.Reason()
		f.RecoveryTimeout = f.QueryTimeout
		f.RestoredFrom, f.Backup = time.Time{}, false // this copy has followed a master since
	}
}

// hasAllEntries reports whether a copy provably has every entry that earlier masters have acknowledged. own is this
// node's checkpoint, and finalEnds are the ends that other masters announced when they resigned.
func hasAllEntries(f *checkpoint.Facts, own checkpoint.Bounds, finalEnds []vote.Position) bool {
	last := f.Opened.Latest()
	if f.Own.Epochs.Latest() != last {
		return false
	}
	// Only a master advances its checkpoint, and each term has its own epochs. So this node has written the last one.
	if f.TailSafe && own.Known && !own.Stale && own.Seen+1 >= last.First {
		return f.Own.Last >= own.Seen
	}
	return slices.ContainsFunc(finalEnds, func(end vote.Position) bool {
		return end.Log == f.Log.Stream() && end.Epochs.Latest() == last && end.Offset <= f.Own.Last
	})
}

// deferReservation lets the term begin without a log that may wait for other regions indefinitely. The voters keep the
// log's previous reservation until it requests a new one.
func (t *term) deferReservation(id geo.CommitLog) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deferred[id.Stream()] = true
	if !t.requested {
		t.schedule()
	}
}

// Reserve implements logs.Role. It blocks until a majority of the voters has stored the log's epochs and a reservation
// beyond last. The first call of a term also waits for the lease, which needs all logs that are not deferred.
func (t *term) Reserve(ctx context.Context, id geo.CommitLog, epochs geo.Epochs, last geo.Offset) error {
	want := reachOf(id, epochs, last+minReserve)
	if err := t.want(want); err != nil {
		return fmt.Errorf("the voters for the master of %s %w", id.Origin, err)
	}
	for {
		t.mu.Lock()
		have := t.granted[want.Log]
		serves := t.serves
		changed := t.changed
		t.mu.Unlock()
		if serves && have.Offset > last && have.Epochs.Latest().Number >= want.Epochs.Latest().Number {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Reserved implements broker.Config.Reserved. A message that needs an offset beyond the reservation waits for raise to
// extend it. Once the term has ended, no reservation can follow.
func (t *term) Reserved(id geo.CommitLog, next geo.Offset) bool {
	stream := id.Stream()
	t.mu.Lock()
	defer t.mu.Unlock()
	granted, limited := t.granted[stream]
	if !limited || next <= granted.Offset {
		return true // a log admits producers only after Reserve, so one without a reservation does not need any
	}
	if !t.serves {
		return false
	}
	t.exhausted[stream] = next
	return false
}

// want requests a larger reservation for a log. It fails only for a new log, if the voters have no room for it.
func (t *term) want(r vote.Position) error {
	limit, why := t.election.limit()
	t.mu.Lock()
	defer t.mu.Unlock()
	before, ok := t.wanted[r.Log]
	if ok && before.Offset >= r.Offset && before.Epochs.Latest().Number >= r.Epochs.Latest().Number {
		return nil
	}
	// Each request names all logs. With one too many, the voters would ignore every further request, and the producers
	// of all logs would stop at their reservations.
	if !ok && len(t.wanted) >= limit {
		return fmt.Errorf("cannot track more queues and logs: %s", cmp.Or(why, "use fewer"))
	}
	t.wanted[r.Log] = r
	t.schedule()
	return nil
}

// schedule arranges a call of submit, unless one is due. mu must be held.
func (t *term) schedule() {
	if t.scheduled {
		return
	}
	t.scheduled = true
	id := t.id
	logs := max(len(t.plans), len(t.wanted))
	time.AfterFunc(time.Duration(logs)*submitDelayPerLog, func() { t.submit(id) })
}

// submit passes the wanted reservations to the election once they are complete, unless the term has ended.
func (t *term) submit(id vote.Term) {
	t.submitting.Lock()
	defer t.submitting.Unlock()
	t.mu.Lock()
	if t.id != id || id == (vote.Term{}) {
		t.mu.Unlock()
		return
	}
	t.scheduled = false
	positions := slices.Collect(maps.Values(t.wanted))
	requested := t.requested
	complete := requested || t.complete()
	t.requested = complete
	t.mu.Unlock()
	switch {
	case requested:
		t.election.Submit(vote.Raise{Positions: positions})
	case complete:
		t.election.Submit(vote.Ready{Term: id, Positions: positions})
	}
}

// complete reports whether all planned logs have requested a reservation, or are deferred. mu must be held.
func (t *term) complete() bool {
	return !slices.ContainsFunc(t.own.all(), func(l *ownLog) bool {
		_, planned := t.plans[l.ID.Stream()]
		_, requested := t.wanted[l.ID.Stream()]
		return planned && !requested && !t.deferred[l.ID.Stream()]
	})
}

// WhileLeader implements logs.Role.
func (t *term) WhileLeader(ctx context.Context, work func(context.Context)) {
	for ctx.Err() == nil {
		serves, changed := t.now()
		if serves {
			t.untilLost(ctx, work)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (t *term) untilLost(ctx context.Context, work func(context.Context)) {
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer stop()
		for serves, changed := t.now(); serves && ctx.Err() == nil; serves, changed = t.now() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	work(ctx)
	<-ctx.Done() // work may return early
	watching.Wait()
}
