package groups

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/testkit/must"
)

func TestCompareHistory(t *testing.T) {
	t.Parallel()
	store := openStore(t)
	held := openLog(t, store, "ORDERS", "orders.>")
	entries := []geo.Anchor{{}}
	for offset := geo.Offset(1); offset <= 10; offset++ {
		if offset == 6 {
			time.Sleep(geo.ClockTolerance + 100*time.Millisecond) // the origin restarts
		}
		_, err := store.Broker.Conn().Request("orders.created", nil, time.Minute)
		must.NoError(t, err)
		entry, err := lastEntry(t.Context(), held, offset)
		must.NoError(t, err)
		entries = append(entries, entry)
	}
	extent, err := held.Extent(t.Context())
	must.NoError(t, err)
	justBefore := entries[6].Time - 1
	later := entries[10].Time + int64(time.Hour)
	smallJump := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 3, First: 4}}
	for name, c := range map[string]struct {
		fingerprint group.Fingerprint
		epochs      geo.Epochs
		conflicts   bool
		shared      geo.Offset
	}{
		"same history":        {fingerprint: group.Fingerprint{Base: entries[5], First: entries[6], Last: entries[9]}, shared: 9},
		"lagging copy":        {fingerprint: group.Fingerprint{Base: entries[5], Last: geo.Anchor{Offset: 20, Time: later}}, shared: 5},
		"reverted in place":   {group.Fingerprint{Last: geo.Anchor{Offset: 8, Time: justBefore}, Epoch: 1}, nil, true, 5},
		"reverted, and short": {group.Fingerprint{First: entries[1], Last: geo.Anchor{Offset: 20, Time: entries[5].Time}, Epoch: 1}, nil, true, 1},
		"small jump":          {group.Fingerprint{Last: geo.Anchor{Offset: 8, Time: justBefore}, Epoch: 1}, smallJump, true, 3},
		"repaired to an earlier and shorter history": {
			group.Fingerprint{Base: entries[4], First: geo.Anchor{Offset: 5, Time: later}, Last: geo.Anchor{Offset: 20, Time: later}}, nil, true, 4,
		},
		"nothing is provably shared": {group.Fingerprint{Last: geo.Anchor{Offset: 8, Time: later}}, nil, true, 0},
	} {
		extent.Epochs = c.epochs
		shared, conflicts, err := compareHistory(t.Context(), held, extent, c.fingerprint, false)
		if err != nil || conflicts != c.conflicts || shared != c.shared {
			t.Errorf("%s: conflict %t after offset %d, %v; want %t after %d", name, conflicts, shared, err, c.conflicts, c.shared)
		}
	}
	ahead := group.Fingerprint{Last: geo.Anchor{Offset: 20, Time: later}}
	extent.Epochs = nil
	if shared, conflicts, err := compareHistory(t.Context(), held, extent, ahead, true); err != nil || !conflicts || shared != 10 {
		t.Errorf("an origin that ends before the position: conflict %t after offset %d, %v; want one after 10", conflicts, shared, err)
	}
}
