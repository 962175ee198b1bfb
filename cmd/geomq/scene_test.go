package main

import (
	"encoding/json"
	"testing"
	"time"

	"geomq/internal/tool/bench"
)

func TestSceneThatMissesABoundFails(t *testing.T) {
	for _, c := range []struct {
		name   string
		report bench.LossReport
		missed string
	}{
		{"all as it should be", bench.LossReport{Steps: []bench.LossStep{{Name: "home", Took: time.Hour, Bound: 0}, {Name: "taken over", Took: time.Second, Bound: time.Second}}, Twice: 7, AllowedTwice: 7}, ""},
		{"late", bench.LossReport{Steps: []bench.LossStep{{Name: "taken over", Took: 1200 * time.Millisecond, Bound: time.Second}}}, "taken over took 1.2s, more than 1s"},
		{"lost", bench.LossReport{Gone: 1}, "1 acknowledged messages were lost"},
		{"repeated", bench.LossReport{Twice: 8, AllowedTwice: 7}, "8 messages were processed twice, more than 7"},
	} {
		cli, want := newCLI(nil), exitOK
		err := cli.showLoss(&c.report, true)
		if c.missed != "" {
			want = exitFailed
		}
		if code := exitCode(err); code != want || err != nil && err.Error() != c.missed {
			t.Errorf("%s: exit code %d, %v", c.name, code, err)
		}
		var reported struct{ Missed []string }
		if err := json.Unmarshal([]byte(cli.outBuffer.take()), &reported); err != nil || (len(reported.Missed) > 0) != (c.missed != "") {
			t.Errorf("%s: %q, %v", c.name, reported.Missed, err)
		}
	}
}
