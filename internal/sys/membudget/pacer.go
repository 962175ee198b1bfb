package membudget

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// On a shared machine, a busy node collects about once a second, and an idle node every 30 s or less often.
	busyGCInterval = time.Second
	idleGCInterval = 10 * time.Second
	// shrinkAfter is the time without a collection after which a percentage above defaultGrowth is halved. A node
	// collects often while it starts. If it is then lightly loaded, its heap would otherwise reach five times its live
	// size before the next collection could lower the percentage.
	shrinkAfter = 2 * busyGCInterval
	// minGrowth and maxGrowth bound the GC percentage.
	minGrowth, defaultGrowth, maxGrowth = 50, 100, 400
	// maxHeadroom bounds the growth in bytes when it exceeds defaultGrowth.
	maxHeadroom = 64 << 20
	// idleAfter is the time without frequent collections after which the node counts as idle. It is longer than unused
	// chunks and blocks stay in their caches.
	idleAfter = 20 * time.Second
)

// growth returns the next GC percentage, given the current one, the time between the last two collections, and the live
// bytes. It leaves a falling load to pacer.shrink, which does not wait for a collection.
func growth(before int, interval time.Duration, live uint64) int {
	switch {
	case interval < busyGCInterval:
		before *= 2
	case interval > idleGCInterval:
		return minGrowth
	}
	limit := maxGrowth
	if live > 0 {
		limit = min(limit, int(maxHeadroom*100/live))
	}
	return min(before, max(limit, defaultGrowth))
}

// StartPacer adapts the GC percentage of the process to its load until the process exits, unless GOGC is set.
//
// By default the heap doubles between collections. That wastes memory on an idle node, and costs a tenth of the CPU on
// a node that replicates at full speed. The pacer therefore raises the GC percentage, within bounds, while collections
// are frequent, and lowers it while they are rare. When the node becomes idle, it returns memory to the system.
func StartPacer() {
	if os.Getenv("GOGC") == "" {
		newPacer(shrinkAfter, idleAfter)
	}
}

// LimitHeap makes the collector keep the process within the option, which may be 0, and the limits of its cgroups. That also
// bounds JetStream's block caches, which each collection drops.
//
// GOMEMLIMIT covers only the runtime's memory. It can therefore lower the collector's limit, but not use up the reserve.
func LimitHeap(option int64) {
	if limit := lowest(Limit{option, FromOption}, ownCgroup()); limit.Bytes > 0 {
		debug.SetMemoryLimit(min(heapLimit(limit.Bytes), debug.SetMemoryLimit(-1)))
	}
}

// heapLimit leaves room for the program's code, for socket buffers, and for allocations during a collection.
func heapLimit(limit int64) int64 {
	reserve := max(min(limit*3/8, 192<<20), limit/8)
	return limit - reserve
}

// pacer adjusts the GC percentage after each collection, and when there has been none for a while.
type pacer struct {
	shrinkAfter, idleAfter time.Duration
	shrinking, idle        *time.Timer

	mu      sync.Mutex // guards the fields below
	percent int
	last    time.Time
	live    uint64           // at that collection
	samples []metrics.Sample // live bytes, and the number of automatic collections
	seen    uint64           // automatic collections seen so far
}

func newPacer(shrinkAfter, idleAfter time.Duration) *pacer {
	p := &pacer{
		percent: defaultGrowth, last: time.Now(), shrinkAfter: shrinkAfter, idleAfter: idleAfter,
		samples: []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/cycles/automatic:gc-cycles"}},
	}
	p.shrinking = time.AfterFunc(shrinkAfter, p.shrink)
	p.idle = time.AfterFunc(idleAfter, releaseMemory)
	p.await()
	return p
}

// releaseMemory returns free pages to the system. It collects twice, because objects in a sync.Pool survive one
// collection.
func releaseMemory() {
	runtime.GC()
	debug.FreeOSMemory()
}

// await allocates an object whose finalizer runs after the next collection.
func (p *pacer) await() {
	runtime.SetFinalizer(&struct{ p *pacer }{p}, func(*struct{ p *pacer }) { p.collected() })
}

func (p *pacer) collected() {
	defer p.await()
	p.mu.Lock()
	defer p.mu.Unlock()
	metrics.Read(p.samples)
	live, collections := p.samples[0].Value.Uint64(), p.samples[1].Value.Uint64()
	if collections == p.seen {
		return // collections forced by releaseMemory do not indicate load
	}
	p.seen = collections
	// An idle node with hundreds of logs also collects, about every ten seconds. That must neither postpone a release
	// nor cause another.
	if time.Since(p.last) < idleGCInterval/2 || live > p.live+p.live/4 {
		p.idle.Reset(p.idleAfter)
	}
	p.live = live
	p.shrinking.Reset(p.shrinkAfter)
	p.set(growth(p.percent, time.Since(p.last), live))
	p.last = time.Now()
}

// shrink halves a percentage that is above the default.
func (p *pacer) shrink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.percent > defaultGrowth {
		p.set(max(p.percent/2, defaultGrowth))
		p.shrinking.Reset(p.shrinkAfter)
	}
}

// set changes the GC percentage. The caller must hold p.mu.
func (p *pacer) set(percent int) {
	if percent != p.percent {
		p.percent = percent
		debug.SetGCPercent(percent)
	}
}
