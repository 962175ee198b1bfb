package holders

import (
	"time"

	"geomq/geo"
)

// dueQueries returns the holders to query now.
func (c *Chooser) asks(now time.Duration) []geo.Region {
	if !c.chooses() {
		return nil
	}
	var ask []geo.Region
	for _, d := range c.candidates {
		if due, ok := c.due(now, d); ok && now >= due {
			d.asking, d.asked, d.applied = true, now, c.applied
			ask = append(ask, d.region)
		}
	}
	return ask
}

// hasChoice reports whether there are alternatives, and so a reason to query holders.
func (c *Chooser) chooses() bool {
	return !c.cfg.Mute && (len(c.candidates) > 1 || c.origin == nil)
}

// due returns when a holder must be queried next. ok is false if no query is planned.
func (c *Chooser) due(now time.Duration, d *candidate) (at time.Duration, ok bool) {
	every := AskEvery
	switch {
	case d.asking:
		return 0, false
	case c.halted, c.shut(now):
		every = HaltFor
	case !c.streaming || c.suspect(now):
	case c.present == c.origin || d == c.present:
		return 0, false
	case d != c.origin && d.ahead.far == 0:
		every = RelayEvery
	case d == c.origin && d.told && !d.says.Ready:
		every = OpeningEvery
	}
	if d != c.origin {
		every = min(every*c.rarer(), Memory) // a link that needs a relay must know of one
	}
	return d.asked + every, true
}

// baseHolders is the number of holders for which relays are queried at the nominal intervals; with twice as many, they
// are queried half as often. Otherwise the queries of waiting links grow with the cube of the number of regions and
// delay the origins' recovery.
const fewHolders = 3

func (c *Chooser) rarer() time.Duration { return time.Duration(max(1, len(c.candidates)/fewHolders)) }

// originRecovering reports whether the origin is still recovering the log. It is then retried after a long delay, and
// announces when it is ready. Hundreds of links may be waiting like this, and no other holder has much more than they
// do.
func (c *Chooser) shut(now time.Duration) bool {
	return c.present == nil && c.origin != nil && c.origin.retry > now+AskEvery
}

// suspect reports whether the current session appears to be failing.
func (c *Chooser) suspect(now time.Duration) bool {
	return c.streaming && (c.quiet(now) >= c.cfg.Patience*2/3 || c.stalled != never && now-c.stalled >= StallAfter/2)
}

// Next returns the latest time for the next Tick, unless another event comes first.
func (c *Chooser) Next(now time.Duration) time.Duration {
	next := now + time.Second
	for _, d := range c.candidates {
		if due, ok := c.due(now, d); ok && c.chooses() {
			next = min(next, max(due, now))
		}
		if c.present == nil && d.retry > now {
			next = min(next, d.retry)
		}
	}
	switch {
	case !c.streaming && now < c.searching+Grace:
		next = min(next, c.searching+Grace)
	case c.suspect(now):
		next = min(next, now+100*time.Millisecond)
	case c.streaming && c.present == c.origin:
		next = min(next, max(c.session.Heard, c.opened)+c.cfg.Patience*2/3)
	}
	// Session progress is read on ticks, which must be frequent while a session is being opened or is served by a
	// relay.
	if c.present != nil && (!c.streaming || c.present != c.origin) {
		next = min(next, now+250*time.Millisecond)
	}
	return max(next, now+time.Millisecond)
}
