package replication

import (
	"context"
	"log/slog"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/logs"
	"geomq/mirror"
)

// TuningDeps are the dependencies of a Controller.
type TuningDeps struct {
	Config *configs.Config
	Now    func() *configs.Config // the current configuration, with changes since the start
	Log    *slog.Logger

	// Logs returns all logs that the node handles.
	Logs func() []*logs.Log
	// RegionStates returns the states of all regions, and a channel that is closed when they change.
	RegionStates func() (states.Table, <-chan struct{})
	// Members returns the known nodes of all regions.
	Members func() []gossip.Node
	// Record writes to the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Elsewhere returns an error if another node must execute the region's operations.
	Elsewhere func() error
	// Holder returns an admin client for a node in another region.
	Holder func(context.Context, geo.Region) (*admin.Client, error)
}

// creditPoolSize is how many bytes the links of a node may have in flight together beyond their own credit.
const creditPoolSize = 128 << 20

// Tuning tracks the overrides for a node's links. It is safe for concurrent use.
type Tuning struct {
	TuningDeps
	overrides overrideSet
	limiters  limiterSet
	pool      *mirror.CreditPool // credit pool of all links
}

// NewTuning returns a Controller without overrides.
func NewTuning(deps TuningDeps) *Tuning {
	return &Tuning{TuningDeps: deps, pool: mirror.NewCreditPool(creditPoolSize)}
}
