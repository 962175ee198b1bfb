package node_test

import (
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/replication/controllog"
)

func event(origin geo.Region, offset geo.Offset) controllog.Event {
	return controllog.Event{Record: control.Record{Kind: control.LogOpened, Text: fmt.Sprintf("%s %d", origin, offset)}, Origin: origin, Offset: offset}
}

func texts(found []controllog.Event) (all []string) {
	for _, e := range found {
		all = append(all, e.Text)
	}
	return all
}

// Two nodes receive the same events in different orders. A client that switches between them sees every event once.
func TestEventCursorResumesOnOtherNode(t *testing.T) {
	one, two := controllog.NewRecent(100), controllog.NewRecent(100)
	for o := geo.Offset(1); o <= 3; o++ {
		one.Add(event("us-east", o))
		one.Add(event("eu-west", o))
	}
	for _, region := range []geo.Region{"eu-west", "us-east"} {
		for o := geo.Offset(1); o <= 4; o++ {
			two.Add(event(region, o))
		}
	}
	got, cursor, more := one.After(nil, 3)
	if fmt.Sprint(texts(got)) != "[us-east 1 eu-west 1 us-east 2]" || !more {
		t.Fatalf("the first three are %v, more: %v", texts(got), more)
	}
	again, err := api.ParseEventCursor(cursor.String())
	if err != nil {
		t.Fatal(err)
	}
	got, _, more = two.After(again, 5)
	if fmt.Sprint(texts(got)) != "[eu-west 2 eu-west 3 eu-west 4 us-east 3 us-east 4]" || more {
		t.Errorf("the other node continues with %v, more: %v", texts(got), more)
	}
}

// Events are sorted by time, although a starting node reads the control logs one after another. Within a region, log
// order overrides a clock that moved back.
func TestEventsAreOrderedByTime(t *testing.T) {
	b := controllog.NewRecent(100)
	for region, at := range map[geo.Region][]int64{"us-east": {1, 4, 2, 6}, "eu-west": {3, 5}} {
		for i, seconds := range at {
			e := event(region, geo.Offset(i+1))
			e.At = time.Unix(seconds, 0)
			b.Add(e)
		}
	}
	first, cursor, more := b.After(nil, 4)
	rest, _, _ := b.After(cursor, 4)
	if got := fmt.Sprint(texts(append(first, rest...))); got != "[us-east 1 eu-west 1 us-east 2 us-east 3 eu-west 2 us-east 4]" || !more {
		t.Errorf("they arrive as %s, more: %v", got, more)
	}
}

func TestOldestEventsAreEvicted(t *testing.T) {
	b := controllog.NewRecent(10)
	for o := geo.Offset(1); o <= 50; o++ {
		b.Add(event("us-east", o))
	}
	got, _, _ := b.After(nil, 100)
	if len(got) > 10 || got[len(got)-1].Offset != 50 {
		t.Errorf("%d events, the last is %v", len(got), got[len(got)-1])
	}
}

func TestRegionIsStoppedWhenAllNodesAre(t *testing.T) {
	b := controllog.NewRecent(100)
	add := func(node string, kind control.Kind, at int64) {
		b.Add(controllog.Event{Record: control.Record{Kind: kind, Node: node, At: time.Unix(at, 0)}, Origin: "us-east"})
	}
	add("a", control.NodeStarted, 1)
	add("b", control.NodeStarted, 2)
	add("b", control.NodeStopped, 3)
	if at := b.Stopped("us-east"); !at.IsZero() {
		t.Errorf("a runs, and the region was stopped at %v", at)
	}
	add("a", control.NodeStopped, 4)
	if at := b.Stopped("us-east"); at.Unix() != 4 {
		t.Errorf("it was stopped at %v", at)
	}
	add("b", control.NodeStarted, 5)
	if at := b.Stopped("us-east"); !at.IsZero() {
		t.Errorf("b runs again, and the region was stopped at %v", at)
	}
}
