package checkpoint

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

var ordersLog = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

func factsAfterStart(t *testing.T, dir string, cluster bool) (*DataDir, Facts) {
	t.Helper()
	f, err := OpenDataDir(dir, "us-east", cluster, nil)
	must.NoError(t, err)
	facts := Facts{Log: ordersLog}
	f.FillFacts(&facts, false)
	return f, facts
}

func TestCopyIsRememberedUntilFloorIsRaised(t *testing.T) {
	original, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	began := time.Now()
	f, _ := factsAfterStart(t, original, false)
	must.NoError(t, f.Settle(ordersLog, 100))
	copied := time.Now()
	must.NoError(t, os.CopyFS(image, os.DirFS(original)))
	for start := range 2 { // the first start crashes before the log opens
		var facts Facts
		if f, facts = factsAfterStart(t, image, false); facts.RestoredFrom.Before(began) || facts.RestoredFrom.After(copied) {
			t.Errorf("start %d: %+v", start, facts)
		}
	}
	must.NoError(t, f.Checkpoints.RaiseCeiling(ordersLog.Stream(), 90_000)) // as for a log that is not configured
	if checkpoint, _ := f.Checkpoints.Checkpoint(ordersLog.Stream()); checkpoint.RestoredFrom.IsZero() {
		t.Errorf("a ceiling that does not allow for the copy's age has cleared it: %+v", checkpoint)
	}
	must.NoError(t, f.Checkpoints.RaiseFloor(ordersLog.Stream(), 10_000_100))
	if _, facts := factsAfterStart(t, image, false); !facts.RestoredFrom.IsZero() || facts.TailSafe || !facts.Checkpoint.Stale || facts.Checkpoint.Ceiling != 10_000_100 {
		t.Errorf("after raising the floor: %+v", facts)
	}
}

func TestCompleteReplicaIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := factsAfterStart(t, t.TempDir(), false)
		must.NoError(t, d.Settle(ordersLog, 100))
		must.NoError(t, d.Marker.change(func(r *record) { r.Unverified[ordersLog.Stream()] = time.Now() }))
		must.NoError(t, d.SettleReplica(t.Context(), ordersLog))
		if d.MayBeOutdated(ordersLog.Stream()) {
			t.Error("a copy that has caught up with its source may be outdated")
		}
	})
}

func TestRestoredClusterDoesNotTrustItsLogs(t *testing.T) {
	dir, taken := t.TempDir(), time.Unix(1_800_000_000, 0)
	must.NoError(t, RecordBackup(dir, taken, map[geo.CommitLog]geo.Offset{ordersLog: 1000}))
	for start := range 2 {
		if _, facts := factsAfterStart(t, dir, true); facts.TailSafe || !facts.Backup || facts.Checkpoint.Ceiling != 1000 || !facts.RestoredFrom.Equal(taken) {
			t.Errorf("start %d: %+v", start, facts)
		}
	}
}

func TestCopiedViewSkipsOnce(t *testing.T) {
	original, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	view := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "all"}
	f, _ := factsAfterStart(t, original, false)
	if ceiling, err := f.ViewCeiling(view, 100); ceiling != 0 || err != nil {
		t.Errorf("the original has ceiling %d, %v", ceiling, err)
	}
	must.NoError(t, os.CopyFS(image, os.DirFS(original)))
	f, _ = factsAfterStart(t, image, false)
	first, err := f.ViewCeiling(view, 100)
	if err != nil || first < 100+geo.GrowthBound(0) {
		t.Fatalf("the copy has ceiling %d, %v", first, err)
	}
	restarted, _ := factsAfterStart(t, image, false)
	for _, f := range []*DataDir{f, restarted} {
		if again, err := f.ViewCeiling(view, first+1); again != first || err != nil {
			t.Errorf("ceiling %d became %d, %v", first, again, err)
		}
	}
}
