package node_test

import (
	"context"
	"errors"
	"testing"

	"geomq/geo"
	"geomq/mirror"
)

// A session is cancelled while it creates holes, and its last writes land after the next session has started. That
// session must not mistake them for entries restored by a power cut, or it would wait for unreadable entries and fail
// too.
func TestSessionCancelledWhileCreatingHoles(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	last := geo.Offset(w.publish(w.client("us-east"), 20))
	w.holds("eu-west", orders.Stream(), uint64(last))
	n := w.nodes["eu-west"]
	err := n.WithLinkPaused(t.Context(), orders, func() error {
		for range 3 {
			next, err := n.Replica(t.Context(), orders) // opened before the holes land
			if err == nil {
				last, err = interruptSkip(t.Context(), n)
			}
			if err == nil {
				err = next.Retire(t.Context(), geo.Range{First: 21, Last: last}, "beyond the end of an epoch")
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if l := w.log("eu-west"); l.Ledger != nil && l.Ledger.Entries > 0 {
		t.Errorf("%d entries are in the ledger", l.Ledger.Entries)
	}
}

type replicas interface {
	Replica(context.Context, geo.CommitLog) (mirror.Replica, error)
}

// interruptSkip starts creating holes after the end, cancels midway, and returns the replica's last offset.
func interruptSkip(ctx context.Context, n replicas) (geo.Offset, error) {
	replica, err := n.Replica(ctx, orders)
	if err != nil {
		return 0, err
	}
	before, err := replica.Extent(ctx)
	if err != nil {
		return 0, err
	}
	appender, err := replica.Append(ctx, before.Last, func(geo.Offset) {})
	if errors.Is(err, mirror.ErrFenced) {
		return interruptSkip(ctx, n) // more has landed since
	}
	if err != nil {
		return 0, err
	}
	working, stop := context.WithCancel(ctx)
	skipped := make(chan struct{})
	go func() {
		defer close(skipped)
		_ = appender.Skip(working, before.Last+1_000_000) // cancelled
	}()
	now := before
	for err == nil && now.Last <= before.Last+100 {
		now, err = replica.Extent(ctx)
	}
	stop()
	<-skipped
	_ = appender.Close()
	if err != nil {
		return 0, err
	}
	now, err = replica.Extent(ctx)
	return now.Last, err
}
