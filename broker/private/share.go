package private

import (
	"sync"
	"time"
)

// A lock that readers and a writer share goes to them in turn: who stores waits for each reader that had to
// wait for it, and on a full machine that one has yet to get a processor, which takes it 10 to 30 ms. So
// a reader of ours doesn't queue. It looks again after pause, and queues only after tries: a store
// that is written to without a pause has to be read, too.
const (
	pause = time.Millisecond
	tries = 50
)

// share locks mu for reading.
func share(mu *sync.RWMutex) {
	for range tries {
		if mu.TryRLock() {
			return
		}
		time.Sleep(pause)
	}
	mu.RLock()
}

// await returns when mu is free, as it most likely is for one of the server's functions right behind.
func await(mu *sync.RWMutex) {
	share(mu)
	mu.RUnlock()
}
