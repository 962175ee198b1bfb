package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

// recreate replaces the log of us-east by one that has an epoch table and three entries from first on.
func (r *region) recreate(epochs string, first uint64) {
	r.t.Helper()
	if err := r.js.DeleteStream(r.t.Context(), east.Stream()); err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		r.t.Fatal(err)
	}
	cfg := jetstream.StreamConfig{Name: east.Stream(), Subjects: []string{"orders.>"}, FirstSeq: first, Metadata: map[string]string{"geomq.epochs": epochs}}
	if _, err := r.js.CreateStream(r.t.Context(), cfg); err != nil {
		r.t.Fatal(err)
	}
	for range 3 {
		r.publish("orders.new", epochs)
	}
}

func TestCursorFromALostHistory(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	var logged bytes.Buffer
	next := func(c Cursor) (offset geo.Offset, after Cursor, err error) {
		logged.Reset()
		cfg := FollowConfig{URL: b.url(), Log: "ORDERS", Cursor: c, Max: 1, Logger: slog.New(slog.NewTextHandler(&logged, nil))}
		err = Follow(t.Context(), cfg, func(r Received) error {
			offset, after = r.Offset, r.Cursor()
			return nil
		})
		return offset, after, err
	}
	r.recreate("1:0:1", 60_001)
	_, cursor, err := next(nil)
	if err != nil {
		t.Fatal(err)
	}

	r.recreate("1:0:1,2:10:60000", 60_000)
	if offset, _, err := next(cursor); !errors.Is(err, ErrCursor) || !strings.Contains(err.Error(), "from offset 60000") {
		t.Errorf("the offset was reused, and reading continues at %d: %v", offset, err)
	}
	if offset, _, err := next(Cursor{east.Stream(): {Epoch: 1, Offset: 60_001}}); err != nil || offset != 60_002 {
		t.Errorf("a cursor whose epoch may be outdated continues at %d: %v", offset, err)
	}

	r.recreate("1:0:1,2:10:900000", 900_000)
	if offset, _, err := next(cursor); err != nil || offset != 900_000 || strings.Count(logged.String(), "lost entries") != 1 {
		t.Errorf("the entry was lost, and reading continues at %d: %v\n%s", offset, err, &logged)
	}
}

// TestCursorLearnsANewEpoch checks that an epoch that begins during a connection is not later taken for a reuse of offsets.
func TestCursorLearnsANewEpoch(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.recreate("1:0:1", 1)
	var cursor Cursor
	err := Follow(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Max: 4}, func(got Received) error {
		if cursor = got.Cursor(); got.Offset != 3 {
			return nil
		}
		r.update(jetstream.StreamConfig{Subjects: []string{"orders.>"}, FirstSeq: 1, Metadata: map[string]string{"geomq.epochs": "1:0:1,2:3:50004"}})
		stream, err := r.js.Stream(t.Context(), east.Stream())
		if err == nil {
			err = stream.Purge(t.Context(), jetstream.WithPurgeSequence(50_004)) // JetStream has no other way to skip offsets
		}
		r.publish("orders.new", "after the gap")
		return err
	})
	got := cursor[east.Stream()]
	if want := (Position{Epoch: 2, Offset: 50_004, Exact: true, History: got.History}); err != nil || got != want {
		t.Errorf("cursor %+v, %v, want %+v", cursor, err, want)
	}
}

// TestCursorDetectsAnotherHistoryInTheSameEpoch replaces a log as a reverted volume or a repair does.
func TestCursorDetectsAnotherHistoryInTheSameEpoch(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	read := func(c Cursor, count int) (after Cursor, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), must.Bound(5*time.Second))
		defer cancel()
		err = Follow(ctx, FollowConfig{URL: b.url(), Log: "ORDERS", Cursor: c, Max: count}, func(r Received) error {
			after = r.Cursor()
			return nil
		})
		return after, err
	}
	r.recreate("1:0:1", 1)
	atTwo, err := read(nil, 2)
	must.NoError(t, err)
	r.publish("orders.new", "fourth")
	atFour, err := read(atTwo, 2)
	must.NoError(t, err)

	r.recreate("1:0:1", 1)
	for name, cursor := range map[string]Cursor{"within the log": atTwo, "beyond its end": atFour} {
		if after, err := read(cursor, 1); !errors.Is(err, ErrCursor) {
			t.Errorf("a cursor %s continues at %+v: %v", name, after, err)
		}
	}
	if after, err := read(Cursor{east.Stream(): {Epoch: 1, Offset: 2, Exact: true}}, 1); err != nil || after[east.Stream()].Offset != 3 {
		t.Errorf("a cursor without a history continues at %+v: %v", after, err)
	}
	if _, err := read(Cursor{east.Stream(): {Offset: 2, History: "2:"}}, 1); !errors.Is(err, ErrCursor) {
		t.Errorf("an invalid history: %v", err)
	}
}

// The log has returned to a history that ends before the cursor, and grows only after the client has connected.
func TestCursorBeyondTheEndDetectsLaterEntriesOfAnotherHistory(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.recreate("1:0:1", 1)
	cursor := Cursor{east.Stream(): {Epoch: 1, Offset: 5, Exact: true, History: fmt.Sprintf("5:%d", time.Now().UnixNano())}}
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		cfg := FollowConfig{URL: b.url(), Log: "ORDERS", Cursor: cursor, Rediscover: 10 * time.Millisecond}
		result <- Follow(ctx, cfg, func(Received) error { return nil })
	}()
	stream := must.Get(r.js.Stream(ctx, east.Stream()))(t)
	must.WaitFor(t, deadline, "a consumer that waits after the cursor", func() (waits bool) {
		for c := range stream.ListConsumers(ctx).Info() {
			waits = waits || c.Config.OptStartSeq == 6
		}
		return waits
	})
	r.publish("orders.new", "fourth")
	r.publish("orders.new", "fifth")
	if err := <-result; !errors.Is(err, ErrCursor) {
		t.Errorf("got %v, want ErrCursor", err)
	}
}
