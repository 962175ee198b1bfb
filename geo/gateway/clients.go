package gateway

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"geomq/internal/base/sys"
)

const (
	// clientsHeader is the header of a readiness request in which a gateway reports its ID, and how many of its clients it
	// could move away from the node and from its region.
	clientsHeader = "Geomq-Clients"
	// stoppingHeader marks the readiness response of a node that is shutting down.
	stoppingHeader = "Geomq-Stopping"

	// MoveTimeout is how long a node or a region waits for gateways to move their clients.
	MoveTimeout = 30 * time.Second
	// clientReportTTL is how long a gateway's report applies unless it is repeated.
	clientReportTTL = 3 * readyInterval
	// maxClientReports limits the reports, because readiness requests need no login.
	maxClientReports = 1000
)

// Clients is a node's knowledge of the clients that gateways would move if it stopped, or if its region were drained.
// The zero value knows none. It is safe for concurrent use.
type Clients struct {
	mu       sync.Mutex // guards the fields below
	reports  map[string]clientReport
	stopping bool
}

// clientReport is what one gateway has reported.
type clientReport struct {
	atNode, inRegion uint32
	received         time.Time
}

// Exchange records the report in the header of a readiness request. If the node is stopping, it marks the response and
// returns true.
func (c *Clients) Exchange(request, response http.Header) (stopping bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	var id string
	report := clientReport{received: time.Now()}
	if _, err := fmt.Sscanf(request.Get(clientsHeader), "%64s %d %d", &id, &report.atNode, &report.inRegion); err == nil {
		if c.reports == nil {
			c.reports = map[string]clientReport{}
		}
		delete(c.reports, id)
		if len(c.reports) < maxClientReports {
			c.reports[id] = report
		}
	}
	if c.stopping {
		response.Set(stoppingHeader, "true")
	}
	return c.stopping
}

// InRegion returns the number of clients at the brokers of the node's region.
func (c *Clients) InRegion() int {
	_, inRegion := c.count()
	return inRegion
}

// Leave asks gateways to move their clients to other nodes, and waits until they have, for at most MoveTimeout. It returns
// the number of clients that remain.
func (c *Clients) Leave(ctx context.Context) (remaining int) {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, MoveTimeout)
	defer cancel()
	sys.Poll(ctx, leavingInterval/4, func() bool {
		remaining, _ = c.count()
		return remaining == 0
	})
	return remaining
}

func (c *Clients) count() (atNode, inRegion int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expire()
	for _, r := range c.reports {
		atNode += int(r.atNode)
		inRegion += int(r.inRegion)
	}
	return atNode, inRegion
}

// expire forgets the gateways that no longer report. The caller must hold c.mu.
func (c *Clients) expire() {
	maps.DeleteFunc(c.reports, func(_ string, r clientReport) bool { return time.Since(r.received) > clientReportTTL })
}

// clientsReport returns the value of clientsHeader for a backend, and whether its clients are being moved.
func (g *Gateway) clientsReport(backend string) (report string, moving bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	atNode, inRegion, moving := g.machine.movable(backend)
	if _, static := g.cfg.Directory.(Static); static { // it never learns that a region is drained
		inRegion = 0
	}
	return fmt.Sprintf("%s %d %d", g.id, atNode, inRegion), moving
}
