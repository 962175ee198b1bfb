package api

import (
	"geomq/geo"
)

// Configuration is the part of a node's active configuration that other nodes must agree with.
type Configuration struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// AgeSeconds is the time since the node loaded it.
	AgeSeconds float64   `json:"age_seconds"`
	Settings   []Setting `json:"settings,omitempty"`
}

// Setting is one field of a Configuration.
type Setting struct {
	// Field is its path, such as logs[ORDERS].topics.
	Field string `json:"field"`
	Value string `json:"value"`
	// Regional means that only nodes of the same region must agree. Free means that a difference may be intentional.
	Regional bool `json:"regional,omitempty"`
	Free     bool `json:"free,omitempty"`
}
