package holders

import (
	"time"

	"geomq/geo"
	"geomq/geo/wan"
)

// decide returns the decision for the current state.
func (c *Chooser) decide(now time.Duration) Decision {
	var d Decision
	switch {
	case c.leaving != "":
	case c.current != nil:
		c.leaving = c.leave(now)
		d.Leave = c.leaving
	default:
		if next := c.pick(now); next != nil {
			c.open(now, next)
			d.Pull = next.region
		}
	}
	d.Query = c.dueQueries(now)
	return d
}

func (c *Chooser) open(now time.Duration, next *candidate) {
	c.current = next
	c.leaving = ""
	c.next = nil
	c.session = Progress{LastSeen: now, Applied: c.applied, Arrived: c.session.Arrived}
	c.opened = now
}

// pick returns the holder to open a session with, or nil.
func (c *Chooser) pick(now time.Duration) *candidate {
	o := c.origin
	if d := c.next; d != nil {
		if now < d.retry {
			return nil
		}
		return d
	}
	if c.halted && !c.originMissing(now) {
		return c.retryTarget(now)
	}
	if o != nil && c.originUsable(now) {
		return c.retryTarget(now)
	}
	if c.settled(now) {
		if relay := c.relay(now); relay != nil && !c.idle(now, relay) {
			return relay
		}
		if c.originMissing(now) && !c.halted {
			c.halt(now)
		}
	}
	if o == nil || now < o.retry {
		return nil
	}
	// If the origin has been flapping or is missing the next offset, wait for the relays' replies before retrying it.
	preferRelay := c.holdDown > MinHoldDown || c.originMissing(now) || c.originSlow(now)
	if preferRelay && !c.settled(now) {
		return nil
	}
	return o
}

// retryTarget returns the holder to retry, or nil during its backoff.
func (c *Chooser) retryTarget(now time.Duration) *candidate {
	if c.origin == nil {
		return c.relay(now)
	}
	if now < c.origin.retry {
		return nil
	}
	return c.origin
}

// originUsable reports whether the origin responds and may be pulled from.
func (c *Chooser) originUsable(now time.Duration) bool {
	o := c.origin
	stable := c.holdDown == MinHoldDown || o.good >= c.requiredReplies()
	return o.ready(now) && !o.isAvoided(now) && !c.originSlow(now) && o.failed < maxFailures && stable
}

// idle reports whether a relay has no new entries or has stalled while the origin has more. Such an origin is retried
// however often it has failed, because two relays of its log can only exchange what they already have.
func (c *Chooser) idle(now time.Duration, relay *candidate) bool {
	o := c.origin
	if o == nil || o.isAvoided(now) || c.known(now, o) <= c.applied {
		return false
	}
	return relay.isAvoided(now) || relay.reply.Last <= c.applied
}

// shouldFailBack reports whether the origin has been healthy for long enough to switch back from a relay.
func (c *Chooser) shouldFailBack(now time.Duration) bool {
	o := c.origin
	if o == nil || c.originSlow(now) { // a relay that has nothing to send is left as Stalled
		return false
	}
	return o.ready(now) && !o.isAvoided(now) && c.reaches(o) && (o.good >= c.requiredReplies() || c.starves(now))
}

// starves reports whether the current relay delivers nothing while the origin has more entries or has started an epoch.
// Failing back then interrupts no transfer, and the origin's new entries are not replicated until some link fails back.
func (c *Chooser) starves(now time.Duration) bool {
	o := c.origin
	more := o.ahead.mark > 0 && now-max(o.ahead.since, c.lastData, c.opened) >= StarveTimeout
	return o.failed < maxFailures && (more || len(o.reply.Epochs) > len(c.epochs))
}

// requiredReplies returns how many consecutive queries the origin must answer before a failback.
func (c *Chooser) requiredReplies() int { return 1 + int(c.holdDown/QueryInterval) }

// originMissing reports whether the origin is missing the offset that the replica needs next, so that only a relay that
// is ahead can help.
func (c *Chooser) originMissing(now time.Duration) bool {
	return c.origin != nil && c.origin.isAvoided(now) && c.origin.class == Missing
}

// settled reports whether enough replies have arrived since the last holder was lost to choose a relay: all of them, or
// those within Grace.
func (c *Chooser) settled(now time.Duration) bool {
	if now >= c.searching+c.grace() {
		return true
	}
	for _, d := range c.candidates {
		if d.at < c.searching && !d.isAvoided(now) {
			return false
		}
	}
	return true
}

// relay returns the best relay that can serve the replica, or nil. As a last resort it returns one that the link
// switched away from.
func (c *Chooser) relay(now time.Duration) *candidate {
	if best := c.best(now, false); best != nil {
		return best
	}
	return c.best(now, true)
}

func (c *Chooser) best(now time.Duration, lenient bool) *candidate {
	var furthest geo.Offset
	eligible := func(d *candidate) bool {
		avoided := d.isAvoided(now) && !(lenient && d.class == Left)
		return d != c.origin && d != c.current && !avoided && c.serves(now, d)
	}
	for _, d := range c.candidates {
		if eligible(d) {
			furthest = max(furthest, d.reply.Last)
		}
	}
	var best *candidate
	for _, d := range c.candidates {
		switch {
		case !eligible(d):
		case d.reply.Last+Slack < furthest: // too far behind another relay
		case d.reply.Last <= c.applied && furthest > c.applied: // has no new entries, but another relay does
		case best == nil || d.reply.RoundTrip < best.reply.RoundTrip:
			best = d
		}
	}
	return best
}

// serves reports whether a relay can serve the replica from its current position.
func (c *Chooser) serves(now time.Duration, d *candidate) bool {
	if !d.ready(now) || now < d.retry || !c.fits(d) {
		return false
	}
	if c.originMissing(now) {
		return d.reply.Last > c.applied
	}
	return d.reply.Last >= c.applied
}

// fits reports whether the holder's epoch table extends the replica's, and whether the holder still has the replica's
// next offset.
func (c *Chooser) fits(d *candidate) bool { return d.reply.Epochs.Extends(c.epochs) && c.reaches(d) }

// reaches reports whether the holder has the offset that the replica needs next, ignoring offsets skipped between
// epochs.
func (c *Chooser) reaches(d *candidate) bool {
	if !c.exists || d.reply.First <= c.applied+1 {
		return true
	}
	needed := geo.Range{First: c.applied + 1, Last: d.reply.First - 1}
	return d.reply.Epochs.Skipped().Covers(needed)
}

// leave returns the reason to end the current session, or "".
func (c *Chooser) leave(now time.Duration) Reason {
	switch {
	case !c.streaming && c.current == c.origin:
		return c.leaveUnresponsive(now)
	case !c.streaming:
	case c.quiet(now) >= c.cfg.IdleTimeout && c.unresponsive() && c.relay(now) != nil:
		return Unanswered
	case c.stalled != never && now-c.stalled >= StallTimeout && c.other(now) > c.applied:
		return Stalled
	case c.detour.target != nil:
		return Slow
	case c.current == c.origin:
	case c.shouldFailBack(now):
		return OriginHealthy
	case c.overtaken(now):
		return Lagging
	}
	return ""
}

// leaveUnresponsive abandons a connection attempt to an origin that answers neither the attempt nor a query.
func (c *Chooser) leaveUnresponsive(now time.Duration) Reason {
	o := c.origin
	handshake := Grace + c.cfg.ExtraGrace + wan.HandshakeRoundTrips*c.path.RoundTrip
	trusted := o.failed < maxFailures || now < c.opened+handshake // after repeated failures, a new attempt still gets that time
	answeredAttempt := c.session.LastSeen > c.opened
	answeredQuery := o.ready(now) && trusted && !o.isAvoided(now)
	if answeredAttempt || answeredQuery {
		return ""
	}
	down := o.at >= c.searching || now >= c.searching+c.grace()
	if !down || !c.settled(now) || c.halted || c.relay(now) == nil {
		return ""
	}
	return Unanswered
}

// quiet returns how long nothing has been received in the current session.
func (c *Chooser) quiet(now time.Duration) time.Duration {
	return now - max(c.session.LastSeen, c.opened)
}

// unresponsive reports whether a query to the current holder has timed out since its last message.
func (c *Chooser) unresponsive() bool {
	return !c.current.replied && c.current.at >= c.session.LastSeen
}

// other returns the highest known last offset of any holder except the current one.
func (c *Chooser) other(now time.Duration) geo.Offset {
	var end geo.Offset
	for _, d := range c.candidates {
		if d != c.current {
			end = max(end, c.known(now, d))
		}
	}
	return end
}

func (c *Chooser) overtaken(now time.Duration) bool {
	for _, d := range c.candidates {
		if d != c.current && d != c.origin && d.ahead.leads(now) {
			return true
		}
	}
	return false
}
