package private

import (
	"sync"
	"time"
)

// A writer of an RWMutex must wait for every reader that queued behind the previous write. On a saturated machine such
// a reader can take 10 to 30 ms to be scheduled. geomq's readers therefore poll instead of queueing. They queue only
// after maxTries, so that a continuously written store can still be read.
const (
	pollInterval = time.Millisecond
	maxTries     = 50
)

// pollRLock locks mu for reading.
func pollRLock(mu *sync.RWMutex) {
	for range maxTries {
		if mu.TryRLock() {
			return
		}
		time.Sleep(pollInterval)
	}
	mu.RLock()
}
