package recovery

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/logs"
)

func TestWaitingBehindOtherLogsDoesNotUseUpOpenWait(t *testing.T) {
	for _, answers := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const region, latency = geo.Region("eu-west"), logs.QueryTimeout / 2
			m := New(Deps{})
			var inFlight atomic.Int64
			for range 4 * maxQueries {
				go m.queryLimitOf(region).run(t.Context(), region, func() answer {
					if n := inFlight.Add(1); n > maxQueries {
						t.Errorf("%d queries are in flight", n)
					}
					defer inFlight.Add(-1)
					time.Sleep(latency)
					return answer{failed: !answers}
				})
			}
			rec := &recovery{origin: &Origin{manager: m}, queries: map[geo.Region]query{region: {inFlight: true}}}
			began := time.Now()
			time.Sleep(latency * 3 / 2)
			rec.countWait([]geo.Region{region}, began)
			if counted := rec.waited > 0; counted == answers {
				t.Errorf("the region answers: %t; the recovery has waited for %s", answers, rec.waited)
			}
			time.Sleep(4 * latency)
		})
	}
}
