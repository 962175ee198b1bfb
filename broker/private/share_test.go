package private

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestAReaderDoesNotQueue: who writes again right after it has written finds the lock free, though somebody wants
// to read. That one gets it during a pause.
func TestAReaderDoesNotQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.RWMutex
		mu.Lock()
		go share(&mu)
		for range tries / 2 {
			synctest.Wait()
			mu.Unlock()
			if !mu.TryLock() {
				t.Fatal("a writer has to wait for a reader that came meanwhile")
			}
			time.Sleep(pause)
		}
		mu.Unlock()
		time.Sleep(2 * pause)
		if mu.TryLock() {
			t.Error("the reader has not got the lock though nobody writes")
		}
	})
}
