package cluster

import (
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// The server's Raft groups each detect a failed leader on their own, after 4 to 9 s. Shorter timeouts would need several
// heartbeats per second from every group, and cause elections whenever the machine is overloaded. Instead, the brokers'
// reports serve as one heartbeat for all groups, and a detector starts the elections when a broker fails. Raft's safety
// does not depend on when an election starts, and its own timeouts remain as the fallback.

const (
	// disconnectTimeout is the silence after which a broker without a route has failed.
	disconnectTimeout = 400 * time.Millisecond
	// silenceTimeout is the silence after which a connected broker has failed, and the time allowed for an election.
	silenceTimeout = time.Second
	// delayFactor times the recent scheduling delay is added to silenceTimeout.
	delayFactor = 8
	// delaySamples is the number of ticks from which the scheduling delay is estimated.
	delaySamples = 32
)

// raftGroup is the part of server.RaftNode that a detector uses.
type raftGroup interface {
	Leaderless() bool
	GroupLeader() string
	Peers() []*server.Peer
	Campaign() error
}

// peerState is what a detector knows of another broker.
type peerState struct {
	reported     time.Time     // arrival of its last report
	delay        time.Duration // its scheduling delay
	disconnected bool
}

// detector starts elections in the Raft groups that have no leader or whose leader has failed. It belongs to one
// goroutine.
type detector struct {
	delays  [delaySamples]time.Duration
	ticks   int
	resumed time.Time // end of this process's last pause, before which silence proves nothing
	// waiting has the groups without a live leader, and since when they have been without an election.
	waiting map[raftGroup]time.Time
}

// observe records how late a tick was.
func (d *detector) observe(late time.Duration) {
	d.delays[d.ticks%delaySamples] = max(late, 0)
	if d.ticks++; late > disconnectTimeout {
		d.resumed = time.Now()
	}
}

// delay estimates this process's scheduling delay. It ignores the largest sample, because one pause is not overload.
func (d *detector) delay() time.Duration {
	sorted := d.delays
	slices.Sort(sorted[:])
	return sorted[delaySamples-2]
}

// check starts the elections that are due. peers are by Raft ID. It reports whether all groups have a live leader.
func (d *detector) check(groups []raftGroup, peers map[string]peerState) (settled bool) {
	delay := d.delay()
	for _, p := range peers {
		if time.Since(p.reported) < silenceTimeout+delayFactor*p.delay {
			delay = max(delay, p.delay)
		}
	}
	timeout := silenceTimeout + delayFactor*delay
	failed := d.failed(groups, peers, timeout)
	now, waiting := time.Now(), map[raftGroup]time.Time{}
	for _, g := range groups {
		orphaned := len(failed) > 0 && failed[g.GroupLeader()]
		if !orphaned && !g.Leaderless() {
			continue
		}
		since, known := d.waiting[g]
		switch {
		case orphaned && !known, known && now.Sub(since) >= timeout && len(failed) < len(peers):
			_ = g.Campaign() // after a random delay of up to 0.8 s; it fails if this broker has become the leader
			since = now
		case !known, len(failed) == len(peers): // alone, elections would only raise the term and depose a leader later
			since = now
		}
		waiting[g] = since
	}
	d.waiting = waiting
	return len(waiting) == 0
}

// failed returns the brokers from which neither a report nor a Raft message has arrived in time.
func (d *detector) failed(groups []raftGroup, peers map[string]peerState, timeout time.Duration) map[string]bool {
	failed := map[string]bool{}
	for id, p := range peers {
		if p.disconnected && time.Since(p.reported) >= disconnectTimeout {
			failed[id] = true
			continue
		}
		if time.Since(p.reported) < timeout || time.Since(d.resumed) < timeout {
			continue
		}
		// Under load, a report may be queued behind Raft messages.
		active := func(p *server.Peer) bool { return p.ID == id && time.Since(p.Last) < timeout }
		if !slices.ContainsFunc(groups, func(g raftGroup) bool { return slices.ContainsFunc(g.Peers(), active) }) {
			failed[id] = true
		}
	}
	return failed
}
