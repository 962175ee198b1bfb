package placement

import (
	"sync"
	"time"

	"geomq/broker/cluster"
)

// lagTracker records since when the copies of reachable brokers have been out of sync. The zero value is ready for use.
type lagTracker struct {
	mu    sync.Mutex // guards since
	since map[copyID]time.Time
}

// sample forgets all copies but those that are out of sync now. A log without a leader has no current report.
func (l *lagTracker) sample(all []cluster.Held, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.since
	l.since = map[copyID]time.Time{}
	for _, held := range all {
		for _, c := range held.Copies {
			if c.InSync || c.Offline || stale(held) {
				continue
			}
			id := copyID{held.ID, c.Broker}
			since, known := before[id]
			if !known {
				since = now
			}
			l.since[id] = since
		}
	}
}

// duration returns how long a copy has been out of sync, or 0.
func (l *lagTracker) duration(id copyID, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if since, known := l.since[id]; known {
		return now.Sub(since)
	}
	return 0
}
