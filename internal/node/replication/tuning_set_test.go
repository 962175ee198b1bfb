package replication

import (
	"slices"
	"testing"
	"time"

	"geomq/geo/control"
	"geomq/internal/admin/api"
)

// The undo commands restore removed overrides with their expiry and reason.
func TestUndoOfUnset(t *testing.T) {
	all, audit := overrideKey(control.LinkSet, "us-east", ""), overrideKey(control.LinkSet, "us-east", "AUDIT")
	before := []override{
		{key: all, Until: time.Date(2100, 1, 2, 6, 0, 0, 0, time.UTC), Reason: "Ann's backup", LinkSettings: api.LinkSettings{MaxRate: 1e6}},
		{key: all, LinkSettings: api.LinkSettings{Credit: 8 << 20}},
	}
	state := slices.Concat(before, []override{{key: audit, LinkSettings: api.LinkSettings{Compression: "s2"}}})
	capped := `geomq link set us-east:eu-west --max-rate 1MB/s --until 2100-01-02T06:00:00Z --reason 'Ann'\''s backup'`
	for last, want := range map[bool][]string{
		true:  {capped},
		false: {"geomq link set us-east:eu-west --log AUDIT --compression s2", "geomq link set us-east:eu-west --credit 8MiB", capped},
	} {
		after, _, undo := plan(api.SetLinksRequest{From: "us-east", To: "eu-west", Last: last}, before, state)
		if !slices.Equal(undo, want) {
			t.Errorf("undo command = %q, want %q", undo, want)
		}
		if left := len(after[all]); (left == 1) != last {
			t.Errorf("%d overrides for all logs are left, last %v", left, last)
		}
	}
}

// With almost no throughput, the suggestion must not be below the lowest allowed rate.
func TestSuggestedRateIsAllowed(t *testing.T) {
	for throughput, want := range map[float64]string{
		0: "a little less than the path's bandwidth", 1100: "a little less than the path's bandwidth",
		10_600: "such as 10kB/s, given the recent throughput of 10kB/s", 5e6: "such as 4700kB/s, given the recent throughput of 5MB/s",
	} {
		if got := shared(throughput); got != want {
			t.Errorf("throughput of %.0f bytes per second: %s, want %s", throughput, got, want)
		}
	}
}
