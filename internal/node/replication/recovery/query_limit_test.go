package recovery

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/logs"
)

func TestWaitingBehindOtherLogsDoesNotUseUpOpenWait(t *testing.T) {
	const region = geo.Region("eu-west")
	for _, c := range []struct {
		name      string
		latency   time.Duration
		others    answer // what the queries of the other logs get
		responded bool
		counted   bool
	}{
		{name: "a busy region", latency: logs.QueryTimeout / 2, others: answer{event: machine.Response{}}},
		{name: "slow searches for holes", latency: logs.SlowQueryTimeout, others: answer{event: machine.Response{}, failed: true}},
		{name: "a silent region", latency: logs.QueryTimeout, others: answer{event: machine.NoResponse{}, failed: true}, counted: true},
		{name: "a region that has responded", latency: logs.QueryTimeout / 2, others: answer{event: machine.Response{}}, responded: true, counted: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := New(Deps{})
			var inFlight atomic.Int64
			for range 4 * maxQueries {
				go m.queryLimitOf(region).run(t.Context(), region, func() answer {
					if n := inFlight.Add(1); n > maxQueries {
						t.Errorf("%d queries are in flight", n)
					}
					defer inFlight.Add(-1)
					time.Sleep(c.latency)
					return c.others
				})
			}
			rec := &recovery{origin: &Origin{manager: m}, queries: map[geo.Region]query{region: {inFlight: true, responded: c.responded}}}
			began := time.Now()
			time.Sleep(c.latency * 3 / 2)
			rec.countWait([]geo.Region{region}, began)
			if counted := rec.waited > 0; counted != c.counted {
				t.Errorf("%s: the recovery has waited for %s", c.name, rec.waited)
			}
			time.Sleep(4 * c.latency)
		})
	}
}
