package holders

import (
	"time"

	"geomq/geo"
)

// asks lists whom to ask now.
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

// chooses tells whether there is anything to choose, and so to ask.
func (c *Chooser) chooses() bool {
	return !c.cfg.Mute && (len(c.candidates) > 1 || c.origin == nil)
}

// due is when a holder has to be asked next; ok is false if that is not foreseen.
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
		every = min(every*c.rarer(), Memory) // who needs a relay has to know of one
	}
	return d.asked + every, true
}

// fewHolders is among how many holders a relay is asked as often as the constants say; among twice as many, half
// as often. Else the asks of waiting links grow with the cube of the regions, and keep the origins from opening.
const fewHolders = 3

func (c *Chooser) rarer() time.Duration { return time.Duration(max(1, len(c.candidates)/fewHolders)) }

// shut tells whether the origin has yet to open the log: it is tried again late then, and tells
// when it has. Hundreds of links may wait so, and nobody else has much more than they do.
func (c *Chooser) shut(now time.Duration) bool {
	return c.present == nil && c.origin != nil && c.origin.retry > now+AskEvery
}

// suspect tells whether the present session looks as if it were about to be lost.
func (c *Chooser) suspect(now time.Duration) bool {
	return c.streaming && (c.quiet(now) >= c.cfg.Patience*2/3 || c.stalled != never && now-c.stalled >= StallAfter/2)
}

// Next is when a Tick is wanted at the latest, unless another event comes first.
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
	// A session's news is read at ticks; while it is being opened, or served by
	// a relay, that has to be soon.
	if c.present != nil && (!c.streaming || c.present != c.origin) {
		next = min(next, now+250*time.Millisecond)
	}
	return max(next, now+time.Millisecond)
}
