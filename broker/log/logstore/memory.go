package logstore

import (
	"geomq/broker/store/engine"
	"geomq/internal/sys/membudget"
)

// withinBudget sizes the engine's buffers for a memory budget, which may be nil.
func withinBudget(budget *membudget.Budget, cfg engine.Config) engine.Config {
	if budget == nil {
		return cfg
	}
	cfg.CacheBytes = min(budget.Bytes()/16, 256<<20)
	cfg.CheckpointBytes = min(budget.Bytes()/32, 32<<20) // it bounds the entries that are only in memory
	// Package backpressure slows producers down at their share of the budget. The engine refuses them only if that has not sufficed.
	limit := int(max(4*budget.Publishes(), 128<<20))
	cfg.Publish.PartLimit = limit
	cfg.Publish.ShardLimit = limit
	return cfg
}

// Queued returns the size of the publishes that wait for their commit at this broker.
func (s *Store) Queued() int64 {
	if e := s.engine.Load(); e != nil {
		return e.Queued()
	}
	return 0
}
