package node_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// An operation waits for the control log's leader and reports that. The wait is bounded, and permanent errors are not
// retried.
func TestOperationWaitsForElection(t *testing.T) {
	for name, c := range map[string]struct {
		err    error
		lasts  time.Duration
		failed bool
	}{
		"an election": {context.DeadlineExceeded, 9 * time.Second, false},
		"no majority": {context.DeadlineExceeded, time.Hour, true},
		"a refusal":   {api.ErrRefused, time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, reports := time.Now(), 0
				s := lifecycle.Steps{Report: func(api.Step) { reports++ }}
				err := s.Retry(t.Context(), "decide", func(context.Context) error {
					if time.Since(began) < c.lasts {
						return c.err
					}
					return nil
				})
				if failed := errors.Is(err, c.err); failed != c.failed || (reports > 0) != errors.Is(c.err, context.DeadlineExceeded) {
					t.Errorf("%v after %s, with %d reports", err, time.Since(began), reports)
				}
				if time.Since(began) > time.Minute {
					t.Errorf("it took %s", time.Since(began))
				}
			})
		})
	}
}
