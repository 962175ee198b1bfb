package gateway

import (
	"maps"
	"time"

	"geomq/geo"
)

// Status is a snapshot of a Gateway. Its JSON form is a stable interface.
type Status struct {
	Listen string     `json:"listen"`
	Region geo.Region `json:"region,omitempty"`
	// Serves reports whether any backend accepts clients.
	Serves bool `json:"serves"`
	// Remark is a warning for the operator, such as an unusable configuration file.
	Remark         string `json:"remark,omitempty"`
	Connections    int    `json:"connections"`
	MaxConnections int    `json:"max_connections"`
	// Closed counts, by cause, connections that reached no backend.
	Closed   map[Cause]uint64 `json:"closed"`
	Backends []BackendStatus  `json:"backends"`
}

// BackendStatus is a snapshot of one backend. Counters are cumulative since the gateway started.
type BackendStatus struct {
	Name   string     `json:"name"`
	Region geo.Region `json:"region"`
	NATS   string     `json:"nats"`
	Admin  string     `json:"admin,omitempty"`
	State  State      `json:"state"`
	Why    string     `json:"why,omitempty"`
	Since  time.Time  `json:"since"`
	// RoundTrip is the smoothed round-trip time in milliseconds, or 0 if unknown.
	RoundTrip   float64 `json:"round_trip_ms"`
	Connections int     `json:"connections"`
	Opened      uint64  `json:"opened"`
	// DialFailures counts failed connection attempts for clients.
	DialFailures uint64 `json:"dial_failures"`
	// Received and Sent are bytes from and to clients.
	Received int64            `json:"received_bytes"`
	Sent     int64            `json:"sent_bytes"`
	Closed   map[Cause]uint64 `json:"closed"`
	// Became counts how often each state was entered.
	Became map[State]uint64 `json:"became"`
}

// Status returns a snapshot of g, with backends sorted by name.
func (g *Gateway) Status() Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	st := Status{
		Listen: g.Addr(), Region: g.cfg.Terms.Region, Serves: g.machine.Serves(), Remark: g.warning,
		Connections: len(g.sessions), MaxConnections: g.cfg.MaxConnections,
		Closed: maps.Clone(g.closed), Backends: []BackendStatus{},
	}
	for _, h := range g.machine.backends {
		f := g.count(h.Name)
		st.Backends = append(st.Backends, BackendStatus{
			Name: h.Name, Region: h.Region, NATS: h.NATS, Admin: h.Admin, State: h.shown, Why: h.why, Since: h.since,
			RoundTrip: float64(h.rtt.Microseconds()) / 1000, Connections: h.open, Opened: f.opened, DialFailures: f.failed,
			Received: f.received.Load(), Sent: f.sent.Load(), Closed: maps.Clone(f.closed), Became: maps.Clone(f.became),
		})
	}
	return st
}
