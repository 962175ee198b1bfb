package upgrade

import (
	"log/slog"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo/entry"
)

// progressInterval is the time between two lines of the log about one activity.
const progressInterval = 5 * time.Second

// meter logs the progress of an activity. It is safe for concurrent use.
type meter struct {
	log      *slog.Logger
	activity string
	total    int64
	began    time.Time

	mu       sync.Mutex
	done     int64
	loggedAt time.Time
}

func newMeter(log *slog.Logger, activity string, total int64) *meter {
	log.Info(activity, "megabytes", total/1e6)
	now := time.Now()
	return &meter{log: log, activity: activity, total: total, began: now, loggedAt: now}
}

func (m *meter) add(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done = min(m.done+bytes, m.total)
	if time.Since(m.loggedAt) < progressInterval || m.done == 0 {
		return
	}
	m.loggedAt = time.Now()
	rate := float64(m.done) / time.Since(m.began).Seconds()
	left := time.Duration(float64(m.total-m.done)/rate) * time.Second
	m.log.Info(m.activity, "percent", 100*m.done/m.total, "megabytes_per_second", int(rate/1e6), "time_left", left.String())
}

// count adds the messages of a copy as they are read.
func (m *meter) count(source *streamCopy, messages logstore.Messages) logstore.Messages {
	const batch = 1024
	average := float64(source.Bytes) / float64(max(source.Messages, 1))
	return func(yield func(*entry.Entry, error) bool) {
		read := 0
		for e, err := range messages {
			if !yield(e, err) {
				return
			}
			read++
			if read%batch == 0 {
				m.add(int64(batch * average))
			}
		}
		m.add(int64(float64(read%batch) * average))
	}
}
