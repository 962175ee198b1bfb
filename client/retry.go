package client

import (
	"errors"
	"fmt"
	"time"
)

// RetryAfter is an error for Work's do: the entry comes again after delay, in place of the group's back-off. That delivery
// counts for --max-deliver as any other. A region that takes the work over meanwhile doesn't wait.
func RetryAfter(delay time.Duration, err error) error {
	return &verdict{err: err, delay: max(delay, 0)}
}

// DeadLetter is an error for Work's do: the entry can never be done, and becomes a dead letter now, with err as its reason. Only
// groups with --max-deliver have dead letters. Where none can be made, the Logger is told why, and the entry comes again.
func DeadLetter(err error) error { return &verdict{err: err, dead: true} }

// verdict is an error that says what becomes of its entry.
type verdict struct {
	err   error
	delay time.Duration
	dead  bool
}

func (v *verdict) Error() string {
	switch {
	case v.err != nil:
		return v.err.Error()
	case v.dead:
		return "it was given up"
	}
	return fmt.Sprint("it is put off for ", v.delay)
}

func (v *verdict) Unwrap() error { return v.err }

// delayOf is that of an error of RetryAfter.
func delayOf(err error) (delay time.Duration, ok bool) {
	v, ok := errors.AsType[*verdict](err)
	if !ok || v.dead {
		return 0, false
	}
	return v.delay, true
}

// isDead tells whether an error is one of DeadLetter.
func isDead(err error) bool {
	v, ok := errors.AsType[*verdict](err)
	return ok && v.dead
}
