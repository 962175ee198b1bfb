//go:build slow

package chaos

import (
	"encoding/json"
	"strings"
	"testing"

	"geomq/internal/testkit"
)

func TestSlowBenchGrowMeasuresEachDimension(t *testing.T) {
	out, code := testkit.Run(t, "bench", "grow", "--json", "--dir", t.TempDir(), "--logs", "3", "--regions", "3", "--groups", "2")
	at := strings.Index(out, "{\n")
	if code != 0 || at < 0 {
		t.Fatalf("geomq bench grow exits with %d:\n%s", code, out)
	}
	var answer struct {
		Points []struct {
			Regions, Logs, Groups int
			Start                 float64 `json:"start_s"`
			Create                float64 `json:"create_groups_s"`
			Restart               float64 `json:"restart_s"`
			Status                float64 `json:"status_s"`
			Memory                uint64  `json:"memory_bytes"`
			Idle                  float64 `json:"idle_cores"`
		}
	}
	if err := json.Unmarshal([]byte(out[at:]), &answer); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	if p := answer.Points; len(p) != 3 || p[0].Logs != 3 || p[1].Regions != 3 || p[2].Groups != 2 || p[2].Create <= 0 {
		t.Fatalf("%+v", p)
	}
	for _, p := range answer.Points {
		if p.Start <= 0 || p.Restart <= 0 || p.Status <= 0 || p.Memory < 1<<20 || p.Idle <= 0 {
			t.Errorf("%+v", p)
		}
	}
}
