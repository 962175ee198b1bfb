// Package clientreports holds the reports in which gateways tell a node how many clients they could move away from it.
package clientreports

import (
	"fmt"
	"maps"
	"sync"
	"time"
)

const (
	// ttl is how long a report applies unless it is repeated, which gateways do every second.
	ttl = 3 * time.Second
	// maxReports limits the reports, because they need no login.
	maxReports = 1000
)

// Set has the last report of each gateway. The zero value is empty. It is safe for concurrent use.
type Set struct {
	mu       sync.Mutex // guards the fields below
	reports  map[string]report
	stopping bool
}

type report struct {
	atNode, inRegion uint32
	received         time.Time
}

// Total is the sum of the current reports.
type Total struct {
	AtNode, InRegion int
	// Oldest is when the oldest report was received, or zero if there is none.
	Oldest time.Time
}

// Add records a report unless it is invalid, and returns whether SetStopping has been called.
func (s *Set) Add(text string) (stopping bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire()
	var id string
	r := report{received: time.Now()}
	if _, err := fmt.Sscanf(text, "%64s %d %d", &id, &r.atNode, &r.inRegion); err != nil {
		return s.stopping
	}
	if s.reports == nil {
		s.reports = map[string]report{}
	}
	delete(s.reports, id)
	if len(s.reports) < maxReports {
		s.reports[id] = r
	}
	return s.stopping
}

// SetStopping records that the node is shutting down.
func (s *Set) SetStopping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
}

// Total returns the sum of the current reports.
func (s *Set) Total() (total Total) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire()
	for _, r := range s.reports {
		total.AtNode += int(r.atNode)
		total.InRegion += int(r.inRegion)
		if total.Oldest.IsZero() || r.received.Before(total.Oldest) {
			total.Oldest = r.received
		}
	}
	return total
}

// expire forgets the gateways that no longer report. The caller must hold s.mu.
func (s *Set) expire() {
	maps.DeleteFunc(s.reports, func(_ string, r report) bool { return time.Since(r.received) > ttl })
}
