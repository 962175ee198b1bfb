package machine

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// TestRestoredLogSkipsItsUnknownGrowth checks where, and in which epoch, a log of a backup or disk image continues.
func TestRestoredLogSkipsItsUnknownGrowth(t *testing.T) {
	const hint = 1_800_000_000
	now, extent := time.Unix(hint, 0), geo.Extent{First: 1, Last: 100, Epochs: geo.FirstEpochs()}
	holder := func(heartbeat *geo.LastHeartbeat) Event {
		return Response{Region: "eu-west", Exists: true, Extent: extent, Heartbeat: heartbeat}
	}
	for name, c := range map[string]struct {
		age    time.Duration
		answer Event
		floor  geo.Offset
		number uint64
	}{
		"the holder is unreachable":      {10 * time.Minute, Tick{time.Minute}, 610_000_100, hint},
		"the holder has no copy":         {10 * time.Minute, Response{Region: "eu-west"}, 610_000_100, hint},
		"the holder was restored too":    {10 * time.Minute, holder(nil), 610_000_100, hint},
		"the holder followed the origin": {10 * time.Minute, holder(&geo.LastHeartbeat{At: now.Add(-time.Minute), Last: 70_000}), 70_070_000, 2},
		"the backup is very old":         {10_000 * time.Hour, holder(nil), 1_000_000_100, hint},
		"the clock is behind":            {-time.Hour, holder(nil), 10_000_100, hint},
	} {
		m := New(checkpoint.Facts{
			Log: orders, Own: extent, UncleanReason: "restored", Others: []geo.Region{"eu-west"}, RecoveryTimeout: time.Minute, Hint: hint,
			Checkpoint: checkpoint.Bounds{Known: true, Stale: true, Seen: 100, Ceiling: 500}, RestoredFrom: now.Add(-c.age), Now: now, Backup: true,
		})
		m.Step(ScanResult{Own: extent})
		want := geo.Epoch{Number: c.number, PrevEnd: 100, First: c.floor + MinMargin + 1}
		if got, _ := m.Step(c.answer).(NewEpoch); got.Epoch != want {
			t.Errorf("%s: %v, want %+v", name, m.Decision(), want)
		}
	}
}
