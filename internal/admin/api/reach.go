package api

import (
	"context"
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

// CheckConnectivity checks the non-empty addresses of to, and returns the node's own.
type CheckConnectivity func(ctx context.Context, to Ports) Connectivity
