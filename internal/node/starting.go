package node

import (
	"sync"

	"geomq/broker/upgrade"
	"geomq/internal/admin/apiserver"
	"geomq/internal/node/service/topology"
)

// conversion returns the node's part in the conversion of an earlier release's data.
func (n *Node) conversion() upgrade.Conversion {
	marker := n.shared.DataDir.Marker
	admin := apiserver.Config{
		Listen: n.cfg.Listen.Admin, Names: hostNames(n.cfg.Advertise.Admin), Log: n.log,
		Identity: n.credentials.Identity, Verify: n.cfg.TLS.RequiresClientCert(), Optional: n.cfg.TLS.Optional,
	}
	return upgrade.Conversion{
		StoppedCleanly: marker.Previous().Clean,
		Prepare:        func() error { return topology.Save(n.config()) },
		Rejoined:       marker.MarkNotCopied,
		TailSafe:       func(stream string) bool { return !marker.Unclean(stream) },
		Waiting:        func(reason string) { n.endpoints.starting.Report(admin, reason) },
		Log:            n.log,
	}
}

// startupProbes answers health checks at the admin address during a long start. The node is then alive, and not ready.
// It is safe for concurrent use.
type startupProbes struct {
	mu     sync.Mutex
	server *apiserver.Starting // nil until the first Report
	closed bool
}

// Report sets the reason why the node is not ready. It does nothing after Close.
func (p *startupProbes) Report(cfg apiserver.Config, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	if p.server != nil {
		p.server.SetReason(reason)
		return
	}
	server, err := apiserver.NewStarting(cfg, reason)
	if err != nil {
		cfg.Log.Warn("health checks get no answer until the node has started", "error", err)
		return
	}
	p.server = server
}

// Close frees the address for the admin API.
func (p *startupProbes) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.server != nil {
		p.server.Close()
	}
}
