package recovery

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Retention has removed the first million offsets, and connecting takes a minute. Neither affects the estimate.
func TestPullProgressEstimatesRemainingTime(t *testing.T) {
	p, start := pullProgress{first: 1_000_001, through: 1_001_000}, time.Now()
	for _, c := range []struct {
		at      time.Duration
		applied geo.Offset
		want    string
	}{
		{0, 0, "0 % fetched"},
		{30 * time.Second, 1_000_000, "0 % fetched"},
		{60 * time.Second, 1_000_100, "10 % fetched"},
		{60*time.Second + minRateSample/2, 1_000_110, "11 % fetched"},
		{70 * time.Second, 1_000_200, "20 % fetched, about 80 s remaining"},
		{90 * time.Second, 1_000_200, "20 % fetched, about 4 min remaining"}, // stalled
		{99 * time.Second, 1_001_500, "100 % fetched, about 0 s remaining"},  // the holder had more than it reported
	} {
		var o api.Opening
		o.Percent, o.RemainingSeconds = p.update(start.Add(c.at), c.applied)
		if got := o.Progress(); got != c.want {
			t.Errorf("at %s: %q, want %q", c.at, got, c.want)
		}
	}
	empty := pullProgress{first: 11, through: 10}
	if percent, remaining := empty.update(start, 10); percent != nil || remaining != nil {
		t.Error("a pull with nothing to fetch reports progress")
	}
}
