package failover

import (
	"cmp"
	"context"
	"time"

	"geomq/geo/vote"
)

const (
	// defaultSilence is the default of voteTarget.Silence.
	defaultSilence = 3 * time.Second
	// claimTimeout is how long a claim has to win.
	claimTimeout     = time.Second
	voteTickInterval = claimTimeout / 10
)

// voteTarget is the subject of a poll.
type voteTarget struct {
	Name vote.Target
	// Voters are the initial voters. The party's records override them.
	Voters vote.Voters
	// Silence is the time after which a party counts as unreachable. The default is 3 s.
	Silence time.Duration
	Work    voteWork
	// Ended, if set, is called when a claim is withdrawn, executed, refused or lost. It must not block. Only Claim
	// starts another one.
	Ended func()
}

// voteWork is executed when a party's claim has won.
type voteWork interface {
	// Decide records the decision for a term, and may block. The claim ends when it returns, even with an error. Once
	// ctx is cancelled it must return without further changes.
	Decide(ctx context.Context, term vote.Term) error
}

// config returns the state machine's configuration.
func (t voteTarget) config(self vote.PeerID, now time.Duration, life uint64) vote.Config {
	return vote.Config{
		Self: self, Target: t.Name, Voters: t.Voters, Started: now, Incarnation: life,
		PeerTimeout: cmp.Or(t.Silence, defaultSilence), ElectionTimeout: claimTimeout,
	}
}
