package api

import (
	"geomq/geo"
	"geomq/geo/serving"
)

// LogReporter is a Backend that tells gateways which logs it serves.
type LogReporter interface {
	// Report returns the node's current answers, or nil if it serves no clients. ready is whether Backend.Ready has just
	// succeeded.
	Report(ready bool) *serving.Report
}

// Refusal is a log whose publishes fail in a region.
type Refusal struct {
	Region geo.Region  `json:"region"`
	Log    geo.LogName `json:"log"`
	Why    string      `json:"why"`
}
