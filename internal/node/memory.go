package node

import (
	"log/slog"

	"geomq/configs"
	"geomq/internal/node/service/memory"
	"geomq/internal/sys/membudget"
)

// planMemory finds and logs the node's memory budget.
func planMemory(cfg *configs.Config, log *slog.Logger) (memory.Plan, error) {
	limit := membudget.Detect(int64(cfg.Memory.Limit))
	plan, err := memory.NewPlan(cfg, limit)
	if err != nil || plan.Budget == nil {
		return plan, err
	}
	log.Info("the node has a memory budget", "bytes", limit.Bytes, "source", limit.Source)
	if err := plan.Check(cfg); err != nil {
		log.Warn("the node may run out of memory under load", "error", err)
	}
	return plan, nil
}
