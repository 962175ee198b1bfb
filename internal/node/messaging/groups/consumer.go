package groups

import (
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/group"
)

// consumer is the worker's state for one group's consumer.
type consumer struct {
	// Each full round reads these fields of all consumers, so they are adjacent in memory.
	group    *group.Definition // nil once the group no longer consumes the log
	revision uint64            // revision of the applied definition
	events   idleState

	stamp         consumers.Stamp
	acked         consumers.Acked
	life          uint64    // the group's incarnation
	moved         bool      // the broker's last report is outdated, and must be fetched again
	paused        time.Time // when this node paused it
	pausedSince   time.Time // when it was first seen paused; zero if it is not paused
	members       time.Time // when it last had members
	absence       *absence  // nil while its activity counts as that of members
	turn          group.Turn
	since         time.Time // when this node first saw that assignment
	seen          bool      // this node has seen the consumer since it became leader
	informed      bool      // other regions had been queried before the latest snapshot
	superseded    bool      // another node has since used its own consumer
	needsSkip     bool      // the consumer has yet to skip the messages that an adopted consumer has processed
	awaitedAt     time.Time // when it began to wait for the replicas of other origins; zero if it does not
	refused       string    // why it cannot be reconciled
	seekLife      uint64    // the incarnation whose start this node searches for
	seekBegan     time.Time // when it began to
	retry         time.Time
	step          group.Step // the latest result of group.Next
	steppedAt     time.Time  // when its latest step of a handover or a pause became due
	blockedAt     time.Time  // when it began to wait for another log; zero if it does not
	storeFailures storeFailures
	expiry        expiryMonitor
	order         orderState
	stall         stallMonitor
	adoption      adoptionState
	watchdog      watchedAcks
	history       historyState
	// reportedMembers is set if the latest report said that this region has members.
	reportedMembers bool
	// cancelled counts, per unacknowledged offset, the deliveries that are exempt from MaxDeliver.
	cancelled map[geo.Offset]int
}

// needsRounds reports whether the consumer should exist, or has yet to be removed.
func (c *consumer) needsRounds() bool {
	return c.group != nil && (!c.group.Deleted || c.revision != c.group.Revision)
}

// held reports whether a member may still be processing an unacknowledged message. The member has the ack wait, which
// it may extend; after that the message counts as abandoned. The delivery time is not stored, but precedes the
// consumer's last activity.
func (c *consumer) held(g *group.Definition, active time.Time) bool {
	wait := g.AckWait
	if len(g.Backoff) > 0 {
		wait = max(wait, g.Backoff[0])
	}
	return !c.acked.Held.IsZero() && min(time.Since(c.acked.Held), time.Since(active)) < wait
}

// inTransition reports whether the group's members are probably waiting for the consumer's next step. An ordered group
// also waits for the reports of other logs' workers, which have just taken a step.
func (c *consumer) inTransition(g *group.Definition) bool {
	if !g.Ordered {
		return time.Since(c.steppedAt) < shortTransitionTime
	}
	return time.Since(c.steppedAt) < transitionTime || time.Since(c.blockedAt) < transitionTime
}

// quiescent reports whether a paused consumer cannot have changed, because nothing is in flight.
func (c *consumer) quiescent() bool {
	nothing := c.stamp != consumers.Stamp{} && len(c.acked.Open)+len(c.acked.GivenUp) == 0
	return nothing && !c.pausedSince.IsZero() && time.Since(c.pausedSince) > finishTimeout
}
