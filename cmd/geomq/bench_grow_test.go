package main

import (
	"strings"
	"testing"
	"time"

	"geomq/internal/tool/bench"
)

func TestBenchGrowShowsGrowthExponents(t *testing.T) {
	point := func(logs int, start time.Duration) bench.GrowPoint {
		return bench.GrowPoint{GrowSize: bench.GrowSize{Regions: 2, Logs: logs}, Start: start, Memory: 64 << 20}
	}
	c := growCurve{of: "logs", counts: []int{10, 100, 1000}, points: []bench.GrowPoint{point(10, time.Second), point(100, 10*time.Second), point(1000, 1000*time.Second)}}
	cli := newCLI(nil)
	if err := cli.printLines(cli.benchGrowLines([]growCurve{c, {of: "groups", counts: []int{1}}})); err != nil {
		t.Fatal(err)
	}
	out := cli.outBuffer.take()
	contains(t, out, "LOGS", "START", "64 MiB", "START by logs", "   100      10 s # n^1.0\n", "######## n^2.0\n")
	if strings.Contains(out, "CREATE") || strings.Contains(out, "GROUPS") {
		t.Errorf("it shows what was not measured:\n%s", out)
	}
}

func TestBenchGrowRejectsInvalidFlags(t *testing.T) {
	for _, c := range []struct{ flag, message string }{
		{"--json", "--logs, --regions and --groups"}, {"--logs=10,0", "Logs is 0"}, {"--regions=1", "Regions is 1"}, {"--groups=-1", "Groups is -1"},
		{"--logs=1 --heartbeat=1m", "link.heartbeat"}, {"--logs=1 --brokers=2", "1, or from 3 to 9"}, {"--logs=1 --brokers=0", "Brokers is 0"},
	} {
		r := newCLI(nil).run(t.Context(), append([]string{"bench", "grow"}, strings.Fields(c.flag)...)...)
		if r.code != exitUsage {
			t.Errorf("%s: exit code %d", c.flag, r.code)
		}
		contains(t, r.err, c.message, "--help")
	}
}
