package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Each message appears in exactly one batch, even if the loop is restarted. A single message is delivered without
// delay, even after the region has stalled.
func TestBatchesResumeAfterTheirCursor(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		publish := func(first, last int) {
			f.js(1, func(js jetstream.JetStream) {
				for n := first; n <= last; n++ {
					if _, err := js.Publish(t.Context(), "orders.x", fmt.Append(nil, n)); err != nil {
						t.Fatal(err)
					}
				}
			})
		}
		publish(1, 200)
		cfg := FollowConfig{URL: "nats://127.0.0.1:1", Log: "ORDERS", Options: []nats.Option{nats.SetCustomDialer(f)}}
		read, full := 0, 0
		work := func(until int) {
			t.Helper()
			for batch, err := range Batches(t.Context(), cfg, 30) {
				if err != nil {
					t.Fatal(err)
				}
				for _, r := range batch {
					if read++; string(r.Body) != fmt.Sprint(read) {
						t.Fatalf("entry %s was delivered at index %d", r.Body, read)
					}
				}
				if len(batch) == 30 {
					full++
				}
				if cfg.Cursor = batch[0].Cursor(); cfg.Cursor["ORDERS@us-east"].Offset != batch[len(batch)-1].Offset {
					t.Fatalf("the cursor of a batch up to %d is %v", batch[len(batch)-1].Offset, cfg.Cursor)
				}
				if read >= until {
					return
				}
				time.Sleep(time.Second) // let a backlog build up
			}
		}
		work(100)
		work(200)
		if full < 2 {
			t.Errorf("%d batches were full", full)
		}
		time.AfterFunc(5*time.Second, func() { f.setStalled(1, true) })
		time.AfterFunc(15*time.Second, func() { f.setStalled(1, false) })
		published := make(chan struct{})
		defer func() { <-published }() // the entry may be read before it is acknowledged
		time.AfterFunc(time.Minute, func() { defer close(published); publish(201, 201) })
		started := time.Now()
		work(201)
		if took := time.Since(started); took > 61*time.Second {
			t.Errorf("a single entry was delivered after %v", took)
		}
	})
}

// Breaking out of the loop yields no error.
func TestEntriesYieldsTheFinalError(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	r.publish("orders.x", "one")
	r.publish("orders.x", "two")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got []string
	for r, err := range Entries(ctx, FollowConfig{URL: b.url(), Log: "ORDERS"}) {
		got = append(got, fmt.Sprint(string(r.Body), errors.Is(err, context.Canceled)))
		if string(r.Body) == "two" {
			cancel()
		}
	}
	for _, err := range Entries(t.Context(), FollowConfig{URL: b.url(), Log: "BILLS"}) {
		got = append(got, fmt.Sprint(errors.Is(err, ErrNoLog)))
	}
	for r := range Entries(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS"}) {
		got = append(got, string(r.Body))
		break
	}
	if want := "[onefalse twofalse true true one]"; fmt.Sprint(got) != want {
		t.Errorf("%v, not %s", got, want)
	}
}
