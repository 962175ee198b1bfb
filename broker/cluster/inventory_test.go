package cluster

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// TestLogOfDeadLeaderIsListedWithNewestKnownEnd: a leader reports its logs' ends more often than
// the inventory queries it, so its last report is usually newer than its last response.
func TestLogOfDeadLeaderIsListedWithNewestKnownEnd(t *testing.T) {
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	responded := time.Now().Add(-time.Minute)
	earlier, later := responded.Add(-time.Second), responded.Add(time.Second)
	for _, c := range []struct {
		name       string
		report     Report
		wantEnd    geo.Offset
		wantSilent time.Time
	}{
		{"report after the last response", Report{Broker: "b", End: 15, At: later}, 15, later},
		{"report before the last response", Report{Broker: "b", End: 5, At: earlier}, 10, responded},
		{"no report", Report{}, 10, responded},
	} {
		t.Run(c.name, func(t *testing.T) {
			api := jsapi.New(jsapi.Config{Server: func() *server.Server { return nil }})
			v := NewInventory("a", api, logstore.New(logstore.Config{}), nil, fixedReports{id: c.report})
			v.cache.logs = map[geo.CommitLog]Held{
				id: {ID: id, Role: logdef.Origin, Leader: "b", Extent: geo.Extent{First: 1, Last: 10}, lastSeen: responded},
			}
			for query := 1; query <= 2; query++ {
				listed := v.merge([]geo.CommitLog{id}, nil) // no broker responds
				if len(listed) != 1 {
					t.Fatalf("query %d lists %+v, want one log", query, listed)
				}
				if got := listed[0]; got.Extent.Last != c.wantEnd || !got.Silent.Equal(c.wantSilent) {
					t.Errorf("query %d: end %d, silent since %s; want %d and %s", query, got.Extent.Last, got.Silent, c.wantEnd, c.wantSilent)
				}
			}
		})
	}
}

type fixedReports map[geo.CommitLog]Report

func (r fixedReports) Of(id geo.CommitLog) Report { return r[id] }

func (fixedReports) Stalled(string) bool { return false }
