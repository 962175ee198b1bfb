package api

import (
	"geomq/geo"
	"geomq/geo/certs"
)

// Gateway is a gateway of the deployment: that of a node, or a standalone one that discovers its brokers from nodes.
type Gateway struct {
	// Address is the host:port that clients dial.
	Address string `json:"address"`
	// Host is the gateway's machine. It distinguishes gateways that listen on a loopback address.
	Host string `json:"host"`
	// Region is the region that the gateway prefers, if any.
	Region geo.Region `json:"region,omitempty"`
	// Node is the node that runs the gateway, or empty for a standalone gateway.
	Node string `json:"node,omitempty"`
	// Passthrough means that the gateway does not terminate TLS.
	Passthrough bool `json:"passthrough,omitempty"`
	// Authorities are the CAs with which a standalone gateway connects to nodes.
	Authorities certs.Authorities `json:"authorities,omitzero"`
	// SilentSeconds is the time since a standalone gateway last polled a node.
	SilentSeconds float64 `json:"silent_seconds,omitempty"`
	// Moved is nil unless the gateway has clients outside Region.
	Moved *MovedClients `json:"moved,omitempty"`
}

// MovedClients describes the connections that a gateway has routed to other regions.
type MovedClients struct {
	Connections map[geo.Region]int `json:"connections"`
	Why         string             `json:"why"`
}

// Loopback reports whether only clients on Host can connect.
func (g Gateway) Loopback() bool { return IsLoopback(g.Address) }
