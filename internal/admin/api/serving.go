package api

import "geomq/geo"

// Refusal is a log whose publishes fail in a region.
type Refusal struct {
	Region geo.Region  `json:"region"`
	Log    geo.LogName `json:"log"`
	Why    string      `json:"why"`
}
