package gateway

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"geomq/internal/sys"
)

const (
	// clientsHeader is the header of a readiness request in which a gateway reports its ID, and how many of its clients it
	// could move away from the node and from its region.
	clientsHeader = "Geomq-Clients"
	// stoppingHeader marks the readiness response of a node that is shutting down.
	stoppingHeader = "Geomq-Stopping"

	// MoveTimeout is how long a node or a region waits for gateways to move their clients.
	MoveTimeout = 30 * time.Second
)

// Exchange records the report in the header of a readiness request. If the node is stopping, it marks the response and
// returns true.
func (c *Clients) Exchange(request, response http.Header) (stopping bool) {
	stopping = c.add(request.Get(clientsHeader))
	if stopping {
		response.Set(stoppingHeader, "true")
	}
	return stopping
}

// InRegion returns the number of clients at the brokers of the node's region.
func (c *Clients) InRegion() int { return c.Total().InRegion }

// Leave asks gateways to move their clients to other nodes, and waits until they have, for at most MoveTimeout. It returns
// the number of clients that remain.
func (c *Clients) Leave(ctx context.Context) (remaining int) {
	c.setStopping()
	ctx, cancel := context.WithTimeout(ctx, MoveTimeout)
	defer cancel()
	sys.Poll(ctx, leavingInterval/4, func() bool {
		remaining = c.Total().AtNode
		return remaining == 0
	})
	return remaining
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
