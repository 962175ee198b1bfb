package rocketmq

import (
	"math"
	"time"
)

const (
	// A lane whose client commits with each pull holds between minPushWidth and maxPushWidth uncommitted messages.
	minPushWidth, maxPushWidth = 32, 256
	// prefetchTime is about how long such a client needs for the messages beyond minPushWidth.
	prefetchTime = 5 * time.Second
	// burstTime bounds what is read ahead beyond the usual limits: no more messages than clients finish in this time.
	burstTime = 100 * time.Millisecond
)

// recentCount is a count that decays exponentially. At a steady rate, it equals the events of one period.
type recentCount struct {
	count   float64
	updated time.Time
}

func (r *recentCount) at(now time.Time, period time.Duration) float64 {
	return r.count * math.Exp(-now.Sub(r.updated).Seconds()/period.Seconds())
}

func (r *recentCount) add(n int, now time.Time, period time.Duration) {
	r.count = r.at(now, period) + float64(n)
	r.updated = now
}

// progress is what the commits of a client's queue reveal about the client.
type progress struct {
	// recent is the number of messages committed in about prefetchTime.
	recent recentCount
	// activeAt is when the client last committed a message, or had none to commit.
	activeAt time.Time
	// behindSince is when the client began to commit an offset below all messages of its lane, or zero if it does not.
	behindSince time.Time
}

// committed records a commit that has finished n messages. behind reports whether it was below the lane's floor.
func (p *progress) committed(n int, behind bool, now time.Time) {
	if n > 0 {
		p.recent.add(n, now, prefetchTime)
		p.activeAt = now
	}
	switch {
	case !behind:
		p.behindSince = time.Time{}
	case p.behindSince.IsZero():
		p.behindSince = now
	}
}

// width returns how many messages the lane may hold. A client cannot give back what it has prefetched, so a slow one gets
// few, and leaves the backlog to consumers that are added later.
//
// One stuck message keeps the client from committing those that it has finished since. The width therefore also grows by
// one for each second without a commit.
func (p *progress) width(uncommitted int, now time.Time) int {
	recent := p.recent.at(now, prefetchTime)
	if uncommitted == 0 {
		p.activeAt = now
	}
	stalled := now.Sub(p.activeAt).Seconds()
	return int(min(minPushWidth+recent+stalled, maxPushWidth))
}

// holdsReleasedMessages reports whether the client is still processing messages of an earlier lane, which has ended. Until
// that lane has timed out, the client might return to it, and commit there past a message that it has sent back here.
func (p *progress) holdsReleasedMessages(now time.Time) bool {
	return !p.behindSince.IsZero() && now.Sub(p.behindSince) > 2*laneTimeout
}
