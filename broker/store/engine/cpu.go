package engine

import (
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// calmTime is how long after a shortage the CPU counts as spare again.
const calmTime = 5 * time.Second

// cpuGauge implements commitlog.CPU from the process's run queues. The zero value is ready for use.
type cpuGauge struct{ shortAt atomic.Pointer[time.Time] }

// IsShort reports whether a goroutine is waiting for a processor at this moment.
func (g *cpuGauge) IsShort() bool {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	if sample[0].Value.Uint64() == 0 {
		return false
	}
	g.shortAt.Store(new(time.Now()))
	return true
}

// IsSpare reports whether IsShort has found no shortage for calmTime.
func (g *cpuGauge) IsSpare() bool {
	shortAt := g.shortAt.Load()
	return shortAt == nil || time.Since(*shortAt) >= calmTime
}
