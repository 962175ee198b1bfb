package importer

import (
	"errors"
	"time"
)

// stage is the sending state of a run.
type stage int

const (
	// flowing: lines are sent as fast as the window allows.
	flowing stage = iota
	// settling: after a failure, nothing is sent until all outstanding lines have a reply or time out.
	settling
	// blocked: nothing is outstanding; waiting for a connection or for the backoff to end.
	blocked
	// probing: a single line was sent to test the broker. Otherwise a whole window could be sent to a log that is not
	// ready yet, which would accept only the later lines and so reorder them.
	probing
)

// action is what the sender has to do next.
type action int

const (
	hold       action = iota // wait for the next event
	send                     // send as the window allows
	rewind                   // start a new attempt at the first unsettled line
	sendOne                  // send the first unsettled line
	search                   // search the log for unacknowledged lines
	disconnect               // close the dead connection
	reconnect                // open a connection, then call dialled
	abort
)

const (
	firstBackoff = 100 * time.Millisecond
	maxBackoff   = 2 * time.Second
	probeTimeout = 2 * time.Second
)

// Failures that recovery detects itself.
var (
	errNoReply       = errors.New("the broker does not respond")
	errIndeterminate = errors.New("it is unknown which lines the log has stored")
)

// view is the input of recovery's decisions.
type view struct {
	now       time.Time
	connected bool
	dialling  bool
	// outstanding counts the lines that were sent and have no reply, and open all unsettled lines.
	outstanding, open int
	// needsSearch is set if the next line may have been stored too long ago for the log to deduplicate it.
	needsSearch bool
}

// recovery is a pure state machine that decides when to send, wait and abort. Its inputs are rejected, lost, dialled,
// failed and progress. The caller calls decide after each action until it returns hold, send or abort.
type recovery struct {
	stallTimeout, ackWait time.Duration

	stage   stage
	entered time.Time // when the stage began
	// lastProgress is when a line was last settled, or when sending started.
	lastProgress time.Time
	// stalled is when progress stopped. It is meaningful only outside of flowing.
	stalled time.Time
	retryAt time.Time
	backoff time.Duration
	// reason is the last failure, for error messages.
	reason error
	// rewound and searched record what was done since the stage became blocked. A search allows one line to be sent,
	// even if it took so long that another search would be due.
	rewound, searched bool
}

func (r *recovery) enter(s stage, now time.Time) {
	if r.stage == flowing && s != flowing {
		r.stalled, r.backoff = now, firstBackoff
	}
	r.stage, r.entered = s, now
}

// block delays the next attempt.
func (r *recovery) block(now time.Time, wait time.Duration) {
	r.enter(blocked, now)
	r.retryAt = now.Add(wait)
	r.rewound, r.searched = false, false
}

// failed records a failed retry and increases the backoff.
func (r *recovery) failed(now time.Time, reason error) {
	r.reason = reason
	r.block(now, r.backoff)
	r.backoff = min(2*r.backoff, maxBackoff)
}

// rejected records that a line was not stored although the connection is up.
func (r *recovery) rejected(now time.Time, reason error) {
	switch r.stage {
	case flowing:
		r.reason = reason
		r.enter(settling, now)
	case probing:
		r.failed(now, reason)
	}
}

// lost records that the connection broke, so outstanding lines will get no reply.
func (r *recovery) lost(now time.Time, reason error) {
	r.reason = reason
	if r.stage != blocked {
		r.block(now, firstBackoff)
	}
}

// dialled records the result of a connection attempt.
func (r *recovery) dialled(now time.Time, err error) {
	if err != nil {
		r.failed(now, err)
		return
	}
	r.retryAt, r.backoff = now, firstBackoff
}

// progress records that a line was settled.
func (r *recovery) progress(now time.Time) {
	r.lastProgress, r.stalled = now, now
	if r.stage == probing {
		r.enter(flowing, now)
	}
}

// started records a send while nothing was outstanding.
func (r *recovery) started(now time.Time) { r.lastProgress = now }

// waiting returns how long the run has been stalled, or zero.
func (r *recovery) waiting(now time.Time) time.Duration {
	if r.stage == flowing {
		return 0
	}
	return now.Sub(r.stalled)
}

// decide returns the next action.
func (r *recovery) decide(v view) action {
	if r.waiting(v.now) > r.stallTimeout {
		return abort
	}
	switch r.stage {
	case flowing:
		return r.flow(v)
	case settling:
		return r.settle(v)
	case probing:
		return r.probe(v)
	}
	return r.wait(v)
}

func (r *recovery) ackTimedOut(v view) bool {
	return v.outstanding > 0 && v.now.Sub(r.lastProgress) > r.ackWait
}

func (r *recovery) flow(v view) action {
	switch {
	case r.ackTimedOut(v):
		r.rejected(v.now, errNoReply)
		return r.settle(v)
	case v.needsSearch:
		r.rejected(v.now, errIndeterminate)
		return r.settle(v)
	}
	return send
}

func (r *recovery) settle(v view) action {
	switch {
	case r.ackTimedOut(v) && v.connected:
		r.block(v.now, firstBackoff)
		return disconnect
	case v.outstanding == 0 && r.reason == errIndeterminate:
		r.block(v.now, 0)
	case v.outstanding == 0 || !v.connected:
		r.block(v.now, firstBackoff)
	default:
		return hold
	}
	return r.wait(v)
}

func (r *recovery) wait(v view) action {
	switch {
	case !r.rewound:
		r.rewound = true
		return rewind
	case v.dialling || v.now.Before(r.retryAt):
		return hold
	case !v.connected:
		return reconnect
	case v.open == 0:
		r.enter(flowing, v.now)
		return send
	case v.needsSearch && !r.searched:
		r.searched = true
		return search
	}
	r.enter(probing, v.now)
	return sendOne
}

func (r *recovery) probe(v view) action {
	if v.outstanding > 0 && v.now.Sub(r.entered) <= probeTimeout {
		return hold
	}
	r.failed(v.now, errNoReply)
	if v.outstanding > 0 && v.connected {
		return disconnect
	}
	return hold
}
