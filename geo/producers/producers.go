// Package producers gives producers priority over links on the processors of a process.
//
//	producers.Wrote(since)                  // from who sees that they write much
//	producers.First(func() { pack(frame) }) // a link's work
//
// # Guarantees
//
// While producers are busy, First runs one piece of work at a time, in the order of asking as far as
// a sync.Mutex keeps it. So links take one processor at most, and none of them waits for ever. Else
// it runs any number at once.
//
// # Concurrency and failure
//
// All functions may be called from any goroutine. Work that waits for a peer doesn't belong into First:
// all links would wait with it. Writing to a replica's store does: they share the disk anyway.
package producers

import (
	"sync"
	"sync/atomic"
	"time"
)

// grace is how much longer than before it may take until producers are seen to write much again. They
// are calm then.
const grace = 250 * time.Millisecond

// spell is a time in which producers count as busy.
type spell struct {
	began time.Time
	lasts time.Duration
}

var (
	busy  atomic.Pointer[spell] // the last one
	alone sync.Mutex            // held by the work that runs while producers are busy
)

// Wrote says that producers have written much in the time that is named, which ends now. They count as busy
// for about as long again.
func Wrote(since time.Duration) { busy.Store(&spell{began: time.Now(), lasts: since + grace}) }

// Busy tells whether producers have written much lately.
func Busy() bool {
	s := busy.Load()
	if s == nil {
		return false
	}
	ago := time.Since(s.began)
	return ago >= 0 && ago < s.lasts
}

// First runs work that links have for a processor, once producers leave room for it.
func First(work func()) {
	if Busy() {
		alone.Lock()
		defer alone.Unlock()
	}
	work()
}
