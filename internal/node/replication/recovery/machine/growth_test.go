package machine

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// The origin of these tests had a snapshot taken at offset 100. It then accepted nearly a million messages per second for a minute.
const (
	snapshotEnd = 100
	growthRate  = 900_000
	growthTime  = time.Minute
)

var snapshotAt = time.Unix(1_800_000_000, 0)

func endAfter(d time.Duration) geo.Offset { return snapshotEnd + growthRate*geo.Offset(d/time.Second) }

// A record is what another region remembers of the origin's log.
type record struct {
	name string
	// last is the end of its replica, and heard is how long after the snapshot it received the last heartbeat.
	last  geo.Offset
	heard time.Duration
}

// showsGrowth reports whether the record proves that the log continued after the snapshot.
func (r record) showsGrowth() bool { return r.last > snapshotEnd || r.heard > 0 }

func (r record) response(region geo.Region) Response {
	resp := Response{Region: region, Exists: true, Extent: geo.Extent{First: 1, Last: r.last, Epochs: geo.FirstEpochs()}}
	if r.heard > 0 {
		resp.Heartbeat = &geo.LastHeartbeat{At: snapshotAt.Add(r.heard), Last: endAfter(r.heard)}
	}
	return resp
}

var records = []record{
	{name: "empty"},
	{name: "cut off at the snapshot", last: snapshotEnd},
	{name: "cut off later and restarted", last: endAfter(10 * time.Second)},
	{name: "cut off later", last: endAfter(10 * time.Second), heard: 10 * time.Second},
	{name: "stalled", last: snapshotEnd, heard: 30 * time.Second},
	{name: "current", last: endAfter(growthTime), heard: growthTime},
}

// snapshotFacts are the facts of an origin that starts on the snapshot, or on the original volume after a new mount.
func snapshotFacts(others ...geo.Region) checkpoint.Facts {
	return checkpoint.Facts{
		Log: orders, Own: geo.Extent{First: 1, Last: snapshotEnd, Epochs: geo.FirstEpochs()}, TailSafe: true, Others: others,
		Checkpoint: checkpoint.Bounds{Known: true, Seen: snapshotEnd, Ceiling: 50_100}, Unverified: snapshotAt,
		Now: snapshotAt.Add(growthTime + time.Second), QueryTimeout: time.Second, RecoveryTimeout: 30 * time.Second, Hint: 1_800_000_000,
	}
}

// TestLostDiskReusesNoOffset combines each way to lose a disk's writes with each record in two other regions, and each set of
// reachable regions.
func TestLostDiskReusesNoOffset(t *testing.T) {
	for name, disk := range map[string]struct {
		alter func(*checkpoint.Facts)
		// disguised is set if only another region can reveal that the disk is not the original.
		disguised bool
	}{
		"wiped":                  {alter: func(f *checkpoint.Facts) { *f = wiped(*f) }},
		"reverted while stopped": {alter: func(*checkpoint.Facts) {}, disguised: true},
		"reverted while running": {alter: func(f *checkpoint.Facts) { f.TailSafe = false }},
		"reverted with a slave":  {alter: func(f *checkpoint.Facts) { *f = newMaster(*f) }, disguised: true},
		"restored":               {alter: func(f *checkpoint.Facts) { *f = restored(*f) }},
	} {
		for _, first := range records {
			for _, second := range records {
				if disk.disguised && !first.showsGrowth() && !second.showsGrowth() {
					continue
				}
				for _, reachable := range [][]int{{}, {0}, {1}, {0, 1}} {
					facts := snapshotFacts("eu-west", "ap-south")
					disk.alter(&facts)
					var responses []Response
					for _, i := range reachable {
						responses = append(responses, []record{first, second}[i].response(facts.Others[i]))
					}
					if next, used := recoverWith(t, facts, responses).Last+1, endAfter(growthTime); next <= used {
						t.Errorf("%s, replicas %q and %q, reachable %v: continues at %d, but had reached %d", name, first.name, second.name, reachable, next, used)
					}
				}
			}
		}
	}
}

func wiped(f checkpoint.Facts) checkpoint.Facts {
	f.Fresh = true
	f.TailSafe = false
	f.Own = geo.Extent{First: 1}
	f.Checkpoint = checkpoint.Bounds{}
	f.Unverified = time.Time{}
	return f
}

func restored(f checkpoint.Facts) checkpoint.Facts {
	f.TailSafe = false
	f.Checkpoint.Stale = true
	f.RestoredFrom = snapshotAt
	return f
}

// newMaster returns the facts of a node that was elected by the votes on its own volume and its slave's.
func newMaster(f checkpoint.Facts) checkpoint.Facts {
	f.TailSafe = false
	f.UncleanReason = checkpoint.HandedOver.Reason()
	f.RecoveryTimeout = f.QueryTimeout
	return f
}

// The marker and the checkpoint are synced, so a snapshot may have current ones together with a much older end of the log.
func TestGrowthCountsFromTheCheckpoint(t *testing.T) {
	facts := snapshotFacts()
	facts.TailSafe = false
	facts.Checkpoint.Seen = 100_000_000
	facts.Checkpoint.Ceiling = 103_000_000
	if next, used := recoverWith(t, facts, nil).Last+1, facts.Checkpoint.Ceiling+endAfter(growthTime); next <= used {
		t.Errorf("continues at %d, but had reached %d", next, used)
	}
}

func TestOriginalVolumeSkipsOnlyWhatItMayHaveUsed(t *testing.T) {
	equal := record{last: snapshotEnd}
	both := []Response{equal.response("eu-west"), equal.response("ap-south")}
	stayedMounted := snapshotFacts("eu-west", "ap-south")
	stayedMounted.Unverified = time.Time{}
	powerFailed := snapshotFacts("eu-west", "ap-south")
	powerFailed.TailSafe = false
	for name, c := range map[string]struct {
		facts     checkpoint.Facts
		responses []Response
		last      geo.Offset
	}{
		"a single region":                 {snapshotFacts(), nil, snapshotEnd},
		"all regions respond":             {snapshotFacts("eu-west", "ap-south"), both, snapshotEnd},
		"the volume stayed mounted":       {stayedMounted, nil, snapshotEnd},
		"all respond to a new master":     {newMaster(snapshotFacts("eu-west", "ap-south")), both, 50_100 + MinMargin},
		"all respond after a power cut":   {powerFailed, both, snapshotEnd + 71_000_000 + MinMargin},
		"one is unreachable after a boot": {snapshotFacts("eu-west", "ap-south"), both[:1], snapshotEnd + 71_000_000 + MinMargin},
	} {
		if got := recoverWith(t, c.facts, c.responses).Last; got != c.last {
			t.Errorf("%s: the log opens after offset %d, want %d", name, got, c.last)
		}
	}
}

// recoverWith executes a recovery in which only some regions respond, and returns the extent of the open log.
func recoverWith(t *testing.T, facts checkpoint.Facts, responses []Response) geo.Extent {
	m := New(facts)
	own := facts.Own
	for range 20 {
		if m.NeedsScan() {
			m.Step(ScanResult{Own: own})
		}
		switch d := m.Decision().(type) {
		case Wait:
			if len(responses) == 0 && d.NoRecord {
				m.Step(Override{})
				continue
			}
			if len(responses) == 0 {
				m.Step(Tick{d.Until})
				continue
			}
			m.Step(responses[0])
			responses = responses[1:]
		case PullBack:
			own.Last = d.Through
			m.Step(PulledBack{own})
		case NewEpoch:
			own.Last, own.Epochs = d.Epoch.First-1, d.Table
			m.Step(Executed{own})
		case Open:
			return own
		}
	}
	t.Fatalf("the log does not open: %s", m.Decision())
	return own
}
