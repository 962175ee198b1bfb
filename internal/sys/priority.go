package sys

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

// NoteProducerWrite reports that producers wrote heavily during the last period of length since. They count as busy for about as
// long again.
func NoteProducerWrite(since time.Duration) {
	busy.Store(&busyPeriod{began: time.Now(), length: since + grace})
}

// ProducersBusy reports whether producers have written heavily recently.
func ProducersBusy() bool {
	s := busy.Load()
	if s == nil {
		return false
	}
	ago := time.Since(s.began)
	return ago >= 0 && ago < s.length
}

// YieldToProducers runs a link's CPU-bound work, serialized with other such work while producers are busy.
func YieldToProducers(work func()) {
	if ProducersBusy() {
		serial.Lock()
		defer serial.Unlock()
	}
	work()
}
