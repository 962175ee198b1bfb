package engine

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// eraseInterval is how often Erase asks for a read index, and checks whether a shard is still running.
const eraseInterval = 100 * time.Millisecond

// Erase returns once none of this broker's shards has the bytes of an entry whose removal was committed before the call. It does
// not touch the files that were set aside.
func (e *Engine) Erase(ctx context.Context) error {
	for _, s := range e.supervisors() {
		r, _ := e.replica(s.name)
		if r == nil {
			return fmt.Errorf("%w: shard %s is not running on this broker", ErrUnavailable, s.name)
		}
		if err := r.erase(ctx); err != nil {
			return fmt.Errorf("rewrite the files of shard %s: %w", r.name, err)
		}
	}
	return nil
}

func (r *replica) erase(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		sys.Poll(ctx, eraseInterval, func() bool {
			current, _ := r.engine.replica(r.name)
			return current != r
		})
		cancel(fmt.Errorf("%w: it has stopped", ErrUnavailable))
	}()
	isCurrent := func() bool {
		if r.member == nil {
			return true
		}
		_, err := r.awaitCurrent(ctx)
		return err == nil
	}
	if !sys.Poll(ctx, eraseInterval, isCurrent) {
		return fmt.Errorf("%w: %w", errLagging, context.Cause(ctx))
	}
	return r.Erase(ctx)
}

// DiskBytes returns the size of the segments of this broker's copy of a part, or 0 without one.
func (e *Engine) DiskBytes(id geo.CommitLog) int64 {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	if r == nil {
		return 0
	}
	files, _, err := r.Files(id)
	if err != nil {
		return 0
	}
	return files.DiskBytes()
}
