package node

import (
	"fmt"

	"geomq/configs"
	"geomq/geo/gateway"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/service/peers"
)

// newGateway creates the embedded gateway, or returns nil if none is configured. It serves no clients until it runs.
func newGateway(n *Node) (*gateway.Gateway, error) {
	if n.cfg.Listen.Gateway == "" {
		return nil, nil
	}
	secure := n.credentials.Gateway()
	secure.Secret = n.secret
	g, err := gateway.New(gateway.Config{
		Listen: n.cfg.Listen.Gateway, Directory: n.newDirectory(), Terms: gatewayOptions(n.config()),
		TLS: secure, Login: apiclient.Login{Now: n.secret}.Authorize, Log: n.log,
	})
	if err != nil {
		return nil, fmt.Errorf("listen.gateway: %w", err)
	}
	return g, nil
}

// newDirectory creates the gateway's source of broker addresses.
func (n *Node) newDirectory() *peers.Directory {
	host := ""
	if n.credentials.Identity != nil {
		host = n.credentials.Host()
	}
	return &peers.Directory{
		Config: n.config(), Lead: n.shared.Role, Log: n.log, Gossip: n.shared.Gossip,
		Decisions: &n.metadata.decisions, Broker: n.shared.Broker, Host: host,
	}
}

func gatewayOptions(cfg *configs.Config) gateway.Options {
	gw := cfg.Gateway
	return gateway.Options{Region: cfg.Region, Prefer: gw.Prefer, Stay: gw.Failback == configs.FailbackManual, HomeAfter: gw.HomeAfter}
}
