package client

import (
	"context"
	"errors"
	"iter"
)

// errStopped ends reading when the caller breaks out of its loop.
var errLeft = errors.New("iteration stopped")

// ignoreStopped returns err unless it is errStopped.
func unlessLeft(err error) error {
	if errors.Is(err, errLeft) {
		return nil
	}
	return err
}

// Entries is Consume as an iterator. If Consume fails, the last iteration yields the error and no message.
func Entries(ctx context.Context, cfg FollowConfig) iter.Seq2[Received, error] {
	return func(yield func(Received, error) bool) {
		err := Consume(ctx, cfg, func(r Received) error {
			if !yield(r, nil) {
				return errLeft
			}
			return nil
		})
		if unlessLeft(err) != nil {
			yield(Received{}, err)
		}
	}
}

// Batches is like Entries but yields up to limit messages at a time, for callers that process many in one transaction.
// A batch holds the messages that arrived while the previous one was processed; Batches does not wait to fill it. Every
// Received.Cursor in a batch is the position after the whole batch.
func Batches(ctx context.Context, cfg FollowConfig, most int) iter.Seq2[[]Received, error] {
	return func(yield func([]Received, error) bool) {
		var batch []Received
		cfg, hooks := cfg, cfg.Hooks
		cfg.Hooks.Receive = nil // called below, when the batch is yielded
		cfg.rest = func() error {
			whole := batch
			batch = nil
			for i := range whole {
				defer hooks.receive(ctx, &whole[i])(nil)
			}
			if len(whole) > 0 && !yield(whole, nil) {
				return errLeft
			}
			return nil
		}
		err := Consume(ctx, cfg, func(r Received) error {
			if batch = append(batch, r); len(batch) < most {
				return nil
			}
			return cfg.rest()
		})
		if err == nil {
			err = cfg.rest()
		}
		if unlessLeft(err) != nil {
			yield(nil, err)
		}
	}
}
