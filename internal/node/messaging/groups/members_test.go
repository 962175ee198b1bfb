package groups

import (
	"testing"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/group"
)

// An active member acknowledges a message, or extends the deadline, within the ack wait.
func TestAbandonedMessageDoesNotCountAsMember(t *testing.T) {
	steps := []time.Duration{5 * time.Minute, time.Hour}
	for _, c := range []struct {
		name    string
		ago     time.Duration
		backoff []time.Duration
		want    bool
	}{
		{"at work", 20 * time.Second, nil, true},
		{"killed", 40 * time.Second, nil, false},
		{"at work, with longer waits", 4 * time.Minute, steps, true},
		{"killed, with longer waits", 6 * time.Minute, steps, false},
		{"at work, with a short first wait", 20 * time.Second, []time.Duration{time.Second, time.Hour}, true},
	} {
		state := consumer{acked: consumers.Acked{Last: 7, Open: []geo.Offset{7}, Held: time.Now().Add(-c.ago)}}
		if got := state.held(&group.Definition{AckWait: 30 * time.Second, Backoff: c.backoff}, time.Time{}); got != c.want {
			t.Errorf("%s: held is %t", c.name, got)
		}
		state.acked.Held = time.Now().Add(-24 * time.Hour)
		if got := state.held(&group.Definition{AckWait: 30 * time.Second, Backoff: c.backoff}, time.Now().Add(-c.ago)); got != c.want {
			t.Errorf("%s, with a day-old message: held is %t", c.name, got)
		}
	}
	if (&consumer{}).held(&group.Definition{AckWait: 24 * time.Hour}, time.Now()) {
		t.Error("held is true without a message in flight")
	}
}
