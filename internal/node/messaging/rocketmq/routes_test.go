package rocketmq

import (
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
)

func allAccept(region geo.Region) geo.Region { return region }

func TestRoutes(t *testing.T) {
	var r routes
	r.update([]gossip.Node{
		{Region: "a", RocketMQ: "a-new", Started: time.Unix(2, 0)}, {Region: "a", RocketMQ: "a", Started: time.Unix(1, 0)}, {Region: "a"},
		{Region: "b", RocketMQ: "b"}, {Region: "c", RocketMQ: "c"},
	})
	r.update([]gossip.Node{{Region: "a", RocketMQ: "a", Started: time.Unix(1, 0)}, {Region: "a", RocketMQ: "a-new", Started: time.Unix(2, 0)}, {Region: "c", RocketMQ: "c"}})
	failedOver := func(state states.State) states.Table {
		return states.Table{"b": {Region: "b", State: state, StandIn: "c"}}
	}
	for _, c := range []struct {
		name    string
		decided states.Table
		home    geo.Region
		want    string // name, address, readable and writable queues
	}{
		{"missing from gossip, but no decision", nil, "", "[{a a 4 4} {b b 4 4} {c c 4 4}]"},
		{"down", failedOver(states.Down), "", "[{a a 4 4} {b+ c 0 4} {c c 4 4}]"},
		{"drained", failedOver(states.Drained), "", "[{a a 4 4} {b+ c 0 4} {b b 4 0} {c c 4 4}]"},
		{"home", nil, "c", "[{a a 4 1} {b b 4 0} {c c 4 128}]"},
		{"home is down", failedOver(states.Down), "b", "[{a a 4 0} {b+ c 0 128} {c c 4 1}]"},
		{"home without a listener", nil, "d", "[{a a 4 4} {b b 4 4} {c c 4 4}]"},
	} {
		if got := fmt.Sprint(r.listeners().brokers(map[geo.Region]int{"a": 4, "b": 4, "c": 4, "d": 4}, c.decided, c.home, allAccept)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRouteSkipsFailoverRegionWithoutTheLog(t *testing.T) {
	var r routes
	r.update([]gossip.Node{{Region: "a", RocketMQ: "a"}, {Region: "b", RocketMQ: "b"}, {Region: "c", RocketMQ: "c"}})
	decided := states.Table{"a": {Region: "a", State: states.Down, StandIn: "b"}}
	if got, want := fmt.Sprint(r.listeners().brokers(map[geo.Region]int{"a": 2, "c": 2}, decided, "", allAccept)), "[{a+ c 0 2} {c c 2 2}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
