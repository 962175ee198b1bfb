//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// us-east is partitioned while a group has a backlog there. Its members and those of the failover region process the
// same messages. After failback, the number of duplicates is reported.
func TestSlowPartitionDuplicatesAreCounted(t *testing.T) {
	r := StartRegions(t, Options{CutGossip: true})
	l := startGroupWorkload(t, r, 30*time.Second)
	region, log := l.regions[0], stream(l.regions[0].Name)
	js := connect(t, region)
	const entries = 2000
	for n := range entries {
		if _, err := js.Publish(t.Context(), "orders.created", fmt.Append(nil, n)); err != nil {
			t.Fatal(err)
		}
	}
	elsewhere := connect(t, l.regions[1])
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		held, err := elsewhere.Stream(ctx, log)
		if err == nil && held.CachedInfo().State.LastSeq < entries {
			err = errors.New("eu-west has not caught up")
		}
		return err
	})
	l.processingTime.Store(int64(8 * time.Millisecond))
	l.startMembers(t, r)
	l.await(t, 200, region.Name, time.Time{})
	cut := time.Now()
	r.isolate(t, region.Name)
	l.awaitTakeover(t, region.Name, cut)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return l.idle(ctx, log) })
	testkit.Await(t, time.Minute, func(context.Context) error {
		if n := l.of(log, region.Name, time.Time{}); n < entries {
			return fmt.Errorf("us-east has processed only %d messages", n)
		}
		return nil
	})
	r.rejoin(t, region.Name)
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error { return l.checkFailedBack(ctx, region) })
	lower, upper := l.onBothSides(log, region.Name)
	var part api.GroupPart
	testkit.Await(t, 20*time.Second, func(ctx context.Context) (err error) {
		if part, err = l.part(ctx, log); err == nil && (part.Twice < lower || part.Twice > upper) {
			err = fmt.Errorf("%d duplicates reported, want %d to %d", part.Twice, lower, upper)
		}
		return err
	})
	t.Logf("%d messages, %d duplicates reported, %d to %d observed by members", entries, part.Twice, lower, upper)
	if lower < 100 {
		t.Errorf("only %d messages were processed on both sides, too few to test", lower)
	}
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		page, err := l.node.Events(ctx, api.EventQuery{Kinds: []string{string(control.GroupTwice)}, Limit: 10})
		if err == nil && len(page.Events) != 1 {
			err = fmt.Errorf("got %d events, want 1", len(page.Events))
		}
		return err
	})
}

// onBothSides returns bounds for the number of messages that were processed both in region and elsewhere. The lower
// bound counts only confirmed acknowledgements.
func (l *groupWorkload) onBothSides(log, region string) (lower, upper uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, deliveries := range l.done {
		var here, there, ackedHere, ackedThere bool
		for _, s := range deliveries {
			home, acked := s.region == region, !s.acked.IsZero()
			here, there = here || home, there || !home
			ackedHere, ackedThere = ackedHere || home && acked, ackedThere || !home && acked
		}
		if at.stream != log {
			continue
		}
		if here && there {
			upper++
		}
		if ackedHere && ackedThere {
			lower++
		}
	}
	return lower, upper
}
