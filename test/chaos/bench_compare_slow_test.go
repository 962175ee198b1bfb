//go:build slow && linux

package chaos

import (
	"encoding/json"
	"strings"
	"testing"

	"geomq/internal/testkit"
)

func TestSlowBenchComparesProcesses(t *testing.T) {
	for command, want := range map[string]string{
		"mirror --brokers 3": "catching up",
		"mirror --logs 2":    "catching up",
		"clients --sync":     "consuming with Consume",
	} {
		out, code := testkit.Run(t, append(strings.Fields("bench "+command), "--json", "--events", "2000", "--rounds", "1", "--dir", t.TempDir())...)
		var result struct {
			Metrics []struct {
				Name         string
				Geomq, Ratio float64
			}
		}
		if err := json.Unmarshal([]byte(out[max(strings.Index(out, "{\n"), 0):]), &result); code != 0 || err != nil {
			t.Fatalf("%s: exit code %d, %v:\n%s", command, code, err, out)
		}
		compared := false
		for _, m := range result.Metrics {
			if compared = compared || m.Name == want && m.Ratio > 0; m.Geomq <= 0 {
				t.Errorf("%s: %+v", command, m)
			}
		}
		if !compared {
			t.Errorf("%s: no ratio for %q:\n%s", command, want, out)
		}
	}
}
