package engine

import (
	"context"
	"fmt"

	"geomq/broker/log/part"
	"geomq/broker/store/shard"
	"geomq/geo"
)

// Files is shard.Shard.Files for this broker's copy of a part.
func (e *Engine) Files(id geo.CommitLog) (entries, ids shard.Files, _ error) {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	if r == nil {
		return nil, nil, part.ErrNoCopy
	}
	return r.Files(id)
}

// Lost returns the offsets of a part that are damaged in all of its copies, so that no member can repair them. It fails unless
// each broker with a copy answers.
func (e *Engine) Lost(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	state, err := e.Read(ctx, Query{Part: id, Damaged: true})
	if err != nil || len(state.Damaged) == 0 {
		return nil, err
	}
	lost := state.Damaged
	for _, broker := range distinct(e.Placements()[state.Shard], []string{state.Leader}) {
		answer, err := e.ask(ctx, broker, &call{Op: opDamage, Request: Request{Part: id}})
		if err != nil {
			return nil, fmt.Errorf("ask broker %s for its copy of %s: %w", broker, id, err)
		}
		lost = geo.Common(lost, answer.Result.Damaged)
	}
	return lost, nil
}

// confirmDamage reads the damaged chunks of this broker's copy again, because a disk's error may have been temporary.
func (e *Engine) confirmDamage(id geo.CommitLog) (reply, error) {
	files, _, err := e.Files(id)
	if err != nil {
		return reply{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	for _, rest := range files.Damaged() {
		for rest.Len() > 0 {
			if rest, _, err = files.Verify(rest); err != nil {
				return reply{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
		}
	}
	return reply{Result: Result{Damaged: files.Damaged()}}, nil
}
