package view

import (
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// stallGrace is how long a view may stall before that is reported. Short stalls, as during a log's recovery, resolve
// themselves.
const stallGrace = 10 * time.Second

// stalls records why views are stalled. The zero value is empty.
type stalls struct {
	mu sync.Mutex // guards of
	of map[geo.LogName]stall
}

type stall struct {
	text  string
	since time.Time
}

// set records why a log's view is stalled. An empty text clears it.
func (s *stalls) set(log geo.LogName, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[geo.LogName]stall{}
	}
	if text == "" {
		delete(s.of, log)
		return
	}
	current, ok := s.of[log]
	if !ok {
		current.since = time.Now()
	}
	current.text = text
	s.of[log] = current
}

// Problem returns why the view of an own log is stalled, or "".
func (m *Manager) Problem(log *logs.Log) string {
	m.problems.mu.Lock()
	defer m.problems.mu.Unlock()
	now, ok := m.problems.of[log.ID.Log]
	if !ok || !log.IsOrigin() || time.Since(now.since) < stallGrace {
		return ""
	}
	return "the merged view is stalled, and resumes automatically when this is resolved: " + now.text
}
