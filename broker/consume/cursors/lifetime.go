package cursors

import (
	"slices"
	"time"

	"geomq/broker/consume/demand"
)

// The server does not announce a new subscription. A push consumer looks for its subscriber at intervals that grow with the time that
// it has had none, because most clients subscribe right after they have created it.
const (
	minBindInterval = 2 * time.Millisecond
	maxBindInterval = 200 * time.Millisecond
)

// bindSubscriber makes the subscriber of a push consumer its only request. It returns when to look for one again, or zero.
func (c *consumer) bindSubscriber(now time.Time) time.Time {
	if !c.isPush() {
		return time.Time{}
	}
	q := &c.pulls
	if len(q.requests) > 0 && q.present(now) > 0 {
		q.requests[0].To = c.part.cfg.Memory.Destination(c.client.DeliverSubject) // another member of a queue group may have taken over
		return now.Add(tickInterval)
	}
	if c.isBound() {
		_, _, isBucket := c.part.id.Log.Bucket()
		q.add(&pull{Request: demand.NewPush(c.client, now), toMirror: isBucket && c.client.Direct}, now)
		return now.Add(tickInterval)
	}
	return now.Add(min(max(now.Sub(c.activeAt)/8, minBindInterval), maxBindInterval))
}

func (c *consumer) isBound() bool {
	return c.isPush() && c.part.out.sender.Bound(c.client.DeliverSubject, c.client.DeliverGroup)
}

// unbindSubscriber makes a push consumer apply its new settings.
func (c *consumer) unbindSubscriber() {
	c.pulls.requests = slices.DeleteFunc(c.pulls.requests, func(r *pull) bool { return r.Push != nil })
}

// pauseRemaining returns the time until the end of the pause that a client has requested, which is not positive if there is none.
func (c *consumer) pauseRemaining(now time.Time) time.Duration {
	if until := c.config().PauseUntil; until != nil {
		return until.Sub(now)
	}
	return 0
}

// checkUse reports whether a consumer has become unnecessary, and otherwise returns when to check again, or zero.
//
// As in JetStream, the inactive threshold does not run during a pause, while a request waits, or while a pull consumer's client may be
// processing a message.
func (c *consumer) checkUse(now time.Time) (next time.Time, unused bool) {
	if c.placeholder {
		return time.Time{}, len(c.pulls.requests) == 0 || !c.part.cfg.Clients.Expected(c.part.id, c.name)
	}
	threshold := c.config().InactiveThreshold
	if threshold == 0 {
		return time.Time{}, false
	}
	processing := !c.isPush() && c.cursor.InFlight() > 0
	if now.Sub(c.activeAt) >= threshold {
		c.pulls.present(now)
	}
	inUse := processing || len(c.pulls.requests) > 0 || c.paused(now)
	if inUse || c.inUse {
		c.activeAt = now
	}
	c.inUse = inUse
	next = c.activeAt.Add(threshold)
	return next, !now.Before(next)
}
