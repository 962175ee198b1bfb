package api

import (
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/serving"
)

// LogReporter is a Backend that tells gateways which logs it serves.
type LogReporter interface {
	// Report returns the node's current answers, or nil if it serves no clients. ready is whether Backend.Ready has just
	// succeeded. The Isolation is a summary for gateways of 0.4.0.
	Report(ready bool) (*serving.Report, gateway.Isolation)
}

// Refusal is a log whose publishes fail in a region.
type Refusal struct {
	Region geo.Region  `json:"region"`
	Log    geo.LogName `json:"log"`
	Why    string      `json:"why"`
}
