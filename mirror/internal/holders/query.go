package holders

import (
	"time"

	"geomq/geo"
)

// dueQueries returns the holders to query now.
func (c *Chooser) dueQueries(now time.Duration) []geo.Region {
	if !c.hasChoice() {
		return nil
	}
	var ask []geo.Region
	for _, d := range c.candidates {
		if due, ok := c.due(now, d); ok && now >= due {
			d.querying = true
			d.queried = now
			d.applied = c.applied
			ask = append(ask, d.region)
		}
	}
	return ask
}

// hasChoice reports whether there are alternatives, and so a reason to query holders.
func (c *Chooser) hasChoice() bool {
	return !c.cfg.NoQueries && (len(c.candidates) > 1 || c.origin == nil)
}

// due returns when a holder must be queried next. ok is false if no query is planned.
func (c *Chooser) due(now time.Duration, d *candidate) (at time.Duration, ok bool) {
	every := QueryInterval
	switch {
	case d.querying:
		return 0, false
	case c.halted, c.originRecovering(now):
		every = HaltInterval
	case !c.streaming || c.suspect(now):
	case c.current == c.origin && d != c.origin && c.session.Lagging:
		every = RelayQueryInterval
	case c.current == c.origin || d == c.current:
		return 0, false
	case d != c.origin && d.ahead.far == 0:
		every = RelayQueryInterval
	case d == c.origin && d.replied && !d.reply.Ready:
		every = RecoveryQueryInterval
	}
	if d != c.origin {
		every = min(every*c.intervalFactor(), ReplyTTL) // a link that needs a relay must know of one
	}
	return d.queried + every, true
}

// baseHolders is the number of holders for which relays are queried at the nominal intervals; with twice as many, they
// are queried half as often. Otherwise the queries of waiting links grow with the cube of the number of regions and
// delay the origins' recovery.
const baseHolders = 3

func (c *Chooser) intervalFactor() time.Duration {
	return time.Duration(max(1, len(c.candidates)/baseHolders))
}

// originRecovering reports whether the origin is still recovering the log. It is then retried after a long delay, and
// announces when it is ready. Hundreds of links may be waiting like this, and no other holder has much more than they
// do.
func (c *Chooser) originRecovering(now time.Duration) bool {
	return c.current == nil && c.origin != nil && c.origin.retry > now+QueryInterval
}

// suspect reports whether the current session appears to be failing.
func (c *Chooser) suspect(now time.Duration) bool {
	if !c.streaming {
		return false
	}
	silent := c.quiet(now) >= c.cfg.IdleTimeout*2/3
	stalling := c.stalled != never && now-c.stalled >= StallTimeout/2
	return silent || stalling
}

// Next returns the latest time for the next Tick, unless another event comes first.
func (c *Chooser) Next(now time.Duration) time.Duration {
	next := now + time.Second
	for _, d := range c.candidates {
		if due, ok := c.due(now, d); ok && c.hasChoice() {
			next = min(next, max(due, now))
		}
		if c.current == nil && d.retry > now {
			next = min(next, d.retry)
		}
	}
	switch {
	case !c.streaming && now < c.searching+c.grace():
		next = min(next, c.searching+c.grace())
	case c.suspect(now):
		next = min(next, now+100*time.Millisecond)
	case c.streaming && c.current == c.origin:
		next = min(next, max(c.session.LastSeen, c.opened)+c.cfg.IdleTimeout*2/3)
	}
	// Session progress is read on ticks, which must be frequent while a session is being opened or is served by a
	// relay.
	if c.current != nil && (!c.streaming || c.current != c.origin) {
		next = min(next, now+250*time.Millisecond)
	}
	return max(next, now+time.Millisecond)
}
