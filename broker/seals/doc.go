// Package seals stores the seals of a CommitLog in a separate stream.
//
//	l := seals.Of(id, api, token, open)
//	err := l.PutSeal(ctx, seal)
//	block, ok, err := l.SealedTo(ctx)
//
// # Rules
//
// A block's seal is immutable: storing a different one returns ErrSealed. Blocks are sealed in ascending order. Seals
// are removed with their blocks, from the front (TrimSeals) or with a lost tail (DropSeals).
//
// # Failure
//
// All calls are idempotent. A missing stream is recreated, for example after a crash between the creation of the log
// and that of its seal stream.
package seals
