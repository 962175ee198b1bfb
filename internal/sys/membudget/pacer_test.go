package membudget

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func TestGCPercentFollowsLoad(t *testing.T) {
	const quick, usual, slow = 500 * time.Millisecond, 5 * time.Second, time.Minute
	for _, c := range []struct {
		name   string
		before int
		apart  time.Duration
		live   uint64
		want   int
	}{
		{"a busy small node", 100, quick, 20 << 20, 200},
		{"still busy", 400, quick, 16 << 20, 400},
		{"a busy node with a large heap", 100, quick, 45 << 20, 142},
		{"a busy node with a very large heap", 100, quick, 2 << 30, 100},
		{"neither busy nor idle", 200, usual, 20 << 20, 200},
		{"the heap has grown", 400, usual, 32 << 20, 200},
		{"idle", 100, slow, 180 << 20, 50},
		{"still idle", 50, slow, 180 << 20, 50},
		{"busy again", 50, quick, 180 << 20, 100},
		{"unknown heap size", 100, quick, 0, 200},
	} {
		if got := growth(c.before, c.apart, c.live); got != c.want {
			t.Errorf("%s: %d %%, want %d", c.name, got, c.want)
		}
	}
}

func TestGCPercentFallsWithoutCollections(t *testing.T) {
	p := &pacer{percent: maxGrowth, shrinkAfter: time.Millisecond}
	defer debug.SetGCPercent(debug.SetGCPercent(maxGrowth))
	p.mu.Lock()
	p.shrinking = time.AfterFunc(p.shrinkAfter, p.shrink)
	p.mu.Unlock()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		p.mu.Lock()
		percent := p.percent
		p.mu.Unlock()
		if percent == defaultGrowth {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the percentage stays at %d, want %d", percent, defaultGrowth)
		}
	}
}

// The test creates garbage, some of it after the last automatic collection, and then idles.
func TestIdleNodeReleasesMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: measures memory")
	}
	const much, little = 256 << 20, 32 << 20
	held := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapSys - m.HeapReleased
	}
	releaseMemory() // garbage from other tests
	before := held()
	newPacer(time.Hour, 200*time.Millisecond) // runs until the process exits
	for range 4 {                             // on a loaded machine the idle timer may fire during fill, and not again
		if busy := fill(much, held); busy < before+much {
			t.Fatalf("%d MiB are retained after %d MiB were added to %d MiB", busy>>20, much>>20, before>>20)
		}
		for started := time.Now(); time.Since(started) < 3*time.Second; time.Sleep(50 * time.Millisecond) {
			if held() <= before+little {
				return
			}
		}
	}
	t.Errorf("%d MiB are still held, %d MiB before", held()>>20, before>>20)
}

// fill allocates size bytes, measures the heap, and drops them.
func fill(size int, held func() uint64) uint64 {
	all := make([][]byte, size>>10)
	for i := range all {
		all[i] = make([]byte, 1<<10)
	}
	defer runtime.KeepAlive(all)
	return held()
}

func TestGOMEMLIMITKeepsTheReserveBelowOtherLimits(t *testing.T) {
	const mib = 1 << 20
	if Detect(512*mib).Source != FromOption {
		t.Skip("the process has a limit below 512 MiB")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer func(before int64) { runtimeLimit = before }(runtimeLimit)
	for variable, want := range map[int64]int64{math.MaxInt64: 320 * mib, 511 * mib: 320 * mib, 300 * mib: 300 * mib} {
		runtimeLimit = variable
		debug.SetMemoryLimit(variable)
		LimitHeap(512 * mib)
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("GOMEMLIMIT is %d MiB: the collector's limit is %d MiB, want %d MiB", variable/mib, got/mib, want/mib)
		}
	}
}
