package logstore

import (
	"cmp"
	"fmt"
	"syscall"

	"geomq/broker/store/engine"
	"geomq/broker/store/vfs"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

const maxCheckpointBytes = 32 << 20

// withinBudget sizes the engine's buffers for a memory budget, which may be nil.
func withinBudget(budget *membudget.Budget, cfg engine.Config) engine.Config {
	if budget == nil {
		return cfg
	}
	cfg.CacheBytes = min(budget.Bytes()/16, 256<<20)
	cfg.CheckpointBytes = min(budget.Bytes()/32, maxCheckpointBytes) // it bounds the entries that are only in memory
	// Package backpressure slows producers down at their share of the budget. The engine refuses them only if that has not sufficed.
	limit := int(max(4*budget.Publishes(), 128<<20))
	cfg.Publish.PartLimit = limit
	cfg.Publish.ShardLimit = limit
	return cfg
}

// withinDisk scales the space that the engine reserves to a small volume, which it would otherwise consider full from the start.
func withinDisk(dir string, cfg engine.Config) (engine.Config, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return cfg, fmt.Errorf("get the size of the volume of %s: %w", dir, err)
	}
	size := int64(stat.Blocks) * int64(sys.BlockSize(&stat))
	cfg.CheckpointBytes = min(cmp.Or(cfg.CheckpointBytes, maxCheckpointBytes), max(size/512, 1<<20))
	cfg.MinFree = min(size/64, 256<<20)
	return cfg, nil
}

// MakeRoom releases the reserved space in a data directory if its disk is full. Call it before the first write of a start.
func MakeRoom(data string) error { return engine.ReleaseBallastIfFull(vfs.OS(Dir(data))) }
