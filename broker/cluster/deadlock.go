package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// With flush async, the server syncs a Raft snapshot but not the entries that it covers. After a power failure, a copy can
// thus end before its own snapshot. Its broker then waits for a leader to send the difference, does not stand for election, and
// refuses its vote to brokers with a shorter Raft log. If all brokers lost power, there may never be a leader.
//
// The broker therefore discards that Raft log, which it could not apply anyway. That is safe even if a leader would have been
// elected later, because the vote of a broker with an empty log counts only in a unanimous election.

// deadlockTimeout is how long a broker waits for a leader while all members of the group are running.
const deadlockTimeout = 15 * time.Second

// deadlockDetector finds the streams that cannot elect a leader while this broker keeps its Raft log. It belongs to one goroutine.
type deadlockDetector struct {
	since map[server.RaftNode]time.Time // when each member began to wait
}

// check returns the names of the deadlocked Raft groups. paused are the members that wait for a leader's entries.
func (d *deadlockDetector) check(nodes, paused []server.RaftNode, peers map[string]peerState) (groups []string) {
	waiting := map[server.RaftNode]time.Time{}
	expired := false
	for _, node := range nodes {
		since, known := d.since[node]
		isPaused := slices.Contains(paused, node) // it resumes briefly between its attempts
		if !known && !isPaused {
			continue
		}
		if !strings.HasPrefix(node.Group(), streamGroupPrefix) || !node.Leaderless() || !allRunning(node, peers) {
			continue
		}
		if !known {
			since = time.Now()
		}
		waiting[node] = since
		if isPaused {
			groups = append(groups, node.Group())
			expired = expired || time.Since(since) > deadlockTimeout
		}
	}
	d.since = waiting
	if !expired {
		return nil
	}
	clear(d.since)
	return groups // all at once, because each call costs a restart
}

// allRunning reports whether all other members of a Raft group have reported recently.
func allRunning(node server.RaftNode, peers map[string]peerState) bool {
	for _, member := range node.Peers() {
		if member.ID != node.ID() && time.Since(peers[member.ID].reported) > deadlockTimeout/3 {
			return false
		}
	}
	return true
}
