package engine

import (
	"sync"
	"sync/atomic"
	"testing"

	"geomq/broker/server/wire"
	"geomq/internal/testkit/must"
)

// Two brokers receive calls, but are too busy to answer them. The requests that wait for a leader must not add much to that.
func TestWaitingRequestsShareOneSurvey(t *testing.T) {
	const requests = 100
	c := startCluster(t, "a", "b", "c")
	a := c.brokers["a"]
	c.kill("b")
	c.kill("c")
	must.WaitFor(t, testTimeout, "the end of the leadership", func() bool {
		_, _, err := a.locate(c.ctx, controlShard)
		return err != nil
	})
	busy := must.Get(wire.Dial(c.ctx, a.cfg.System()))(t)
	defer busy.Close()
	var calls atomic.Int64
	must.Get(busy.Subscribe(a.transport.prefixTo("b")+laneCalls, func(*wire.Msg) { calls.Add(1) }))(t)
	must.NoError(t, busy.Ping(c.ctx))

	var waiting sync.WaitGroup
	for range requests {
		waiting.Go(func() { _, _ = a.forward(c.ctx, &call{Op: opList, Shard: controlShard}) }) // there is no leader
	}
	waiting.Wait()
	if n := calls.Load(); n == 0 || n > requests/2 {
		t.Errorf("%d requests have caused %d calls", requests, n)
	}
}
