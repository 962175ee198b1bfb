//go:build slow

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"geomq/internal/testkit"
)

// runBench runs `geomq bench` with few events, and checks that it succeeds and removes its files.
func runBench(t *testing.T, args ...string) string {
	t.Helper()
	dir := t.TempDir()
	out, code := testkit.Run(t, append([]string{"bench", "--events", "2000", "--dir", dir}, args...)...)
	if code != 0 {
		t.Fatalf("geomq bench %s exits with %d:\n%s", args[0], code, out)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	return out
}

func decodeResult(t *testing.T, out string, result any) {
	t.Helper()
	if err := json.Unmarshal([]byte(out[strings.Index(out, "{\n"):]), result); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

func expectInOrder(t *testing.T, out string, parts ...string) {
	t.Helper()
	rest := out
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing, or too early:\n%s", part, out)
		}
	}
}

func TestSlowBenchMirrorAlternatesAndPrintsBothSides(t *testing.T) {
	t.Parallel()
	expectInOrder(t, runBench(t, "mirror", "--rounds", "2"),
		"round 1: starting geomq", "round 1: starting native", "round 2: starting native", "round 2: starting geomq",
		"GEOMQ", "NATS", "RATIO", "catching up", "2,000 events of ", "core")
}

func TestSlowBenchMirrorCountsBytesOnTheWire(t *testing.T) {
	t.Parallel()
	var result struct {
		MeanBytes float64 `json:"mean_bytes"`
		Machine   struct{ Cores int }
		Metrics   []struct {
			Name, Unit           string
			Geomq, Native, Ratio float64
		}
	}
	decodeResult(t, runBench(t, "mirror", "--rounds", "1", "--delay", "0", "--json"), &result)
	units := map[string]bool{}
	for _, m := range result.Metrics {
		if m.Name != catchingUp {
			continue
		}
		units[m.Unit] = m.Ratio > 0
		if m.Unit == wireBytes && (min(m.Geomq, m.Native) < 10 || max(m.Geomq, m.Native) > result.MeanBytes+200) {
			t.Errorf("%+v, for events of %.0f bytes", m, result.MeanBytes)
		}
	}
	if !units[perSecond] || !units[wireBytes] || result.MeanBytes < 100 || result.Machine.Cores < 1 {
		t.Errorf("%+v", result)
	}
}

func TestSlowBenchTuningAppliesEachSetting(t *testing.T) {
	t.Parallel()
	out := runBench(t, "tuning", "--rounds", "1", "--delay", "20ms", "--mbit", "100")
	expectInOrder(t, out, "ROUND TRIP", "20ms", "100 Mbit/s", " %")
	bytesOf := func(variant string) (bytes float64) {
		_, rest, _ := strings.Cut(out, "starting "+variant)
		before, _, _ := strings.Cut(rest, " "+wireBytes)
		if err := json.Unmarshal([]byte(before[strings.LastIndexByte(before, ' ')+1:]), &bytes); err != nil {
			t.Fatalf("%s: %v:\n%s", variant, err, out)
		}
		return bytes
	}
	if plain, compressed := bytesOf("compression none"), bytesOf(DefaultVariant); plain < 2*compressed {
		t.Errorf("%.0f bytes per message without compression, and %.0f with it", plain, compressed)
	}
}

func TestSlowCancellationStopsComparison(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	dir := t.TempDir()
	cfg := Config{Program: testkit.Binary(t), Events: 100, Rounds: 1000, Brokers: 1, Logs: 1, Dir: dir, Progress: func(string) { cancel() }}
	if _, err := Compare(ctx, cfg, CatchUpScenario); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
