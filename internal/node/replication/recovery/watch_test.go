package recovery

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
)

// TestFollowerCheckpointsWhenLeaderReports: the margin of WatchTails leaves a follower no
// time to wait for its next poll. The fake clock never advances here, so no poll happens.
func TestFollowerCheckpointsWhenLeaderReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dataDir, err := checkpoint.OpenDataDir(t.TempDir(), "us-east", true, nil)
		if err != nil {
			t.Fatal(err)
		}
		follower := &Origin{Log: &logs.Log{ID: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}}}
		follower.Update(func(s *logs.State) { s.Open = true })
		mgr := New(Deps{
			Shared:  &service.Shared{Role: logs.ClusterRole{}, DataDir: dataDir, Log: slog.New(slog.DiscardHandler)},
			Workers: oneOrigin{origin: follower},
		})
		reports := &fakeReports{updates: make(chan struct{}, 1)}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { mgr.watch(ctx, reports) })

		for _, end := range []geo.Offset{1000, 1_000_000} {
			reports.end.Store(uint64(end))
			reports.updates <- struct{}{}
			synctest.Wait()
			if note, _ := dataDir.Checkpoints.Checkpoint(follower.ID.Stream()); note.Seen != end {
				t.Fatalf("the checkpoint is at offset %d after the leader reported %d", note.Seen, end)
			}
		}
	})
}

// fakeReports always has a recent report from another broker.
type fakeReports struct {
	end     atomic.Uint64
	updates chan struct{}
}

func (r *fakeReports) Of(geo.CommitLog) cluster.Report {
	return cluster.Report{Broker: "us-east-2", End: geo.Offset(r.end.Load()), At: time.Now()}
}

func (r *fakeReports) News() <-chan struct{} { return r.updates }

type oneOrigin struct {
	Workers
	origin *Origin
}

func (w oneOrigin) Origins() []*Origin { return []*Origin{w.origin} }
