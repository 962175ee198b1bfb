package client

import (
	"context"
	"errors"
	"iter"
)

// errLeft ends reading when the program has left its loop.
var errLeft = errors.New("the loop was left")

// unlessLeft is err, and nil where nothing went wrong but that the program has left its loop.
func unlessLeft(err error) error {
	if errors.Is(err, errLeft) {
		return nil
	}
	return err
}

// Entries is Consume as an iterator. The error with which Consume would end comes last, without an entry.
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

// Batches is Entries for who has a transaction for many: what has come while the last batch was worked on, most entries at
// most, and nothing is waited for to fill one. Every Received.Cursor of a batch is the one behind all of it.
func Batches(ctx context.Context, cfg FollowConfig, most int) iter.Seq2[[]Received, error] {
	return func(yield func([]Received, error) bool) {
		var batch []Received
		cfg, hooks := cfg, cfg.Hooks
		cfg.Hooks.Receive = nil // it is for when the program has them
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
