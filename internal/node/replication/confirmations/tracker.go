package confirmations

import (
	"slices"
	"time"

	"geomq/broker/store/publish"
	"geomq/configs"
	"geomq/geo"
)

// maxHeldBytes limits the memory of a CommitLog's held acknowledgements. It is enough for about 80,000 of them. Messages
// that already wait for their commit are still stored and held.
const maxHeldBytes = 16 << 20

// policy is the configuration of a tracker.
type policy struct {
	configs.Confirm
	others []geo.Region // the regions that may confirm
	// flush is set if a replica counts only if it syncs its entries to disk.
	flush bool
	// silence is how long a replica's report counts. The replica may have lost its disk since.
	silence time.Duration
	// admittedUntil ends an operator's permission to continue asynchronously.
	admittedUntil time.Time
}

// allowsAsync reports whether the log may acknowledge messages while too few regions confirm them.
func (p *policy) allowsAsync(now time.Time) bool {
	return p.Fallback == configs.FallbackAsync || now.Before(p.admittedUntil)
}

// report is a replica's position, as its link has reported it.
type report struct {
	region geo.Region
	last   geo.Offset
	// opening is set at the start of a link's session. Only then can a replica be shorter than before.
	opening bool
	flushed bool
}

// replica is the latest knowledge about one region.
type replica struct {
	last    geo.Offset
	flushed bool
	at      time.Time
}

type heldAck struct {
	publish.HeldAck
	at time.Time
}

// obstacle is the reason why a log does not accept a publish.
type obstacle int

const (
	noObstacle obstacle = iota
	// unreachable means that too few regions have reported recently.
	unreachable
	// lagging means that an acknowledgement has timed out, and the replicas have not reached it yet.
	lagging
	// overloaded means that too many acknowledgements are held.
	overloaded
)

// tracker decides when the acknowledgements of one CommitLog are released. It has no clock, does no I/O, and is not
// safe for concurrent use.
type tracker struct {
	policy
	delivery
	replicas map[geo.Region]replica
	// waitingSince is when the replicas were first able to connect. They count as reachable for policy.silence after it.
	waitingSince time.Time
	// async is set while acknowledgements are not held.
	async bool

	held      []heldAck // in order of arrival
	heldBytes int
	// acknowledged is the highest offset that a confirmation has released, and overdue the highest that has timed out.
	acknowledged, overdue geo.Offset
	// lagBegan and lagSeen are the first and the last time at which replicas were lagging, without a longer pause than
	// lagMemory in between.
	lagBegan, lagSeen time.Time
}

// counts reports whether a region's replica can confirm messages.
func (t *tracker) counts(region geo.Region) bool {
	r, known := t.replicas[region]
	return known && (r.flushed || !t.flush)
}

// confirming returns the regions whose replicas currently confirm messages.
func (t *tracker) confirming(now time.Time) (regions []geo.Region) {
	for _, region := range t.others {
		if t.isConfirming(region, now) {
			regions = append(regions, region)
		}
	}
	return regions
}

func (t *tracker) isConfirming(region geo.Region, now time.Time) bool {
	return t.counts(region) && now.Sub(t.replicas[region].at) < t.silence
}

// confirmed returns the last offset that enough regions have reported recently. ok is false if too few have reported.
func (t *tracker) confirmed(now time.Time) (last geo.Offset, ok bool) {
	return t.reached(func(region geo.Region) bool { return t.isConfirming(region, now) })
}

// replicated is like confirmed, but includes the regions that have fallen silent since.
func (t *tracker) replicated() (last geo.Offset, ok bool) { return t.reached(t.counts) }

// reached returns the last offset that enough of the selected regions have.
func (t *tracker) reached(selected func(geo.Region) bool) (last geo.Offset, ok bool) {
	ends := make([]geo.Offset, 0, 8)
	for _, region := range t.others {
		if selected(region) {
			ends = append(ends, t.replicas[region].last)
		}
	}
	if !t.Enabled() || len(ends) < t.Regions {
		return 0, false
	}
	slices.Sort(ends)
	return ends[len(ends)-t.Regions], true
}

// outage returns why messages cannot be confirmed in time, or noObstacle.
func (t *tracker) outage(now time.Time) obstacle {
	confirmed, ok := t.confirmed(now)
	connecting := now.Sub(t.waitingSince) < t.silence && len(t.others) >= t.Regions
	switch {
	case !t.Enabled():
		return noObstacle
	case !ok && !connecting:
		return unreachable
	case confirmed < t.overdue:
		return lagging
	}
	return noObstacle
}

// admit returns why a new message must not be stored, or noObstacle.
func (t *tracker) admit(now time.Time) obstacle {
	if t.heldBytes >= maxHeldBytes {
		return overloaded
	}
	if t.allowsAsync(now) {
		return noObstacle
	}
	return t.outage(now)
}

// isAsync reports whether acknowledgements are released without a confirmation.
func (t *tracker) isAsync(now time.Time) bool {
	return !t.Enabled() || (t.async && t.allowsAsync(now))
}

// hold keeps an acknowledgement, unless it may be sent at once.
func (t *tracker) hold(ack publish.HeldAck, now time.Time) (held bool) {
	if t.isAsync(now) {
		return false
	}
	if ack.Offset <= t.acknowledged { // a duplicate, whose original is usually confirmed
		if confirmed, _ := t.confirmed(now); ack.Offset <= confirmed {
			return false
		}
	}
	t.held = append(t.held, heldAck{ack, now})
	t.heldBytes += ack.Size()
	return true
}

// observe records the position of a replica.
func (t *tracker) observe(r report, now time.Time) {
	if !slices.Contains(t.others, r.region) {
		return
	}
	if t.outage(now) != noObstacle {
		t.interruptedAt = now
	}
	if !r.opening { // the session of a former leader in that region may still be reporting
		r.last = max(r.last, t.replicas[r.region].last)
	}
	if t.replicas == nil {
		t.replicas = map[geo.Region]replica{}
	}
	t.replicas[r.region] = replica{last: r.last, flushed: r.flushed, at: now}
}

// advance removes and returns the acknowledgements that may be sent, and those that have timed out.
func (t *tracker) advance(now time.Time) (released, expired []heldAck) {
	if t.isAsync(now) {
		return t.take(len(t.held)), nil
	}
	confirmed, _ := t.confirmed(now)
	t.acknowledged = max(t.acknowledged, confirmed)
	if t.interruptedAt.IsZero() {
		t.deliverable = max(t.deliverable, confirmed)
	}
	released = t.takeWhile(func(ack *heldAck) bool { return ack.Offset <= confirmed })

	for i := 0; i < len(t.held) && now.Sub(t.held[i].at) >= t.Timeout; i++ {
		t.overdue = max(t.overdue, t.held[i].Offset)
	}
	expired = t.takeWhile(func(ack *heldAck) bool { return now.Sub(ack.at) >= t.holdLimit(now) })
	if len(expired) > 0 {
		t.timedOutAt = now
	}
	if t.outage(now) == lagging {
		if now.Sub(t.lagSeen) > t.lagMemory() {
			t.lagBegan = now
		}
		t.lagSeen = now
	}
	return released, expired
}

// isSlow reports whether the replicas lag persistently. Behind a link that is too slow, a log alternates between refusing
// messages, and storing messages that will time out. Most publishes fail in both phases.
func (t *tracker) isSlow(now time.Time) bool {
	return now.Sub(t.lagSeen) <= t.lagMemory() && t.lagSeen.Sub(t.lagBegan) >= t.Timeout
}

// lagMemory is the time in which producers retry, and their messages time out again.
func (t *tracker) lagMemory() time.Duration { return 2*t.Timeout + time.Second }

// holdLimit returns how long an acknowledgement is held. If the log may continue asynchronously, its leader needs time to
// record that after the first timeout, and producers should not fail meanwhile.
func (t *tracker) holdLimit(now time.Time) time.Duration {
	if t.allowsAsync(now) {
		return 2 * t.Timeout
	}
	return t.Timeout
}

// nextTimeout returns how soon advance must be called if no replica reports. ok is false if nothing is held.
func (t *tracker) nextTimeout(now time.Time) (wait time.Duration, ok bool) {
	if len(t.held) == 0 {
		return 0, false
	}
	waited := now.Sub(t.held[0].at)
	if waited < t.Timeout {
		return t.Timeout - waited, true
	}
	return t.holdLimit(now) - waited, true
}

func (t *tracker) takeWhile(match func(*heldAck) bool) []heldAck {
	n := 0
	for n < len(t.held) && match(&t.held[n]) {
		n++
	}
	return t.take(n)
}

// take removes the oldest n acknowledgements. The result is not overwritten by later calls.
func (t *tracker) take(n int) []heldAck {
	taken := t.held[:n:n]
	t.held = t.held[n:]
	for _, ack := range taken {
		t.heldBytes -= ack.Size()
	}
	return taken
}
