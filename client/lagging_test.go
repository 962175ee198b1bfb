package client

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// The consumer must not wait for messages that only the failed region had, even if their IDs have no timestamp.
func TestConsumeFailsOverToALaggingRegion(t *testing.T) {
	home, away := newBroker(t), newBroker(t)
	here, there := home.region(), away.region()
	for _, r := range []*region{here, there} {
		r.replica(east)
		r.replica(west)
	}
	now := time.Now()
	for n := 1; n <= 5; n++ {
		e := replicaEntry(n, fmt.Sprint("order-", n), now)
		here.apply(east, e)
		if n <= 2 {
			there.apply(east, e)
		}
	}
	there.apply(west, replicaEntry(1, "order-6", now))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	seen := map[string]bool{}
	err := Consume(ctx, FollowConfig{URL: home.url() + "," + away.url(), Log: "ORDERS", Max: 6}, func(r Received) error {
		if seen[r.MsgID] = true; len(seen) == 5 {
			home.stop()
		}
		return nil
	})
	if err != nil || len(seen) != 6 {
		t.Errorf("received %d messages, then: %v", len(seen), err)
	}
}
