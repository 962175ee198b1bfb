package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"geomq/geo"
)

// Ports identifies a node process and its advertised addresses.
type Ports struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Boot   string     `json:"boot"`
	// NATS and Gossip are host:port and Admin is a URL. Empty means unknown.
	NATS   string `json:"nats"`
	Gossip string `json:"gossip"`
	Admin  string `json:"admin"`
}

// Connectivity has a node's own addresses and the results of its connectivity checks.
type Connectivity struct {
	Ports

	// At is the time by the node's clock.
	At time.Time `json:"at"`
	// Tried has one result for each requested port.
	Tried []Attempt `json:"tried,omitempty"`
}

// Attempt is the result of a connectivity check.
type Attempt struct {
	// Port is "NATS", "admin", "gossip (TCP)" or "gossip (UDP)".
	Port    string `json:"port"`
	Address string `json:"address"`
	// Problem is why the check failed, if it did.
	Problem string `json:"problem,omitempty"`
}

// ConnectivityChecker is an optional Backend interface for connectivity checks.
type ConnectivityChecker interface {
	// Reach checks the non-empty addresses of to, and returns the node's own.
	Reach(ctx context.Context, to Ports) Connectivity
}

// serveReach is restricted to nodes, because others could use it to scan the node's network.
func (s *Server) serveReach(w http.ResponseWriter, r *http.Request) {
	reacher, able := s.cfg.Backend.(ConnectivityChecker)
	q := r.URL.Query()
	switch {
	case !callerOf(r.Context()).node:
		writeError(w, http.StatusForbidden, codeForbidden, "only nodes of this deployment, with the same gossip.key, may make this request")
	case !able:
		fail(w, fmt.Errorf("%w: this node does not support connectivity checks", ErrNotReady))
	default:
		writeJSON(w, http.StatusOK, reacher.Reach(r.Context(), Ports{
			Region: geo.Region(q.Get("region")), Node: q.Get("node"), Boot: q.Get("boot"),
			NATS: q.Get("nats"), Gossip: q.Get("gossip"), Admin: q.Get("admin"),
		}))
	}
}

// Reach makes the node check the non-empty addresses of to, and return its own. It requires Login.Secret. Errors wrap
// ErrNoAnswer, ErrForeign, ErrForbidden, or ErrNotFound for an older node.
func (c *Client) Reach(ctx context.Context, to Ports) (Connectivity, error) {
	q := url.Values{}
	for name, value := range map[string]string{
		"region": string(to.Region), "node": to.Node, "boot": to.Boot, "nats": to.NATS, "gossip": to.Gossip, "admin": to.Admin,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	var answer Connectivity
	err := c.read(ctx, apiPath+"reach?"+q.Encode(), &answer)
	return answer, err
}
