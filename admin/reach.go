package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"geomq/geo"
)

// Ports are the addresses by which others reach a node, and which process of it is meant.
type Ports struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Boot   string     `json:"boot"`
	// NATS and Gossip are host:port, Admin is a URL. What is empty is not known.
	NATS   string `json:"nats"`
	Gossip string `json:"gossip"`
	Admin  string `json:"admin"`
}

// Reached is how a node says that it can be reached, and whether it reaches another one.
type Reached struct {
	Ports

	// At is the time by the node's clock.
	At time.Time `json:"at"`
	// Tried has what came of each port that the node was asked to try.
	Tried []Attempt `json:"tried,omitempty"`
}

// Attempt is what came of trying to reach a port.
type Attempt struct {
	// Port is what it is for: "NATS", "admin", "gossip (TCP)" or "gossip (UDP)".
	Port    string `json:"port"`
	Address string `json:"address"`
	// Problem says why the node was not reached; empty where it was.
	Problem string `json:"problem,omitempty"`
}

// Reacher is a Backend that tries whether it reaches other nodes.
type Reacher interface {
	// Reach tells the node's own ports, and tries those of to that are not empty.
	Reach(ctx context.Context, to Ports) Reached
}

// serveReach answers only nodes of the deployment: somebody else could have a node find out what
// listens in its network.
func (s *Server) serveReach(w http.ResponseWriter, r *http.Request) {
	reacher, able := s.cfg.Backend.(Reacher)
	q := r.URL.Query()
	switch {
	case !askerOf(r.Context()).node:
		refuse(w, http.StatusForbidden, codeForbidden, "only nodes of this deployment may ask that, and they have the same gossip.key")
	case !able:
		fail(w, fmt.Errorf("%w: this node tries no ports of others", ErrNotReady))
	default:
		writeJSON(w, http.StatusOK, reacher.Reach(r.Context(), Ports{
			Region: geo.Region(q.Get("region")), Node: q.Get("node"), Boot: q.Get("boot"),
			NATS: q.Get("nats"), Gossip: q.Get("gossip"), Admin: q.Get("admin"),
		}))
	}
}

// Reach has the node try whether it reaches the ports of to that are not empty, and tell its own.
// Only nodes may ask (Login.Secret). Errors wrap ErrNoAnswer, ErrForeign, ErrForbidden, or
// ErrNotFound for a node of an earlier version.
func (c *Client) Reach(ctx context.Context, to Ports) (Reached, error) {
	q := url.Values{}
	for name, value := range map[string]string{
		"region": string(to.Region), "node": to.Node, "boot": to.Boot, "nats": to.NATS, "gossip": to.Gossip, "admin": to.Admin,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	var answer Reached
	err := c.read(ctx, apiPath+"reach?"+q.Encode(), &answer)
	return answer, err
}
