package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/consensus"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

// Query reads a part. Zero fields ask for nothing.
type Query struct {
	Part geo.CommitLog

	// Cursors asks for shard.Info.Cursors.
	Cursors bool `json:",omitzero"`
	// From and MaxBytes ask for Result.Entries and Result.Passed, as part.Store.ReadBatch returns them.
	From     geo.Offset `json:",omitzero"`
	MaxBytes int        `json:",omitzero"`
	// Subjects asks for Result.Entries with the newest entry of each subject that has one. It excludes From.
	Subjects []string `json:",omitzero"`
	// Topics asks for Result.Newest.
	Topics geo.Topics `json:",omitzero"`
	// Holes asks for Result.Holes among these offsets.
	Holes geo.Range `json:",omitzero"`
	// Damaged asks for Result.Damaged.
	Damaged bool `json:",omitzero"`
}

// Result answers a Query. Its State is no newer than its other fields.
type Result struct {
	State
	Entries []entry.Entry    `json:",omitzero"`
	Passed  []part.HoleError `json:",omitzero"`
	// Newest is the offset of the newest entry that matches, or 0.
	Newest geo.Offset `json:",omitzero"`
	// Holes includes the damage that is known.
	Holes geo.Ranges `json:",omitzero"`
	// Damaged is the damage that is known.
	Damaged geo.Ranges `json:",omitzero"`
}

// State is the current state of a part. Its map and its slices must not be modified.
type State struct {
	// Info has no Edits.
	shard.Info
	Extent part.Extent
	LeaderState
}

// LeaderState is what only the leader of a shard knows.
type LeaderState struct {
	// Leadership has begun at Since, and Now is the time of the state, both by the leader's clock.
	Leadership
	Since, Now time.Time
	// Followers describes the other copies of the shard.
	Followers []consensus.Follower `json:",omitzero"`
}

// Leadership identifies the time for which one broker leads a shard. A shard with one copy always has the same.
type Leadership struct {
	Shard  string
	Leader string
	Term   uint64
}

// Read returns the result of a query, with everything that was committed before the call.
func (e *Engine) Read(ctx context.Context, q Query) (Result, error) {
	answer, err := e.request(ctx, &call{Op: opRead, Request: Request{Part: q.Part}, Query: q})
	if err != nil {
		return Result{}, fmt.Errorf("read %s: %w", q.Part, err)
	}
	return answer.Result, nil
}

// State is like Read for the state of a part, with its cursors.
func (e *Engine) State(ctx context.Context, id geo.CommitLog) (State, error) {
	result, err := e.Read(ctx, Query{Part: id, Cursors: true})
	return result.State, err
}

// LedState returns the state of a part without its cursors, if Leads is true. It sends no message, so for a moment it may miss
// what a new leader has committed.
func (e *Engine) LedState(id geo.CommitLog) (State, bool) {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	if r == nil {
		return State{}, false
	}
	t := r.currentTerm()
	if t == nil {
		return State{}, false
	}
	result, err := r.answer(&Query{Part: id}, t.leaderState())
	return result.State, err == nil
}

// read answers a query once a quorum has confirmed the leadership.
func (t *term) read(ctx context.Context, q *Query) (reply, error) {
	if err := t.confirm(ctx); err != nil {
		return reply{}, err
	}
	return t.replica.reply(q, t.leaderState())
}

func (t *term) leaderState() LeaderState {
	state := LeaderState{Leadership: t.leadership, Since: t.since, Now: time.Now()}
	if t.replica.member != nil {
		state.Followers = t.replica.member.Followers()
	}
	return state
}

// reply is like answer for a call, which is retried.
func (r *replica) reply(q *Query, leader LeaderState) (reply, error) {
	result, err := r.answer(q, leader)
	if errors.Is(err, part.ErrClosed) { // the next attempt finds out whether the part is gone
		err = errNoLeader(r.name)
	}
	return reply{Result: result}, err
}

// confirm returns once this broker has applied everything that was committed before the call.
func (t *term) confirm(ctx context.Context) error {
	confirmed := make(chan error, 1)
	t.replica.driver.Confirm(func(err error) { confirmed <- err })
	if await(ctx, confirmed) != nil || t.writer != t.replica.Writer() {
		return errNoLeader(t.replica.name)
	}
	return nil
}

// answer runs a query on this broker's copy.
func (r *replica) answer(q *Query, leader LeaderState) (result Result, _ error) {
	info, found := r.Part(q.Part)
	store, err := r.Read(q.Part)
	if !found || err != nil {
		return Result{}, ErrNoPart
	}
	if info.Move.Closed {
		return Result{}, errMoving
	}
	info.Edits = nil
	if !q.Cursors {
		info.Cursors = nil
	}
	result.State = State{Info: info, Extent: store.Extent(), LeaderState: leader}

	if q.From > 0 {
		var batch part.Batch
		if err := store.ReadBatch(q.From, max(q.MaxBytes, 1), &batch); err != nil {
			return Result{}, err
		}
		result.Entries = batch.Entries
		result.Passed = batch.Holes
	}
	for _, subject := range q.Subjects {
		last, err := r.LastOf(q.Part, subject)
		if err == nil && last > 0 {
			err = store.Read(geo.Range{First: last, Last: last}, part.Canonical, func(e *entry.Entry) bool {
				result.Entries = append(result.Entries, e.Clone())
				return false
			})
		}
		if hole, isHole := errors.AsType[*part.HoleError](err); isHole && !hole.Corrupt && last > 0 {
			continue // it has just been deleted
		}
		if err != nil {
			return Result{}, asDamage(err)
		}
	}
	if len(q.Topics) > 0 {
		if result.Newest, err = store.Last(q.Topics); err != nil {
			return Result{}, asDamage(err)
		}
	}
	if q.Holes.First > 0 && result.Extent.Absent > 0 {
		holes, err := store.Holes()
		if err != nil {
			return Result{}, err
		}
		result.Holes = holes.Intersect(q.Holes)
	}
	if q.Damaged {
		files, _, err := r.Files(q.Part)
		if err != nil {
			return Result{}, ErrNoPart
		}
		result.Damaged = files.Damaged()
	}
	return result, nil
}

// asDamage wraps the error of a search that has met damage.
func asDamage(err error) error {
	if _, isHole := errors.AsType[*part.HoleError](err); isHole {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}
