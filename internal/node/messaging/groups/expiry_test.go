package groups

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit/must"
	"geomq/mirror"
)

// originWith answers queries as an origin with that many deletions.
type originWith uint64

func (deletions originWith) Ask(context.Context, geo.Region, []byte) ([]byte, error) {
	extent := geo.Extent{First: 1, Epochs: geo.FirstEpochs()}
	return json.Marshal(mirror.HolderState{Region: "us-east", Origin: true, Exists: true, Extent: extent, Deletions: uint64(deletions)})
}

func TestReplicaConfirmsNoLossBeforeItHasAllDeletions(t *testing.T) {
	t.Parallel()
	w := startWorker(t)
	w.publish("orders.created")
	deletion := geo.Deletion{Block: geo.BlockOf(1), Offsets: []geo.Offset{1}, Digests: make([][16]byte, 1)}
	must.NoError(t, w.held.RecordDeletions(t.Context(), []geo.Deletion{deletion}, "purged", func(uint64) {}))
	for origin, want := range map[mirror.Querier]bool{originWith(1): false, originWith(2): true, unreachable{}: true} {
		replica := &logs.Log{ID: w.held.ID(), Region: "eu-west", Querier: origin}
		replica.Reconfigure(configs.Log{Regions: []geo.Region{"us-east", "eu-west"}})
		if got := mayLackDeletions(t.Context(), replica, w.held); got != want {
			t.Errorf("with one deletion, and the origin %#v: %v, want %v", origin, got, want)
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
