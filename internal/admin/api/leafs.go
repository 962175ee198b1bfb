package api

import (
	"geomq/geo"
)

// Leaf is a NATS server that is attached to a node as a leaf node.
type Leaf struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// Name and ID identify the server. Domain is its JetStream domain.
	Name   string `json:"name"`
	ID     string `json:"id"`
	Domain string `json:"domain,omitempty"`
	// Streams lists its streams whose subjects overlap a log's topics. Unknown means that there may be such streams.
	Streams []string `json:"streams,omitempty"`
	Unknown bool     `json:"unknown,omitempty"`
}
