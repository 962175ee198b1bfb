package client

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestFollowStopsAtItsEnd(t *testing.T) {
	b, r := twoOrigins(t)
	r.replica(south) // it stays empty
	for name, c := range map[string]struct {
		cfg  FollowConfig
		want string
	}{
		"the end":             {FollowConfig{To: ToEnd()}, "us1 us2 us3 us4 us5 eu1 eu2 eu3 eu4 eu5 "},
		"an offset":           {FollowConfig{From: FromOffset(2), To: ToOffset(3)}, "us2 us3 eu2 eu3 "},
		"beyond the end":      {FollowConfig{From: FromOffset(5), To: ToOffset(99)}, "us5 eu5 "},
		"a start after it":    {FollowConfig{From: FromOffset(9), To: ToEnd()}, ""},
		"the origin's time":   {FollowConfig{To: ToTime(longAgo.Add(2 * time.Hour))}, "eu1 eu2 "},
		"a filter":            {FollowConfig{Filter: "orders.*.3", To: ToEnd()}, "us3 eu3 "},
		"no matching subject": {FollowConfig{Filter: "orders.none", To: ToEnd()}, ""},
	} {
		c.cfg.URL = b.url()
		c.cfg.Log = "ORDERS"
		got := follow(t, c.cfg)
		text := ""
		for _, r := range append(got["us-east"], got["eu-west"]...) {
			text += fmt.Sprintf("%s%d ", r.Origin[:2], r.Offset)
		}
		if text != c.want {
			t.Errorf("%s: got %s, want %s", name, text, c.want)
		}
	}
}

// A producer that is faster than the reader must not keep it from ending.
func TestEndIsFixedAtTheStartAndSurvivesARestart(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.origin(east.Stream(), "orders.>")
	const stored = 3 * followBatch
	for range stored {
		r.publish("orders.old", "")
	}
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	var last geo.Offset
	must.NoError(t, Follow(ctx, FollowConfig{URL: b.url(), Log: "ORDERS", To: ToEnd()}, func(next Received) error {
		if next.Offset != last+1 {
			return fmt.Errorf("offset %d follows %d", next.Offset, last)
		}
		last = next.Offset
		if last == 1 {
			r.publish("orders.new", "")
			b.stop()
			b.start()
		}
		return nil
	}))
	if last != stored {
		t.Errorf("the reader has ended at offset %d, want %d", last, stored)
	}
}
