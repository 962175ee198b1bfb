package groups

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/testkit/must"
)

func TestGraceRestartsWhileRecordsOfDeletionsArrive(t *testing.T) {
	began := time.Now()
	m := expiryMonitor{suspects: geo.Ranges{{First: 91, Last: 100}}}
	e := group.Expiry{Version: 1, Checked: 100, Suspected: 10, SuspectedThrough: 100}
	for _, step := range []struct {
		explained geo.Ranges
		restarts  bool
	}{
		{geo.Ranges{{First: 1, Last: 10}}, true},
		{geo.Ranges{{First: 1, Last: 10}}, false},
		{geo.Ranges{{First: 1, Last: 10}, {First: 200, Last: 210}}, false}, // retention has not reached those
		{geo.Ranges{{First: 1, Last: 20}}, true},
	} {
		m.suspectedAt = began
		if e = m.observe(e, group.Sample{Removed: 100}, step.explained); m.suspectedAt.IsZero() != step.restarts || e.Suspected != 10 {
			t.Errorf("%+v: %d suspected since %v", step, e.Suspected, m.suspectedAt)
		}
	}
}

// A replica removes deleted entries before it records why.
func TestDeletionThatIsRecordedLateIsNoLoss(t *testing.T) {
	t.Parallel()
	w := startWorker(t)
	w.Positions.Define(&group.Definition{Name: "billing", Revision: 1, Life: 1, Topic: "orders.>", Scope: group.Everywhere, AckWait: time.Minute, MaxAckPending: 10})
	await := func(event string, condition func(Share) bool) (share Share) {
		t.Helper()
		must.WaitFor(t, time.Minute, event, func() bool {
			shares := w.Positions.Shares("billing")
			if len(shares) == 0 {
				return false
			}
			share = shares[0]
			return condition(share)
		})
		return share
	}
	removed := []geo.Offset{1, 2, 3, 4, 5}
	for range removed {
		w.publish("orders.created")
	}
	await("the backlog", func(s Share) bool { return s.Lag == 5 && s.Expiry.Version > 0 })
	must.NoError(t, w.held.DeleteEntries(t.Context(), removed))
	await("the removal", func(s Share) bool { return s.Expiry.Checked == 5 })

	deletion := geo.Deletion{Block: geo.BlockOf(1), Offsets: removed[:3], Digests: make([][16]byte, 3)}
	must.NoError(t, w.held.RecordDeletions(t.Context(), []geo.Deletion{deletion}, "purged", func(uint64) {}))
	if lost := await("the verdict", func(s Share) bool { return s.Expiry.Suspected == 0 }).Expiry.Lost; lost != 2 {
		t.Errorf("%d messages count as lost, want the 2 that no deletion explains", lost)
	}
}
