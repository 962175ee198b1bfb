package replication

import (
	"geomq/internal/service"
	"geomq/internal/service/peers"
	"geomq/mirror"
)

// TuningDeps are the dependencies of a Tuning.
type TuningDeps struct {
	*service.Shared
	Decisions peers.Decisions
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
