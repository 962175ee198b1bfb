package holders

import "time"

// ended handles the end of the current session.
func (c *Chooser) ended(now time.Duration, ev Ended) {
	d, why := c.current, c.leaving
	if d == nil {
		return
	}
	if c.streaming {
		c.searching = now
	}
	if c.streaming && ev.Class == Left {
		c.searching = now - c.grace() // the better holder is already known
	}
	streamed, halted := c.streaming, c.halted
	c.current = nil
	c.leaving = ""
	c.streaming = false
	c.halted = false
	c.stalled = never
	if ev.Class == Left {
		c.left(now, d, why)
		return
	}
	if ev.Class == Renewed {
		c.next, d.retry = d, now+ev.Pause
		return
	}
	c.restartMeasurements()
	if again := d == c.origin && !streamed && d.failed > 0; !halted && !(again && c.intervalFactor() > 1) {
		c.queryAll()
	}
	d.retry = now + ev.Pause
	switch ev.Class {
	case Failed:
		d.forget()
		if streamed {
			d.at = never // replies from before the failure are stale
		}
		c.failed(now, d, streamed, ev.Cause)
	case Local:
		c.failed(now, d, streamed, ev.Cause)
	case Missing:
		d.avoid(now+AvoidPeriod, ev.Cause, ev.Class)
	case Contradicts:
		d.avoid(now+AvoidPeriod, ev.Cause, ev.Class)
		if d == c.origin {
			c.halt(now)
		}
	case Unusable:
		c.halt(now)
		for _, d := range c.candidates {
			d.retry = now + HaltInterval
		}
	}
	c.haltIfAllContradict(now)
}

// failed counts a failed session. A holder that answers queries but refuses every session is avoided for a while.
func (c *Chooser) failed(now time.Duration, d *candidate, streamed bool, cause string) {
	if streamed {
		d.failed = 0
	}
	d.failed++
	if d == c.origin {
		c.flapped(now)
	} else if d.failed >= maxFailures {
		d.avoid(now+AvoidPeriod, cause, Failed)
	}
}

// left handles a session that ended at the Chooser's request.
func (c *Chooser) left(now time.Duration, d *candidate, why Reason) {
	switch why {
	case Stalled, Lagging:
		d.avoid(now+AvoidPeriod, string(why), Left)
	case Slow:
		c.leftSlow(now, d)
	case Unanswered:
		d.forget()
	case OriginHealthy: // keep the relay as a fallback, at its last known position
		c.next = c.origin
		c.failedBack = true
		c.failedBackAt = now
		c.origin.failed = min(c.origin.failed, maxFailures-1) // one more failure excludes it again
		d.at, d.reply.Last = now, c.position()
	}
	if d == c.origin {
		c.flapped(now)
	}
}

// flapped doubles the hold-down time if the origin failed soon after a failback.
func (c *Chooser) flapped(now time.Duration) {
	if c.failedBack && now-c.failedBackAt < StablePeriod {
		c.holdDown = min(2*c.holdDown, MaxHoldDown)
	}
	c.failedBack = false
}

// halt pauses the link. The origin, or any available holder, is retried after HaltInterval.
func (c *Chooser) halt(now time.Duration) {
	c.halted = true
	if c.origin != nil {
		c.origin.retry = now + HaltInterval
	}
}

// haltIfAllContradict halts the link if every holder is avoided because it contradicts the replica or is missing the
// next offset. This includes a link with a single holder.
func (c *Chooser) haltIfAllContradict(now time.Duration) {
	for _, d := range c.candidates {
		incompatible := d.class == Missing || d.class == Contradicts
		if !d.isAvoided(now) || !incompatible {
			return
		}
	}
	c.halt(now)
	if c.origin == nil {
		for _, d := range c.candidates {
			d.avoidedUntil = min(d.avoidedUntil, now+HaltInterval)
		}
	}
}

// queryAll makes a query to every holder due.
func (c *Chooser) queryAll() {
	for _, d := range c.candidates {
		d.queried = never
	}
}
