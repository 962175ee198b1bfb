package engine

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker/store/shard"
	"geomq/internal/sys"
)

// A follower answers a query from its own copy, once that has everything that was committed before the query. It asks the leader for
// a read index, and all queries that are waiting share one such round. The tasks of thousands of idle logs then cost a few messages
// per second, instead of some for each log.

const (
	// A follower polls for up to maxApplyWait until it has applied the read index. After that, asking the leader is faster. The control
	// shard announces its commits at once, and has most queries when it is busiest, which is while logs are created.
	maxApplyWait        = 5 * time.Millisecond
	maxControlApplyWait = 200 * time.Millisecond
	applyPollInterval   = 500 * time.Microsecond
)

var errLagging = errors.New("this broker's copy lags behind its leader")

// readIndex is the leader's applied state at a time at which it had every committed entry.
type readIndex struct {
	Generation shard.Generation
	Applied    uint64
	Leader     LeaderState
}

// readRounds has the rounds of a follower. The zero value has none.
type readRounds struct {
	running sync.Mutex // held for a round

	mu sync.Mutex
	// next is the round that has yet to begin, or nil. A query must not join the running one, which may have an older index.
	next *readRound
}

// readRound is one request for a read index. Its other fields are valid once done is closed.
type readRound struct {
	done   chan struct{}
	leader LeaderState
	err    error
}

func (t *term) readIndex(ctx context.Context) (reply, error) {
	r := t.replica
	if err := t.confirm(ctx); err != nil {
		return reply{}, err
	}
	if r.member == nil {
		return reply{}, errNoLeader(r.name)
	}
	return reply{ReadIndex: &readIndex{Generation: r.member.Status().Generation, Applied: r.Applied().Index, Leader: t.leaderState()}}, nil
}

// canAnswer reports whether a follower's copy gives the leader's result. Damage differs between copies, and only the leader keeps the
// subjects of a compacted part in memory.
func (r *replica) canAnswer(q *Query) bool {
	if r.member == nil || r.isWithdrawn() || q.From > 0 || len(q.Topics) > 0 || q.Holes.First > 0 || q.Damaged {
		return false
	}
	info, found := r.Part(q.Part)
	files, _, err := r.Files(q.Part)
	if !found || err != nil || len(files.Damaged()) > 0 {
		return false
	}
	if info.Config.History == 0 && len(q.Subjects) == 0 {
		return true
	}
	store, err := r.Read(q.Part)
	return err == nil && store.Extent().Len() == 0
}

// awaitCurrent returns once this member has applied everything that was committed before the call. The error is errLagging or
// ErrUnavailable.
func (r *replica) awaitCurrent(ctx context.Context) (LeaderState, error) {
	r.rounds.mu.Lock()
	round := r.rounds.next
	isNew := round == nil
	if isNew {
		round = &readRound{done: make(chan struct{})}
		r.rounds.next = round
	}
	r.rounds.mu.Unlock()
	if isNew {
		go r.runRound(round) // it ends with the engine, or after a timeout
	}
	select {
	case <-round.done:
		return round.leader, round.err
	case <-ctx.Done():
		return LeaderState{}, errNoLeader(r.name)
	}
}

func (r *replica) runRound(round *readRound) {
	defer close(round.done)
	r.rounds.running.Lock()
	defer r.rounds.running.Unlock()
	r.rounds.mu.Lock()
	r.rounds.next = nil
	r.rounds.mu.Unlock()
	round.leader, round.err = r.reachReadIndex()
}

func (r *replica) reachReadIndex() (LeaderState, error) {
	e := r.engine
	ctx, cancel := context.WithTimeout(e.tasks.ctx, surveyTimeout)
	defer cancel()
	leader := r.member.Status().Leader
	if leader == "" {
		return LeaderState{}, errNoLeader(r.name)
	}
	answer, err := e.ask(ctx, leader, &call{Op: opReadIndex, Shard: r.name})
	if err != nil {
		return LeaderState{}, err
	}
	index := answer.ReadIndex
	hasApplied := func() bool {
		return r.member.Status().Generation == index.Generation && r.Applied().Index >= index.Applied
	}
	wait := maxApplyWait
	if r.name == controlShard && e.behind.Load() == nil {
		wait = maxControlApplyWait
	}
	ctx, cancel = context.WithTimeout(ctx, wait)
	defer cancel()
	if !sys.Poll(ctx, applyPollInterval, hasApplied) {
		return LeaderState{}, errLagging
	}
	return index.Leader, nil
}

// confirmDirectory reports whether this broker's copy of the directory proves that some keys have the expected values. That is much
// cheaper than a compare-and-set without changes, which each search for a log that does not exist would otherwise need.
func (e *Engine) confirmDirectory(ctx context.Context, expected map[string]string) bool {
	r, _ := e.replica(controlShard)
	if r == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	if _, err := r.awaitCurrent(ctx); err != nil {
		return false
	}
	info, found := r.Part(directoryID)
	for key, value := range expected {
		if info.Metadata[key] != value {
			return false
		}
	}
	return found && !info.Unclean && !info.Config.Fenced
}
