//go:build slow

package chaos

import (
	"encoding/json"
	"strings"
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// benchRow is the result of `geomq bench ha --json` for one mode and flush policy.
type benchRow struct {
	Mode, Flush string
	PerSecond   float64   `json:"publishes_per_s"`
	P50         float64   `json:"ack_p50_ms"`
	P99         float64   `json:"ack_p99_ms"`
	FirstAck    float64   `json:"first_ack_s"`
	Each        []float64 `json:"first_acks_s"`
	Acked       int
	Lost, Kills int
}

func benchHA(t *testing.T, args ...string) []benchRow {
	t.Helper()
	out, code := testkit.Run(t, append([]string{"bench", "ha", "--json", "--dir", t.TempDir()}, args...)...)
	at := strings.Index(out, "{\n")
	if code != 0 || at < 0 {
		t.Fatalf("geomq bench ha exits with %d:\n%s", code, out)
	}
	var answer struct{ Rows []benchRow }
	if err := json.Unmarshal([]byte(out[at:]), &answer); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return answer.Rows
}

func TestSlowBenchHAMeasuresBothFlushPolicies(t *testing.T) {
	parallel.SkipInShort(t)
	rows := benchHA(t, "--mode", "single", "--kills", "1", "--burst", "200ms", "--rate", "200")
	if len(rows) != 2 || rows[0].Flush != "async" || rows[1].Flush != "sync" {
		t.Fatalf("%+v", rows)
	}
	for _, r := range rows {
		if r.PerSecond <= 0 || r.P50 <= 0 || r.P99 < r.P50 || r.FirstAck <= 0 || r.Acked < 100 || r.Kills != 1 || r.Lost != 0 {
			t.Errorf("%+v", r)
		}
	}
}
