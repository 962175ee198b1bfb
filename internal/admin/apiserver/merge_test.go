package apiserver

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
	"geomq/internal/admin/assess"
)

// The log had one queue and then two. Nodes may differ in what they know.
func TestQueuesAreDistinguishedByStream(t *testing.T) {
	first := func(l *api.Log) { l.Stream = "ORDERS-0@us-east" }
	replicas := func(s *api.Status) {
		apitest.Pulled("eu-west", 9, 9, new(0.0))(s)
		apitest.Held("eu-west", 9)(s)
		apitest.Held("eu-west", 5, first)(s)
	}
	own := apitest.ThreeRegionStatus(apitest.Held("us-east", 9, func(l *api.Log) { l.Queue = api.SoleQueue }), apitest.Held("us-east", 8, first))
	west := assess.Response{Node: apitest.Peer("eu-west", "a"), Status: api.Status{Region: "eu-west", Node: "a"}}
	replicas(&west.Status)
	out := assess.Merge(own, []api.Node{west.Node}, []assess.Response{west})
	if len(out.Logs) != 4 || len(out.Links) != 1 || out.Links[0].Stream != "ORDERS@us-east" {
		t.Fatalf("%+v", out)
	}
	if v := assess.Assess(out).Regions[0]; v.Entries != 3 || len(v.Logs) != 1 {
		t.Errorf("%+v", v)
	}
	rows := testutil.CollectAndCount(collectorOf(&node{status: own}), "geomq_log_entries")
	if rows != 2 {
		t.Errorf("%d queues are in the metrics", rows)
	}
}
