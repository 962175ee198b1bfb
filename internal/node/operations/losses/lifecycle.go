package losses

import (
	"context"

	"geomq/geo/control"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

var _ lifecycle.Definer = (*Tracker)(nil)

// Name implements lifecycle.Feature.
func (*Tracker) Name() string { return "losses" }

// Assess implements lifecycle.Feature. Nodes keep their replica of a removed region's control log, with its reports.
func (*Tracker) Assess(context.Context, lifecycle.Operation) ([]lifecycle.Consequence, error) {
	return nil, nil
}

// HandOver implements lifecycle.Feature.
func (*Tracker) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature.
func (*Tracker) Recovery(*logs.Log) string { return "" }

// RecordKind implements lifecycle.Definer. An acceptance must outlive the region that recorded it.
func (*Tracker) RecordKind() control.Kind { return control.LossAccepted }

// Supersedes implements lifecycle.Definer. An acceptance never changes.
func (*Tracker) Supersedes(_, _ control.Record) bool { return false }
