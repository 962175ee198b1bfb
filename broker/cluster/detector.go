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
	// silenceTimeout is the silence after which a connected broker has failed, or a group without a leader holds an election.
	silenceTimeout = time.Second
	// delayFactor times the recent scheduling delay is added to silenceTimeout.
	delayFactor = 8
	// voteTimeout is the time allowed for the votes of one term.
	voteTimeout = 400 * time.Millisecond
	// maxBackoff is how often voteTimeout doubles, from the third attempt on. On a slow disk, votes take long to persist.
	maxBackoff = 4
	// delaySamples is the number of ticks from which the scheduling delay is estimated.
	delaySamples = 32
)

// raftGroup is the part of server.RaftNode that a detector uses.
type raftGroup interface {
	Leaderless() bool
	Term() uint64
	GroupLeader() string
	Peers() []*server.Peer
	Campaign() error
}

// peerState is what a detector knows of another broker.
type peerState struct {
	reported     time.Time     // arrival of its last report
	delay        time.Duration // its scheduling delay
	disconnected bool
	stalled      bool // its disk does not complete writes
}

// detector starts elections in the Raft groups that have no leader or whose leader has failed. It belongs to one
// goroutine.
type detector struct {
	delays  [delaySamples]time.Duration
	ticks   int
	resumed time.Time // end of this process's last pause, before which silence proves nothing
	// waiting has the groups without a live leader.
	waiting map[raftGroup]election
}

// election is the progress of a group towards a new leader.
type election struct {
	term     uint64
	due      time.Time // of the next campaign
	attempts int
}

// observe records how late a tick was.
func (d *detector) observe(late time.Duration) {
	d.delays[d.ticks%delaySamples] = max(late, 0)
	d.ticks++
	if late > disconnectTimeout {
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
	failed := d.failed(groups, peers, silenceTimeout+delayFactor*delay)
	now, waiting := time.Now(), map[raftGroup]election{}
	for _, g := range groups {
		orphaned := len(failed) > 0 && failed[g.GroupLeader()]
		if !orphaned && !g.Leaderless() {
			continue
		}
		e, known := d.waiting[g]
		alone := len(failed) == len(peers) // elections would only raise the term, and depose a leader later
		if term := g.Term(); alone {
			e = election{term: term, due: now.Add(2 * fastHeartbeatInterval)} // a returning leader is found first
		} else if !known {
			e = election{term: term, due: now.Add(silenceTimeout + 2*delay)}
		} else if term != e.term {
			e.term, e.due = term, now.Add((voteTimeout+2*delay)<<min(max(e.attempts-2, 0), maxBackoff))
		}
		leaderJustFailed := orphaned && !known
		if leaderJustFailed || !now.Before(e.due) {
			_ = g.Campaign() // after a random delay of up to 0.8 s; it fails if this broker has become the leader
			e.due = now.Add(silenceTimeout + 2*delay)
			e.attempts++
		}
		waiting[g] = e
	}
	d.waiting = waiting
	return len(waiting) == 0
}

// failed returns the brokers whose disk is stalled, or from which neither a report nor a Raft message has arrived in time.
func (d *detector) failed(groups []raftGroup, peers map[string]peerState, timeout time.Duration) map[string]bool {
	failed := map[string]bool{}
	for id, p := range peers {
		unreachable := p.disconnected && time.Since(p.reported) >= disconnectTimeout
		if p.stalled || unreachable {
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
