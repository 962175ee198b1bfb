package consensus

import (
	"slices"
	"time"

	"geomq/broker/store/shard"
)

// inSyncTicks is the time by which a follower may lag without being out of sync.
const inSyncTicks = 10

// Follower is what a leader knows of another broker's member.
type Follower struct {
	Broker string
	// InSync is set for a voter that responds, and has every entry that was committed a second ago.
	InSync bool `json:",omitzero"`
	// Lag is the number of committed entries that it has not acknowledged. Each entry is a batch of changes.
	Lag uint64 `json:",omitzero"`
	// HeardAt is the time of its last message to this leader, or zero.
	HeardAt time.Time `json:",omitzero"`
}

// followerTracker is a leader's state for describing its followers.
type followerTracker struct {
	// commits has the commit index at each of the last ticks, oldest first.
	commits []uint64
	heardAt map[uint64]time.Time
}

// Followers describes the other members as of the last tick at which this one led. The caller must not modify the result.
func (m *Member) Followers() []Follower {
	if followers := m.followers.Load(); followers != nil {
		return *followers
	}
	return nil
}

func (m *Member) publishFollowers() {
	commit := m.node.BasicStatus().GetCommit()
	m.commits = append(m.commits, commit)
	if len(m.commits) > inSyncTicks {
		m.commits = slices.Delete(m.commits, 0, 1)
	}
	if m.heardAt == nil {
		m.heardAt = map[uint64]time.Time{}
	}
	for id, p := range m.peers {
		m.heardAt[id] = m.now.Add(-time.Duration(m.ticks-p.tick) * shard.TickInterval)
	}

	var followers []Follower
	for _, member := range m.Members() {
		if member.Broker == m.cfg.Broker {
			continue
		}
		match := min(m.progress(member.ID).Match, commit)
		inSync := !member.Learner && m.isFollowing(member.ID) && match >= m.commits[0]
		// A broker that has lost its state has two members for a while, and the later one is alive.
		followers = slices.DeleteFunc(followers, func(earlier Follower) bool { return earlier.Broker == member.Broker })
		followers = append(followers, Follower{Broker: member.Broker, InSync: inSync, Lag: commit - match, HeardAt: m.heardAt[member.ID]})
	}
	m.followers.Store(&followers)
}
