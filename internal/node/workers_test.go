package node

import (
	"context"
	"testing"

	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// Deleting or moving a bucket drops its worker, while other goroutines may still have its log.
func TestAccessorsTolerateDroppedWorker(t *testing.T) {
	log := &logs.Log{ID: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}}
	var workers workerSet
	workers.add(&worker{Log: log})
	workers.drop(log.ID)

	workers.Lead(t.Context(), log)
	workers.Copy(t.Context(), log)
	if workers.LagLimiterOf(log.ID) != nil {
		t.Error("a dropped worker has a lag limiter or a repair")
	}
	if !workers.Former(log) || workers.Problem(log.ID) == "" {
		t.Error("the log of a dropped worker appears to accept messages")
	}
	if _, err := workers.OriginConfig(log); err == nil {
		t.Error("the stream of a dropped worker can be created")
	}
	err := workers.Pause(t.Context(), log, func(context.Context) error { return nil })
	if err == nil {
		t.Error("an operation ran on the copy of a dropped worker")
	}
}
