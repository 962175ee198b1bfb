package groups

import (
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/group"
)

// consumer is what is known of one group's consumer besides.
type consumer struct {
	stamp    broker.Stamp
	acked    broker.Acked
	revision uint64    // of the definition whose settings it has
	moved    bool      // it is another one than the broker told: that is asked again
	paused   time.Time // when this node paused it
	rests    time.Time // since when it is known to be paused; zero: it isn't
	members  time.Time // when there were any
	turn     group.Turn
	since    time.Time  // when this node saw that turn for the first time
	seen     bool       // the consumer, since this node looks after it
	informed bool       // the others had been asked when the newest view was taken
	passed   bool       // another node has worked with a consumer of its own since
	leaves   bool       // what was done in other logs, and the consumer has yet to hear of it
	searched time.Time  // when looking for what is done elsewhere began
	home     geo.Offset // the log's newest entry when its work was to go home
	refused  string     // why it can't be looked after
	retry    time.Time
	unfit    unfit
	expiry   expiryMonitor
	stall    stallMonitor
	adoption adoptionState
	// brokenOff is how many deliveries of open entries don't count.
	brokenOff map[geo.Offset]int
}

// held tells whether a member may be at work on an open entry: it has the ack wait for it, and
// may ask for more time. An entry that is open for longer was left behind. When it was delivered is not
// written down, but no later than the consumer was active.
func (s *consumer) held(g *group.Definition, active time.Time) bool {
	wait := g.AckWait
	if len(g.Backoff) > 0 {
		wait = max(wait, g.Backoff[0])
	}
	return !s.acked.Held.IsZero() && min(time.Since(s.acked.Held), time.Since(active)) < wait
}

// sleeps tells whether a paused consumer can't have changed: members have nothing to finish.
func (s *consumer) sleeps() bool {
	nothing := s.stamp != broker.Stamp{} && len(s.acked.Open)+len(s.acked.GivenUp) == 0
	return nothing && !s.rests.IsZero() && time.Since(s.rests) > finishPatience
}
