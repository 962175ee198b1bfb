package holders

import (
	"time"

	"geomq/geo"
)

// never is earlier than any other time.
const never = -time.Hour

// candidate is the known state of one holder.
type candidate struct {
	region geo.Region

	querying bool          // a query is in flight
	queried  time.Duration // when the latest query was sent
	applied  geo.Offset    // the replica's last offset at that time
	at       time.Duration // when the last query was answered or timed out
	replied  bool          // the last query was answered
	reply    Reply
	good     int // origin only: consecutive replies in favour of failing back
	short    int // origin only: consecutive replies that end before the replica

	failed       int           // consecutive sessions without progress
	retry        time.Duration // earliest time for the next session
	avoidedUntil time.Duration
	avoided      string // human-readable reason
	class        Class  // class of the failure for which it is avoided

	ahead      ahead
	throughput throughput
}

// ahead tracks how long a candidate has been ahead of the current holder.
type ahead struct {
	mark  geo.Offset // the candidate's last offset at since; 0 once the current holder has caught up
	since time.Duration
	far   int // consecutive replies that were MaxLagEntries ahead
}

// answer compares a candidate's last offset with the current holder's position.
func (a *ahead) answer(now time.Duration, last, position geo.Offset) {
	if last > position && a.mark == 0 {
		a.mark, a.since = last, now
	}
	if last >= position+MaxLagEntries {
		a.far++
	} else {
		a.far = 0
	}
}

// advance records the current holder's position.
func (a *ahead) advance(position geo.Offset) {
	if a.mark <= position {
		a.mark = 0
	}
}

// leads reports whether the link should switch to the candidate.
func (a *ahead) leads(now time.Duration) bool {
	farAhead := a.far >= maxFarReplies
	longAhead := a.mark > 0 && now-a.since >= MaxLagDuration
	return farAhead || longAhead
}

func (d *candidate) avoid(until time.Duration, why string, class Class) {
	d.avoidedUntil = until
	d.avoided = why
	d.class = class
}

func (d *candidate) isAvoided(now time.Duration) bool { return now < d.avoidedUntil }

// fresh reports whether the holder's last reply is still valid.
func (d *candidate) fresh(now time.Duration) bool { return d.replied && now-d.at <= ReplyTTL }

// ready reports whether the holder recently said that it serves the log.
func (d *candidate) ready(now time.Duration) bool { return d.fresh(now) && d.reply.Ready }

// forget discards the replies from before a failure.
func (d *candidate) forget() {
	d.replied = false
	d.good = 0
	d.short = 0
}

// answer records the holder's reply.
func (d *candidate) answer(now time.Duration, reply Reply) {
	d.querying = false
	d.at = now
	d.replied = true
	d.reply = reply
	switch {
	case !reply.Ready:
		d.good = 0
		d.short = 0
		d.failed = 0 // the holder does not serve the log yet, which explains its failed sessions
		return
	case reply.Last >= d.applied:
		d.short = 0
	default:
		// A reply may be stale. If the origin keeps ending before the replica, a session must be opened to detect the
		// divergence and halt the link.
		d.short++
		if d.short < maxShortReplies {
			return
		}
	}
	d.good++
}

func (d *candidate) timedOut(now time.Duration) {
	d.querying, d.at = false, now
	d.forget()
}
