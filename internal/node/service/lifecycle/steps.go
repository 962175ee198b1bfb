package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// Steps reports each step of an operation, from planned to done.
type Steps struct {
	Report api.Report
	Dry    bool
}

// electionTimeout is how long an operation retries after a region has lost a broker. Electing a new leader takes a
// second or two, or longer on a busy machine.
const electionTimeout = 30 * time.Second

// PollInterval is the interval at which operations check what they wait for.
const PollInterval = 200 * time.Millisecond

// Plan announces a step and its total amount of work.
func (s Steps) Plan(name string, total uint64, note string) {
	s.Report(api.Step{Name: name, State: api.StepPlanned, Total: total, Note: note})
}

// Retry runs idempotent work, and repeats it while the region's records have no leader.
func (s Steps) Retry(ctx context.Context, name string, work func(context.Context) error) error {
	began := time.Now()
	retryable := func(err error) bool {
		if !jsapi.Temporary(err) || time.Since(began) > electionTimeout {
			return false
		}
		s.Report(api.Step{Name: name, State: api.StepRunning, Note: "the region's brokers are electing a leader: retrying"})
		return true
	}
	return sys.Retry(ctx, sys.Backoff{Min: time.Second / 2}, retryable, func() error { return work(ctx) })
}

// Do executes a step. In a dry run it only announces it.
func (s Steps) Do(ctx context.Context, name string, total uint64, note string, work func(ctx context.Context, done func(uint64)) error) error {
	s.Plan(name, total, note)
	if s.Dry {
		return nil
	}
	at := func(done uint64) {
		s.Report(api.Step{Name: name, State: api.StepRunning, Done: done, Total: total, Note: note})
	}
	at(0)
	if err := work(ctx, at); err != nil {
		s.Report(api.Step{Name: name, State: api.StepFailed, Total: total, Note: err.Error()})
		return fmt.Errorf("%s: %w", name, err)
	}
	s.Report(api.Step{Name: name, State: api.StepDone, Done: total, Total: total, Note: note})
	return nil
}

// NewSteps returns the Steps of an operation, which is a dry run if dry is set.
func NewSteps(report api.Report, dry bool) Steps { return Steps{report, dry} }

// Until polls until done returns true. It fails only if ctx is cancelled.
func Until(ctx context.Context, done func() bool) error {
	if !sys.Poll(ctx, PollInterval, done) {
		return context.Cause(ctx)
	}
	return nil
}

// WithReason appends an operator's reason in parentheses.
func WithReason(what, reason string) string {
	if reason == "" {
		return what
	}
	return what + " (" + reason + ")"
}

// PartialFailure returns an error if some entries could not be republished. After a partial success the error is not a refusal.
func PartialFailure(refused []error, of int) error {
	if len(refused) == 0 {
		return nil
	}
	err := fmt.Errorf("%d of %d entries cannot be republished, the first of them: %w", len(refused), of, refused[0])
	if len(refused) < of {
		return errors.New(err.Error())
	}
	return err
}

// Because formats an operator's reason as the end of a sentence.
func Because(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}
