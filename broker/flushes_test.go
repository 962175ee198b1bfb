package broker

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
	"geomq/broker/server/private"
	"geomq/geo"
)

// flushSpy records a store's last sequence at each flush.
type flushSpy struct {
	server.StreamStore
	flushed *atomic.Uint64
}

func (s flushSpy) FlushAllPending() error {
	var state server.StreamState
	s.FastState(&state)
	err := s.StreamStore.FlushAllPending()
	s.flushed.Store(state.LastSeq)
	return err
}

// With SyncAlways, entries are synced in groups, and before they are reported as applied.
func TestAppenderUsesGroupCommit(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	t.Parallel()
	for name, w := range writers {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, "eu-west")
			cfg.SyncAlways = true
			l := openReplica(t, openBroker(t, cfg), 1).as(w)
			each := l.flusher().OnWrite
			var flushed, reported atomic.Uint64
			l.appending.Flusher = func() *private.Flusher {
				f := l.flusher()
				f.Store = flushSpy{f.Store, &flushed}
				return f
			}
			a, err := l.Appender(deadline(t), storage.AppenderConfig{OnApplied: func(o geo.Offset) {
				if reported.Store(uint64(o)); uint64(o) > flushed.Load() {
					t.Errorf("%d is reported as applied, but only up to %d is flushed", o, flushed.Load())
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer a.Close()
			if err := errors.Join(a.Append(deadline(t), makeEntries(1, 2)), a.Settle(deadline(t))); err != nil {
				t.Fatal(err)
			}
			if each.Load() {
				t.Fatal("the store flushes every message")
			}
			if err := errors.Join(a.Append(deadline(t), makeEntries(3, 1000)), a.Settle(deadline(t))); err != nil {
				t.Fatal(err)
			}
			if err := a.Close(); err != nil || reported.Load() != 1000 || !each.Load() {
				t.Errorf("%v; applied up to %d; afterwards every message is flushed: %t", err, reported.Load(), each.Load())
			}
			sameEntries(t, readTo(t, l, 1, 1000), makeEntries(1, 1000))
		})
	}
}

// Group commit enforces reservations, so a master must not write a log without it.
func TestReservationRequiresGroupCommit(t *testing.T) {
	t.Parallel()
	missing := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	if err := openBroker(t, testConfig(t, "us-east")).enableGroupCommit(missing); err != nil {
		t.Errorf("a broker without reservations requires group commit: %v", err)
	}

	cfg := testConfig(t, "us-east")
	cfg.Reserved = func(geo.CommitLog, geo.Offset) (bool, <-chan struct{}) { return true, nil }
	if err := openBroker(t, cfg).enableGroupCommit(missing); err == nil {
		t.Error("I4: a log is used although nothing enforces its reservation")
	}
}
