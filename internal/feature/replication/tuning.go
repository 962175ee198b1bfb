package replication

import (
	"log/slog"

	"geomq/configs"
	"geomq/internal/service/logs"
	"geomq/internal/service/peers"
	"geomq/mirror"
)

// TuningDeps are the dependencies of a Tuning.
type TuningDeps struct {
	Config    *configs.Config
	Settings  logs.Settings
	Workers   logs.Set
	Decisions peers.Decisions
	Gossip    peers.Membership
	Peers     *peers.Peers
	Events    logs.Recorder
	Lead      logs.Leadership
	Log       *slog.Logger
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

// NewTuning returns a Tuning without overrides.
func NewTuning(deps TuningDeps) *Tuning {
	return &Tuning{TuningDeps: deps, pool: mirror.NewCreditPool(creditPoolSize)}
}
