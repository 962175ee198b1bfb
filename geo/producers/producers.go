// Package producers gives producers CPU priority over replication links.
//
//	producers.Wrote(since)                  // when producers are under heavy load
//	producers.First(func() { pack(frame) }) // a link's work
//
// While producers are busy, First runs one function at a time, with the fairness of a sync.Mutex. Links then use at
// most one CPU, and none starves. Otherwise First does not limit concurrency.
//
// All functions are safe for concurrent use. Do not wait for a peer inside First, because that would block all links.
// Writing to a replica's store is fine, since links share the disk anyway.
package producers

import (
	"sync"
	"sync/atomic"
	"time"
)

// grace extends a busy period, to allow for a late next report.
const grace = 250 * time.Millisecond

// busyPeriod is a period during which producers count as busy.
type busyPeriod struct {
	began  time.Time
	length time.Duration
}

var (
	busy   atomic.Pointer[busyPeriod] // the latest period
	serial sync.Mutex                 // serializes work while producers are busy
)

// Wrote reports that producers wrote heavily during the last period of length since. They count as busy for about as
// long again.
func Wrote(since time.Duration) { busy.Store(&busyPeriod{began: time.Now(), length: since + grace}) }

// Busy reports whether producers have written heavily recently.
func Busy() bool {
	s := busy.Load()
	if s == nil {
		return false
	}
	ago := time.Since(s.began)
	return ago >= 0 && ago < s.length
}

// First runs a link's CPU-bound work, serialized with other such work while producers are busy.
func First(work func()) {
	if Busy() {
		serial.Lock()
		defer serial.Unlock()
	}
	work()
}
