package api

import (
	"slices"

	"geomq/geo"
)

// LagCurve is the replication lag from one region to another over the last hour.
type LagCurve struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Seconds has the maximum lag of each step, oldest first, with nil for unknown. It is shorter if the nodes started
	// recently.
	Seconds []*float64 `json:"seconds"`
}

// LagHistory is the response of /api/v1/lags.
type LagHistory struct {
	StepSeconds float64    `json:"step_seconds"`
	Curves      []LagCurve `json:"curves"`
}

// Of returns the curve for a pair of regions, or nil.
func (h *LagHistory) Of(from, to geo.Region) *LagCurve {
	at := slices.IndexFunc(h.Curves, func(c LagCurve) bool { return c.From == from && c.To == to })
	if at < 0 {
		return nil
	}
	return &h.Curves[at]
}
