package client

import (
	"context"
	"errors"
	"iter"
)

// errStopped ends reading when the caller breaks out of its loop.
var errStopped = errors.New("iteration stopped")

// ignoreStopped returns err unless it is errStopped.
func ignoreStopped(err error) error {
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// Entries is Consume as an iterator. If Consume fails, the last iteration yields the error and no message.
func Entries(ctx context.Context, cfg FollowConfig) iter.Seq2[Received, error] {
	return func(yield func(Received, error) bool) {
		err := Consume(ctx, cfg, func(r Received) error {
			if !yield(r, nil) {
				return errStopped
			}
			return nil
		})
		if ignoreStopped(err) != nil {
			yield(Received{}, err)
		}
	}
}

// Batches is like Entries but yields up to limit messages at a time, for callers that process many in one transaction.
// A batch holds the messages that arrived while the previous one was processed; Batches does not wait to fill it. Every
// Received.Cursor in a batch is the position after the whole batch.
func Batches(ctx context.Context, cfg FollowConfig, limit int) iter.Seq2[[]Received, error] {
	return func(yield func([]Received, error) bool) {
		var batch []Received
		cfg, hooks := cfg, cfg.Hooks
		cfg.Hooks.Receive = nil // called below, when the batch is yielded
		cfg.onIdle = func() error {
			whole := batch
			batch = nil
			for i := range whole {
				defer hooks.receive(ctx, &whole[i])(nil)
			}
			if len(whole) > 0 && !yield(whole, nil) {
				return errStopped
			}
			return nil
		}
		err := Consume(ctx, cfg, func(r Received) error {
			if batch = append(batch, r); len(batch) < limit {
				return nil
			}
			return cfg.onIdle()
		})
		if err == nil {
			err = cfg.onIdle()
		}
		if ignoreStopped(err) != nil {
			yield(nil, err)
		}
	}
}
