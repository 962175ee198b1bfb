package placement

import (
	"testing"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
)

func TestLagLastsOnlyWhileACopyIsReachableAndOutOfSync(t *testing.T) {
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	lagging := cluster.Copy{Broker: "b"}
	var tracker lagTracker
	now := time.Now()
	for i, step := range []struct {
		copy cluster.Copy
		want time.Duration
	}{
		{lagging, 0},
		{lagging, time.Minute},
		{cluster.Copy{Broker: "b", InSync: true}, 0},
		{lagging, 0},
		{cluster.Copy{Broker: "b", Offline: true}, 0},
		{lagging, 0},
		{lagging, time.Minute},
		{lagging, 2 * time.Minute},
	} {
		now = now.Add(time.Minute)
		tracker.sample([]cluster.Held{{ID: orders, Copies: []cluster.Copy{step.copy}}}, now)
		if got := tracker.duration(copyID{orders, "b"}, now); got != step.want {
			t.Errorf("after sample %d, the copy has been out of sync for %s, want %s", i, got, step.want)
		}
	}
}
