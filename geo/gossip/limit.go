package gossip

import (
	"sync"
	"time"
)

const (
	// logInterval is the minimum time between two log lines with the same cause.
	logInterval = time.Minute
	// maxCauses limits the distinct causes, because untrusted input can influence them. Further causes are counted as
	// one.
	maxCauses  = 64
	otherCause = "other"
)

// limiter allows each cause once per logInterval, and counts the rest. It is safe for concurrent use.
type limiter struct {
	mu     sync.Mutex
	causes map[string]*causeCount
}

type causeCount struct {
	next       time.Time
	suppressed int
}

func newLimiter() *limiter { return &limiter{causes: make(map[string]*causeCount)} }

// allow reports whether to log the cause now, and how often it was suppressed since it was last logged.
func (l *limiter) allow(cause string, now time.Time) (ok bool, suppressed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.of(cause)
	if now.Before(c.next) {
		c.suppressed++
		return false, 0
	}
	suppressed = c.suppressed
	c.next, c.suppressed = now.Add(logInterval), 0
	return true, suppressed
}

func (l *limiter) of(cause string) *causeCount {
	if c, known := l.causes[cause]; known {
		return c
	}
	if len(l.causes) >= maxCauses && cause != otherCause {
		return l.of(otherCause)
	}
	c := &causeCount{}
	l.causes[cause] = c
	return c
}
