package gateway

import (
	"slices"
	"time"

	"geomq/geo/states"
)

const (
	// probation is how long a backend must be healthy after its first failure before it is up again. Each further
	// failure doubles it, up to maxProbation.
	probation    = 2 * time.Second
	maxProbation = time.Minute
	// failureResetAfter is the healthy period after which earlier failures are forgotten.
	failureResetAfter = 10 * time.Minute
	// busyFactor times DeadAfter is how long a backend may miss probes while it still sends data to clients. Data that
	// was buffered when it died can delay detection by at most that long.
	busyFactor = 4
	// smoothing is the weight of the newest sample in the round-trip time average.
	smoothing = 0.25
)

// health tracks one backend. Its durations exclude time during which the gateway was paused.
type health struct {
	Entry
	listed       bool
	answeredOnce bool          // has ever answered a probe
	silent       time.Duration // time since the last reply, or since it was listed
	idle         time.Duration // time since it last sent data to clients, or since it was listed
	// refused and missed are cleared by the next answer.
	refused, missed string
	leaving         bool // in lame duck mode
	stopping        bool // its node is shutting down
	failures        int
	healthy         time.Duration // time since its last failure
	rtt             time.Duration // smoothed, or 0 if unknown
	ready           readiness
	answers         answerSet
	// The next three fields are updated at each Tick. trouble is that of answers, and avoided is set if another region serves
	// all logs better. reserve overrides a Standing of Draining; see masterIsTroubled.
	trouble string
	avoided bool
	reserve bool
	// lease is the lease expiry that the backend reported, or zero. awake is how long it has answered probes since the
	// expiry.
	lease time.Time
	awake time.Duration

	state State
	// shown is the state for operators, which is StateUnready while the backend is avoided. why and since belong to it.
	shown State
	why   string
	since time.Time

	open, ending int     // open connections, and those being closed
	allowance    float64 // token bucket for graceful closes
}

// readiness debounces the responses of the admin API. The first applies at once; a change applies after it has lasted
// for the hysteresis period.
type readiness struct {
	known     bool
	latest    bool
	stableFor time.Duration
	accepted  bool
	why       string
}

func (r *readiness) report(ready bool, why string) {
	if !r.known {
		*r = readiness{known: true, latest: ready, accepted: ready, why: why}
		return
	}
	if r.latest != ready {
		r.latest, r.stableFor = ready, 0
	}
	if !ready {
		r.why = why
	}
}

func (r *readiness) advance(elapsed, hysteresis time.Duration) {
	r.stableFor += elapsed
	if r.stableFor >= hysteresis {
		r.accepted = r.latest
	}
}

func (r *readiness) refuses() bool { return r.known && !r.accepted }

// updateReadiness records a response from the backend's admin API.
func (h *health) updateReadiness(e Readiness) {
	h.ready.report(e.Ready, e.Why)
	h.answers.update(e)
	h.lease, h.awake = e.Until, 0
	h.stopping = e.Stopping
}

// lapsed reports whether the backend's write lease has expired. A self-reported lease expires only if the backend also
// misses probes: a backend that answers them is running and enforces its own lease, however slow its admin API is.
func (h *health) lapsed(now time.Time, opts Options) bool {
	if !h.Until.IsZero() {
		return !now.Before(h.Until)
	}
	return !h.lease.IsZero() && !now.Before(h.lease) && (h.state == StateLapsed || h.silent >= opts.DeadAfter/2)
}

// advance accounts for elapsed time. Lease expiry protects against a master that resumes after a pause. A backend that
// has answered probes for DeadAfter since the expiry is running, and only its admin API is unreachable, so the lease is
// cleared.
func (h *health) advance(elapsed time.Duration, opts Options) {
	if h.state == StateLapsed && h.silent < opts.DeadAfter/2 {
		h.awake += elapsed
	}
	if h.awake >= opts.DeadAfter {
		h.lease, h.awake = time.Time{}, 0
	}
	if h.listed { // unlisted backends are not probed
		h.silent += elapsed
		h.idle += elapsed
	}
	h.ready.advance(elapsed, opts.DeadAfter)
	h.answers.clock += elapsed
	switch h.state {
	case StateUp, StateRecovering, StateReturning, StateUnready:
		h.healthy += elapsed
	}
	if h.healthy >= failureResetAfter {
		h.failures = 0
	}
	h.allowance = min(h.allowance+opts.Rate*elapsed.Seconds(), max(1, opts.Rate))
}

func (h *health) answered(e Answered) {
	h.answeredOnce = true
	h.silent = 0
	h.refused = ""
	h.missed = ""
	h.leaving = e.Leaving
	switch {
	case e.RoundTrip == 0: // not measured
	case h.rtt == 0:
		h.rtt = e.RoundTrip
	default:
		h.rtt += time.Duration(smoothing * float64(e.RoundTrip-h.rtt))
	}
}

// evaluate returns the backend's current state and a human-readable reason.
func (h *health) evaluate(now time.Time, opts Options) (State, string) {
	switch {
	case h.Standing == Fenced:
		return StateFenced, orElse(h.Why, "it is fenced")
	case h.lapsed(now, opts):
		return StateLapsed, "its lease has not been renewed"
	case h.dead(opts) && (h.answeredOnce || h.refused == ""):
		return StateDead, h.deadReason(opts)
	case !h.listed:
		return StateDraining, "it is no longer listed"
	case h.Standing == Draining && !h.reserve:
		return StateDraining, orElse(h.Why, "it is being drained")
	case h.leaving || h.stopping:
		return StateDraining, "its server is shutting down"
	case h.refused != "":
		return StateRefusing, h.refused
	case !h.answeredOnce:
		return StateUnknown, "no probe has been answered yet"
	case h.ready.refuses():
		return StateUnready, orElse(h.ready.why, "its node is not ready")
	case h.Standing == Returning:
		return StateReturning, orElse(h.Why, "its region is still catching up")
	case h.healthy < h.probation():
		return StateRecovering, "it must stay healthy for " + h.probation().String()
	case h.missed != "":
		return StateSuspect, h.missed
	case h.silent >= max(opts.DeadAfter/2, h.rtt*5/4): // without credentials, each probe takes a whole handshake
		return StateSuspect, "a probe is unanswered"
	}
	return StateUp, h.trouble
}

// dead reports whether the backend has been unresponsive for too long. An overloaded backend answers probes late but
// keeps serving; moving its clients would make them resend messages that it has already stored.
func (h *health) dead(opts Options) bool {
	timeout := h.deadAfter(opts)
	return h.silent >= timeout && (h.idle >= timeout || h.silent >= busyFactor*timeout)
}

// deadAfter returns the silence after which the backend is dead. A distant one gets the time for two probes.
func (h *health) deadAfter(opts Options) time.Duration {
	return max(opts.DeadAfter, 2*h.rtt.Round(time.Millisecond))
}

// deadReason explains why the backend is considered dead.
func (h *health) deadReason(opts Options) string {
	text := "no probe has been answered for " + h.deadAfter(opts).String()
	if why := orElse(h.refused, h.missed); why != "" {
		text += ": " + why
	}
	return text
}

// probation returns how long the backend must be healthy, given its number of failures.
func (h *health) probation() time.Duration {
	if h.failures == 0 {
		return 0
	}
	return min(probation<<min(h.failures-1, 10), maxProbation)
}

// updateState re-evaluates the state and counts failures. It returns the previous shown state.
func (h *health) updateState(now time.Time, opts Options) (from State, changed bool) {
	to, why := h.evaluate(now, opts)
	if isFailed(to) && !isFailed(h.state) && h.answeredOnce {
		h.failures++
	}
	if isFailed(to) {
		h.healthy = 0
		h.stopping = false // it has stopped
	}
	h.state = to
	if h.avoided && to.tier() < 2 {
		to, why = StateUnready, h.trouble
	}
	from = h.shown
	h.why = why
	if to != from {
		h.shown, h.since = to, now
	}
	return from, to != from
}

// responds reports whether the backend may take clients, although its node may not be ready.
func (h *health) responds() bool { return h.state.tier() <= 2 }

// evicts reports whether the backend's clients must leave, whatever logs they use.
func (h *health) evicts() bool { return h.state == StateDead || h.state.tier() == never }

// reportsState reports whether the backend itself gives one of these states for its region.
func (h *health) reportsState(among ...states.State) bool {
	return h.answers.detailed && slices.Contains(among, h.answers.report.State)
}

// equivalent reports whether h is as good a choice as other.
func (h *health) equivalent(other *health) bool {
	return h == other || (h.Region == other.Region && h.state.tier() == 0)
}

// take counts up to wanted connections as closing, within the rate limit, and returns their number.
func (h *health) take(wanted int) int {
	count := max(min(wanted, int(h.allowance)), 0)
	h.allowance -= float64(count)
	h.ending += count
	return count
}

func isFailed(s State) bool { return s == StateDead || s == StateRefusing }

func orElse(text, otherwise string) string {
	if text == "" {
		return otherwise
	}
	return text
}
