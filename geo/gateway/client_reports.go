package gateway

import (
	"fmt"
	"maps"
	"sync"
	"time"
)

const (
	// clientReportTTL is how long a report applies unless it is repeated, which gateways do every second.
	clientReportTTL = 3 * time.Second
	// maxClientReports limits the reports, because they need no login.
	maxClientReports = 1000
)

// Clients is a node's knowledge of the clients that gateways would move if it stopped, or if its region were drained. It has
// the last report of each gateway. The zero value knows none. It is safe for concurrent use.
type Clients struct {
	mu       sync.Mutex // guards the fields below
	reports  map[string]clientReport
	stopping bool
}

type clientReport struct {
	atNode, inRegion uint32
	received         time.Time
}

// ClientTotal is the sum of the current reports.
type ClientTotal struct {
	AtNode, InRegion int
	// Oldest is when the oldest report was received, or zero if there is none.
	Oldest time.Time
}

// add records a report unless it is invalid, and returns whether setStopping has been called.
func (c *Clients) add(text string) (stopping bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	var id string
	r := clientReport{received: time.Now()}
	if _, err := fmt.Sscanf(text, "%64s %d %d", &id, &r.atNode, &r.inRegion); err != nil {
		return c.stopping
	}
	if c.reports == nil {
		c.reports = map[string]clientReport{}
	}
	delete(c.reports, id)
	if len(c.reports) < maxClientReports {
		c.reports[id] = r
	}
	return c.stopping
}

// setStopping records that the node is shutting down.
func (c *Clients) setStopping() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopping = true
}

// Total returns the sum of the current reports.
func (c *Clients) Total() (total ClientTotal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	for _, r := range c.reports {
		total.AtNode += int(r.atNode)
		total.InRegion += int(r.inRegion)
		if total.Oldest.IsZero() || r.received.Before(total.Oldest) {
			total.Oldest = r.received
		}
	}
	return total
}

// expire forgets the gateways that no longer report. The caller must hold c.mu.
func (c *Clients) expire() {
	maps.DeleteFunc(c.reports, func(_ string, r clientReport) bool { return time.Since(r.received) > clientReportTTL })
}
