package groups

import (
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo/group"
)

const (
	// memberTimeout is how long a region counts as having members after their last activity.
	memberTimeout = 10 * time.Second
	// heldGrace is how long a member still counts after the ack wait of its last message has passed.
	heldGrace = 2 * time.Second
)

// absence is a period in which a consumer's activity and pending messages are no sign of local members. It ends with the
// next request or delivery.
type absence struct {
	// left is set if the last member of a broker has disconnected. Otherwise the consumer has just been positioned.
	left bool
	// deliveries is the consumer's count when the period began, once counted is set.
	counted    bool
	deliveries uint64
}

// noteMembers updates the time at which the consumer last had members. assigned reports whether the log is assigned to
// this region, and elsewhere whether another region has members.
func (c *consumer) noteMembers(g *group.Definition, info consumers.Consumer, assigned, elsewhere bool) {
	if a := c.absence; a != nil && !a.counted {
		a.counted = true
		a.deliveries = info.Deliveries
	}
	delivered := c.absence != nil && c.absence.deliveries != info.Deliveries
	if info.Waiting > 0 || delivered {
		c.absence = nil
	}
	switch {
	case info.Waiting > 0:
		c.members = time.Now()
	case c.hasLeft() && elsewhere:
		c.members = time.Time{}
	case c.absence != nil:
	case assigned && c.held(g, info.Active) && time.Since(c.members) > memberTimeout-heldGrace:
		c.members = time.Now().Add(heldGrace - memberTimeout) // the ack wait replaces memberTimeout
	case info.Active.After(c.members):
		c.members = info.Active
	}
}

func (c *consumer) hasLeft() bool { return c.absence != nil && c.absence.left }
