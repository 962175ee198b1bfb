package apiserver

import (
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/admin/gatewayhttp"
)

const (
	// gatewayRetention is how long a node remembers a standalone gateway that has stopped polling it.
	gatewayRetention = time.Hour
	// movedRetention is how long its report of moved clients is shown.
	movedRetention = 10 * time.Second
	// maxGateways limits the standalone gateways that a node remembers.
	maxGateways = 1000
)

// gatewayOf returns the gateway that sent r to the node on nodeHost. It reports false if r has no valid registration.
func gatewayOf(r *http.Request, nodeHost string) (api.Gateway, bool) {
	const maxAddress = 300
	const maxAuthorities = 400
	const maxMoved = 8000
	query := r.URL.Query()
	g := api.Gateway{Address: query.Get("gateway"), Host: hostOf(r.RemoteAddr), Passthrough: query.Get("gateway_passthrough") == "true"}
	if _, _, err := net.SplitHostPort(g.Address); err != nil || len(g.Address) > maxAddress {
		return api.Gateway{}, false
	}
	if api.IsLoopback(g.Host) && nodeHost != "" && !api.IsLoopback(nodeHost) { // the gateway shares the node's machine
		g.Host = nodeHost
	}
	g.Address = dialAddress(g.Address, g.Host)
	g.Region, _ = geo.ParseRegion(query.Get("gateway_region")) // a gateway need not have a region
	if issuer, trusted := query.Get("gateway_issuer"), query.Get("gateway_trusted"); len(issuer)+len(trusted) <= maxAuthorities {
		g.Authorities = certs.Authorities{Issuer: issuer, Trusted: trusted}
	}
	var moved api.MovedClients
	if text := query.Get("gateway_moved"); len(text) <= maxMoved && json.Unmarshal([]byte(text), &moved) == nil {
		g.Moved = &moved
	}
	return g, true
}

// dialAddress returns listen, with host in place of a wildcard.
func dialAddress(listen, host string) string {
	name, port, _ := net.SplitHostPort(listen)
	if name == "" || net.ParseIP(name).IsUnspecified() {
		return net.JoinHostPort(host, port)
	}
	return listen
}

// gatewayRegistry remembers the standalone gateways that poll this node. The zero value is ready to use.
type gatewayRegistry struct {
	mu   sync.Mutex
	seen map[string]registration // by assess.GatewayKey
}

// registration is a gateway's last poll.
type registration struct {
	api.Gateway
	at time.Time
}

func (r *gatewayRegistry) register(g api.Gateway, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = map[string]registration{}
	}
	r.expire(now)
	key := assess.GatewayKey(g)
	if _, known := r.seen[key]; known || len(r.seen) < maxGateways {
		r.seen[key] = registration{g, now}
	}
}

func (r *gatewayRegistry) list(now time.Time) []api.Gateway {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire(now)
	var all []api.Gateway
	for _, g := range r.seen {
		g.SilentSeconds = now.Sub(g.at).Seconds()
		if now.Sub(g.at) > movedRetention {
			g.Moved = nil
		}
		all = append(all, g.Gateway)
	}
	return all
}

// expire forgets the gateways that have been silent for gatewayRetention. The caller must hold r.mu.
func (r *gatewayRegistry) expire(now time.Time) {
	maps.DeleteFunc(r.seen, func(_ string, g registration) bool { return now.Sub(g.at) > gatewayRetention })
}

// knownGateways returns the node's own gateway, and the standalone gateways that poll it.
func (s *Server) knownGateways(st *api.Status) []api.Gateway {
	all := s.gateways.list(time.Now())
	if s.cfg.Gateway == nil {
		return assess.DedupeGateways(all)
	}
	if host := s.ownHost(); host != "" {
		own := s.cfg.Gateway()
		all = append(all, api.Gateway{Address: dialAddress(own.Listen, host), Host: host, Region: st.Region, Node: st.Node, Moved: gatewayhttp.MovedClients(own)})
	}
	return assess.DedupeGateways(all)
}

// registerGateway remembers the standalone gateway that sent r, if any.
func (s *Server) registerGateway(r *http.Request) {
	if !r.URL.Query().Has("gateway") || visibleTo(r) != nil { // a team must not add gateways to the operator's drill
		return
	}
	if g, ok := gatewayOf(r, s.ownHost()); ok {
		s.gateways.register(g, time.Now())
	}
}

// ownHost returns the host at which clients reach this node, or "" before gossip has started.
func (s *Server) ownHost() string {
	for _, n := range s.cfg.Backend.Peers() {
		if broker, err := url.Parse(n.NATS); err == nil && n.Self {
			return broker.Hostname()
		}
	}
	return ""
}
