package sys

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToMax(t *testing.T) {
	for _, c := range []struct {
		backoff Backoff
		want    []time.Duration
	}{
		{Backoff{Min: 2, Max: 11}, []time.Duration{2, 4, 8, 11, 11}},
		{Backoff{Min: 2}, []time.Duration{2, 2, 2}},
	} {
		for round := range 2 {
			var got []time.Duration
			for range c.want {
				got = append(got, c.backoff.Next())
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("after %d resets the delays are %v, want %v", round, got, c.want)
			}
			c.backoff.Reset()
		}
	}
}

func TestRetryReturnsLastResult(t *testing.T) {
	transient, final := errors.New("transient"), errors.New("final")
	for _, c := range []struct {
		name    string
		timeout time.Duration
		results []error // of all attempts that Retry must make
		took    time.Duration
	}{
		{"success", time.Hour, []error{transient, transient, transient, nil}, 10 * time.Second},
		{"final error", time.Hour, []error{transient, final}, 2 * time.Second},
		{"cancelled during the backoff", 3 * time.Second, []error{transient, transient}, 3 * time.Second},
		{"already cancelled", 0, []error{transient}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				began := time.Now()
				attempts := 0
				retryable := func(err error) bool { return !errors.Is(err, final) }
				err := Retry(ctx, Backoff{Min: 2 * time.Second, Max: 4 * time.Second}, retryable, func() error {
					if attempts == len(c.results) {
						t.Fatal("too many attempts")
					}
					attempts++
					return c.results[attempts-1]
				})
				if want := c.results[len(c.results)-1]; !errors.Is(err, want) {
					t.Errorf("Retry returned %v, want %v", err, want)
				}
				if took := time.Since(began); attempts != len(c.results) || took != c.took {
					t.Errorf("%d attempts in %s, want %d in %s", attempts, took, len(c.results), c.took)
				}
			})
		})
	}
}

func TestPollEndsWhenDoneOrCancelled(t *testing.T) {
	for _, c := range []struct {
		name                     string
		timeout, doneAfter, took time.Duration
		want                     bool
	}{
		{"done at the third call", time.Hour, 3 * time.Second, 4 * time.Second, true},
		{"cancelled", 3 * time.Second, time.Hour, 3 * time.Second, false},
		{"done and already cancelled", 0, 0, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				began := time.Now()
				got := Poll(ctx, 2*time.Second, func() bool { return time.Since(began) >= c.doneAfter })
				if took := time.Since(began); got != c.want || took != c.took {
					t.Errorf("Poll returned %v after %s, want %v after %s", got, took, c.want, c.took)
				}
			})
		})
	}
}
