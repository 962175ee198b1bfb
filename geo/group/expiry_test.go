package group

import (
	"testing"

	"geomq/geo"
)

func TestExpiryCountsOnlyUnacknowledgedMessages(t *testing.T) {
	from := func(first geo.Offset) geo.Ranges { return geo.Ranges{{First: first, Last: 1000}} }
	for name, c := range map[string]struct {
		sample Sample
		want   uint64
	}{
		"no members":            {Sample{Removed: 100, Delivered: 10, Deliveries: 10, Pending: from(11)}, 90},
		"fast member":           {Sample{Removed: 100, Delivered: 150, Deliveries: 150, Pending: from(6)}, 0},
		"slow member":           {Sample{Removed: 100, Delivered: 105, Deliveries: 20, Pending: from(11)}, 85},
		"overdue in flight":     {Sample{Removed: 10, Delivered: 10, Deliveries: 10, Pending: from(6), Overdue: 8}, 3},
		"done elsewhere":        {Sample{Removed: 100, Delivered: 10, Deliveries: 10, Pending: from(101)}, 0},
		"repositioned consumer": {Sample{Removed: 100, Delivered: 100, Deliveries: 5, Pending: from(96)}, 0},
		"filter or epoch jump":  {Sample{Removed: 100, Delivered: 100, Deliveries: 12, Pending: geo.RangesOf([]geo.Offset{11, 100})}, 0},
		"slow filtered member":  {Sample{Removed: 99, Delivered: 100, Deliveries: 11, Pending: geo.RangesOf([]geo.Offset{11, 50, 100})}, 2},
	} {
		e := Expiry{Version: 1, Delivered: 10, Deliveries: 10}.Observe(c.sample).Observe(c.sample)
		if got := e.Narrow(e.Suspects()).Confirm().Lost; got != c.want {
			t.Errorf("%s: %d lost, want %d", name, got, c.want)
		}
		if got := e.Narrow(nil).Confirm().Lost; got != 0 {
			t.Errorf("%s: %d lost in a purge", name, got)
		}
		if got := (Expiry{}).Observe(c.sample).Suspected; got != 0 {
			t.Errorf("%s: %d lost before the first sample", name, got)
		}
	}
}

func TestExpiryOfOutdatedAssignmentIsDiscarded(t *testing.T) {
	stale := Progress{Turn: Turn{Region: "us-east"}, Expiry: Expiry{Version: 9, Lost: 50}}
	current := Progress{Turn: Turn{Number: 1, Region: "eu-west"}, Expiry: Expiry{Version: 3, Lost: 2}}
	if a, b := stale.Merge(current).Expiry, current.Merge(stale).Expiry; a != current.Expiry || b != a {
		t.Errorf("merged to %+v and %+v, want %+v", a, b, current.Expiry)
	}
}
