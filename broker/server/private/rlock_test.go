package private

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A writer can relock immediately although a reader is waiting. The reader gets the lock when the writer pauses.
func TestPollRLockDoesNotDelayWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.RWMutex
		mu.Lock()
		go pollRLock(&mu)
		for range maxTries / 2 {
			synctest.Wait()
			mu.Unlock()
			if !mu.TryLock() {
				t.Fatal("a later reader blocked a writer")
			}
			time.Sleep(pollInterval)
		}
		mu.Unlock()
		time.Sleep(2 * pollInterval)
		if mu.TryLock() {
			t.Error("the reader did not get the free lock")
		}
	})
}
