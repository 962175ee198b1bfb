package mirror

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
	"geomq/internal/sys"
	"geomq/mirror/internal/holders"
)

// Backoff between sessions with the same holder.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
	// recoveryBackoff applies while the origin is recovering the log. It is cut short when the origin reports that it
	// is ready.
	recoveryBackoff = 5 * time.Second
)

// drainTimeout limits how long a link that has reached LinkConfig.Until waits for further received entries to be
// applied.
const drainTimeout = time.Second

const (
	// slowLag is the lag from which a link looks for a faster holder, unless it waits for its disk or a rate limit for more than
	// maxLocalWait of the time.
	slowLag      = 2500 * time.Millisecond
	maxLocalWait = 0.1
	// lossyFraction is the fraction of retransmitted packets at which a link does not retry a slow origin.
	lossyFraction = 0.005
)

// linkRun is the state of one call of Link.Run. Only its loop touches the Chooser; the session and the queries run in
// other goroutines and report to it.
type linkRun struct {
	link     *Link
	chooser  *holders.Chooser
	noOrigin bool
	// remoteOrigin is set if the origin's path is monitored. A slave must not leave its master for another region's speed.
	remoteOrigin bool
	start        time.Time // time 0 of the Chooser
	events       chan holders.Event
	ended        chan End
	group        sync.WaitGroup
	unanswered   map[geo.Region]int // consecutive unanswered queries

	path       *path              // current session's path; nil between sessions
	opened     time.Time          // time of admission; set by the session, read by the loop between sessions
	stop       context.CancelFunc // ends the current session
	leaving    holders.Reason
	streaming  bool
	resting    bool // as of the last call of progress
	backoff    sys.Backoff
	lastLogged string // holder and cause that were logged last
	haltReason End    // the reason for the halt, if halted
	reached    time.Time
	ahead      time.Time // when the origin began to report an end before the replica's, or zero
	before     uint64    // switches of earlier runs
}

func newLinkRun(l *Link) *linkRun {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &linkRun{
		link: l, noOrigin: l.noOrigin, start: time.Now(), events: make(chan holders.Event, len(l.holders)), ended: make(chan End, 1),
		unanswered: make(map[geo.Region]int), backoff: sys.Backoff{Min: minBackoff, Max: maxBackoff}, before: l.stats.switches.Load(),
		chooser: holders.New(holders.Config{
			Holders: l.holders, NoOrigin: l.noOrigin, NoQueries: l.cfg.Asker == nil, IdleTimeout: peerTimeout(l.cfg.Heartbeat),
			ExtraGrace: time.Duration(l.stretch()-1) * holders.Grace,
		}),
	}
}

func (r *linkRun) now() time.Duration { return time.Since(r.start) }

// loop runs until ctx is cancelled or the replica has reached LinkConfig.Until.
func (r *linkRun) loop(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer r.group.Wait()
	defer cancel()
	r.step(ctx, holders.Tick{})
	timer := time.NewTimer(0)
	defer timer.Stop()
	for !r.done() {
		timer.Reset(r.untilTick())
		select {
		case <-ctx.Done():
			return
		case ev := <-r.events:
			r.step(ctx, ev)
		case end := <-r.ended:
			r.end(ctx, end)
		case <-r.link.originReady:
			r.backoff.Reset() // a session in progress may still fail because the log was closed
			r.step(ctx, holders.OriginReady{})
		case <-timer.C:
			r.step(ctx, holders.Tick{})
		}
	}
}

// untilTick returns the time until the Chooser's next Tick. It may notice the end of a rest late, but the session has its own timeout.
func (r *linkRun) untilTick() time.Duration {
	if r.path != nil && r.resting {
		return untilTick(r.link.cfg.Heartbeat, maxStretch)
	}
	return r.chooser.Next(r.now()) - r.now()
}

// done reports whether the replica has reached LinkConfig.Until.
func (r *linkRun) done() bool {
	until := r.link.cfg.Until
	if until == 0 {
		return false
	}
	r.link.mu.Lock()
	applied, used := r.link.status.Applied, r.link.status.Used
	r.link.mu.Unlock()
	switch {
	case applied < until:
		return false
	case r.reached.IsZero():
		r.reached = time.Now()
	}
	return used == 0 || time.Since(r.reached) > drainTimeout
}

// step passes the session's progress and ev to the Chooser and executes its decisions.
func (r *linkRun) step(ctx context.Context, ev holders.Event) {
	origin := wan.PathOf(r.link.cfg.Dialer, r.link.cfg.Holders[0])
	r.remoteOrigin = origin.Condition != ""
	r.chooser.SetPath(holders.OriginPath{RoundTrip: origin.Latency, Lossy: origin.Retransmitted >= lossyFraction})
	changed := false
	if r.path != nil {
		progress := r.progress()
		changed, r.streaming = progress.Streaming != r.streaming, progress.Streaming
		r.act(ctx, r.chooser.Step(r.now(), progress))
	}
	if reply, ok := ev.(holders.Reply); ok {
		r.unanswered[reply.Holder] = 0
	}
	decision := r.chooser.Step(r.now(), ev)
	r.act(ctx, decision)
	if _, tick := ev.(holders.Tick); !tick || changed || decision.Pull != "" || decision.Leave != "" {
		r.publishView()
	}
}

// publishView makes the Chooser's state available to Status.
func (r *linkRun) publishView() {
	view := r.chooser.View(r.now())
	r.link.stats.switches.Store(r.before + view.Switches)
	r.link.view(view, r.start)
}

func (r *linkRun) act(ctx context.Context, d holders.Decision) {
	for _, to := range d.Query {
		limit := r.link.queryTimeout(r.unanswered[to])
		r.unanswered[to]++
		r.group.Go(func() { r.query(ctx, to, limit) })
	}
	if d.Leave != "" {
		r.leaving = d.Leave
		r.stop()
	}
	if d.Pull != "" {
		r.open(ctx, d.Pull)
	}
	if r.path == nil && r.chooser.Halted() {
		r.link.setState(StateHalted, r.haltReason.Cause, r.haltReason.Text)
		r.link.setMissing(r.haltReason.Missing)
	}
}

// progress returns the state of the current session.
func (r *linkRun) progress() holders.Progress {
	l := r.link
	l.mu.Lock()
	defer l.mu.Unlock()
	lag, _ := l.ends.lag(l.status.Applied, time.Now())
	waitsLocally := l.meter.flow.Unpaid+l.meter.flow.Full > maxLocalWait
	lastSeen := time.Duration(r.path.lastSeen.Load())
	if !l.confirmedAt.IsZero() {
		lastSeen = max(lastSeen, l.confirmedAt.Sub(r.start))
	}
	r.resting = l.status.Resting
	if r.resting {
		lastSeen = r.now()
	}
	return holders.Progress{
		Lagging:   r.remoteOrigin && lag >= slowLag && !waitsLocally,
		Streaming: l.status.State == StateStreaming, Applied: l.status.Applied, Head: l.status.Head.Last,
		Arrived: l.stats.frames.Load() + r.path.parts.Load(), Busy: l.status.Used+l.status.Unpaid > 0, LastSeen: lastSeen,
	}
}

// open starts a session with a holder.
func (r *linkRun) open(ctx context.Context, holder geo.Region) {
	l := r.link
	halted := r.chooser.Halted() // a halted link stays halted until a retry succeeds
	admitted := func() {
		r.opened = time.Now()
		if !halted {
			l.setState(StateConnecting, "", "")
		}
	}
	if r.opened.IsZero() { // later attempts stay in the waiting state until admitted
		admitted()
	}
	l.mu.Lock()
	if l.status.From != holder {
		r.backoff.Reset()
		l.status.RoundTrip = 0
	}
	l.status.From, l.status.Origin = holder, !r.noOrigin && holder == l.cfg.Holders[0]
	l.mu.Unlock()
	log := l.cfg.Logger.With("log", l.cfg.Log.Stream(), "from", holder)
	path := &path{dialer: l.cfg.Dialer, holder: holder, log: log, start: r.start, group: &r.group}
	session, stop := context.WithCancel(ctx)
	r.path = path
	r.stop = stop
	r.opened = time.Now()
	r.leaving = ""
	r.resting = false
	r.group.Go(func() {
		defer stop()
		r.ended <- l.session(session, path, func(initial ReplicaState) { r.reportState(session, initial) }, admitted)
	})
}

// reportState passes the replica's state to the Chooser.
func (r *linkRun) reportState(ctx context.Context, initial ReplicaState) {
	r.link.mu.Lock()
	r.link.status.Applied, r.link.hasPosition = initial.Last, true
	r.link.mu.Unlock()
	r.report(ctx, holders.ReplicaState{Exists: initial.Exists, Last: initial.Last, Epochs: initial.Epochs})
}

func (r *linkRun) report(ctx context.Context, ev holders.Event) {
	select {
	case r.events <- ev:
	case <-ctx.Done():
	}
}

// end handles the end of a session.
func (r *linkRun) end(ctx context.Context, end End) {
	if ctx.Err() != nil {
		return
	}
	elapsed := time.Since(r.opened)
	end = r.confirmAhead(end)
	ended := holders.Ended{Class: classOf(end.Cause), Cause: string(end.Cause) + ": " + end.Text}
	if r.leaving != "" && end.Cause == CauseDone {
		ended = holders.Ended{Class: holders.Left}
		r.path.log.Info("switching to another holder", "reason", string(r.leaving))
	} else {
		ended.Pause = r.failed(end, elapsed)
		if end.Renewed {
			ended.Class, ended.Pause = holders.Renewed, rand.N(minBackoff)
		}
	}
	r.act(ctx, r.chooser.Step(r.now(), r.progress()))
	r.path = nil
	decision := r.chooser.Step(r.now(), ended)
	switch {
	case r.chooser.Halted(): // act records the reason
	case ended.Class == holders.Left:
		r.link.setState(StateWaiting, "", "")
	default:
		r.link.setState(StateWaiting, end.Cause, end.Text)
	}
	r.act(ctx, decision)
	r.publishView()
}

// confirmAhead returns end, but downgrades CauseAhead from the origin to a transient error until it has persisted for
// tailTimeout.
func (r *linkRun) confirmAhead(end End) End {
	r.link.mu.Lock()
	origin := r.link.status.Origin
	r.link.mu.Unlock()
	if end.Cause != CauseAhead || !origin {
		r.ahead = time.Time{}
		return end
	}
	if r.streaming || r.ahead.IsZero() {
		r.ahead = time.Now()
	}
	if time.Since(r.ahead) < tailTimeout {
		end.Cause, end.Text = CauseLocal, fmt.Sprintf("%s does not yet show all entries that the replica received from it: retrying", r.path.holder)
	}
	return end
}

// failed counts and logs the cause of a failed session, and returns the delay before the next session with the same
// holder.
func (r *linkRun) failed(end End, elapsed time.Duration) time.Duration {
	r.link.stats.refuse(end.Cause)
	if end.Cause.Halts() {
		r.haltReason = end
	}
	if elapsed > 10*maxBackoff {
		r.backoff.Reset()
		r.lastLogged = ""
	}
	if what := string(r.path.holder) + string(end.Cause); what != r.lastLogged { // once per cause, not per attempt
		r.lastLogged = what
		r.path.log.Warn("link ended, reconnecting", "cause", end.Cause, "reason", end.Text)
	}
	// Time spent waiting for a reply counts towards the backoff.
	half := r.backoff.Next() / 2
	wait := max(half+rand.N(half+1)-elapsed, rand.N(minBackoff))
	if r.path.holder == r.link.cfg.Holders[0] && r.link.OriginRecovering() {
		return recoveryBackoff
	}
	return wait
}

// query queries a holder's state.
func (r *linkRun) query(ctx context.Context, to geo.Region, limit time.Duration) {
	attempt, err := r.link.cfg.Admission.admit(ctx, destination{holder: to, query: true})
	if err != nil {
		return // the run is over
	}
	queryCtx, cancel := wan.WithTimeout(ctx, limit, r.link.cfg.Asker, to)
	defer cancel()
	state, trip, err := QueryHolder(queryCtx, r.link.cfg.Asker, to, r.link.cfg.Log, r.link.cfg.To)
	attempt.end(err == nil)
	if err != nil {
		r.report(ctx, holders.Unreachable{Holder: to})
		return
	}
	r.report(ctx, holders.Reply{
		Holder: to, Ready: state.Exists && state.Ready, First: state.Extent.First, Last: state.Extent.Last,
		Time: state.Extent.LastTime, Epochs: state.Extent.Epochs, RoundTrip: trip,
	})
}

// queryTimeout returns the timeout of a query, given the number of consecutive unanswered ones.
func (l *Link) queryTimeout(unanswered int) time.Duration {
	full := peerTimeout(l.cfg.Heartbeat)
	if unanswered%rareLongAttemptEvery == rareLongAttemptEvery-1 {
		return full
	}
	return min(time.Duration(l.stretch())*handshakeTimeout, full)
}
