package sys

import "runtime/metrics"

// HasRunnableGoroutine reports whether a goroutine is waiting for a processor. Even in a lightly loaded process, one sometimes is.
func HasRunnableGoroutine() bool {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() > 0
}
