package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/bench"
)

type benchGrowFlags struct {
	bench.GrowConfig
	logs, regions, groups []int
	json                  bool
}

func newBenchGrow(a *app) *cobra.Command {
	var f benchGrowFlags
	cmd := &cobra.Command{
		Use:   "grow",
		Short: "Measure how cost scales with logs, regions and consumer groups",
		Long: `grow starts a series of deployments of increasing size. Each broker is a
separate process on loopback, with default settings. It plots one curve for each
of --logs, --regions and --groups. The dimensions that do not vary stay at 2
regions, 1 log and no groups. Groups are spread over 20 logs.

  START    time from launch until every node is ready, every link is running
           and geomq status reports no problems
  CREATE   time to create the groups, 16 at a time
  RESTART  like START, for one node that restarts with its data after kill -9
  STATUS   latency of geomq status, median of 5; METRICS is that of /metrics
  MEMORY   resident memory of the largest node
  IDLE     CPU usage of all nodes together when idle, in percent of one core

Each bar shows the growth since the previous point: n^1.0 is linear, and a
higher exponent is superlinear. Processes and data are removed at the end, even
after Ctrl-C.`,
		Example: `  geomq bench grow --logs 10,100,400,1000
  geomq bench grow --logs 1,10,50 --brokers 3
  geomq bench grow --regions 2,4,8,16
  geomq bench grow --groups 10,100,1000 --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := a.cancelOnHangup(cmd.Context())
			defer stop()
			return a.runBenchGrow(ctx, &f)
		},
	}
	cmd.Flags().IntSliceVar(&f.logs, "logs", nil, "comma-separated `NUMBERS` of logs")
	cmd.Flags().IntSliceVar(&f.regions, "regions", nil, "`NUMBERS` of regions")
	cmd.Flags().IntSliceVar(&f.groups, "groups", nil, "`NUMBERS` of consumer groups")
	cmd.Flags().IntVar(&f.Brokers, "brokers", 1, "`NUMBER` of brokers in each region: 1, or 3 to 9 for a cluster with mode: sync")
	cmd.Flags().DurationVar(&f.Heartbeat, "heartbeat", 0, "link.heartbeat of all nodes, a `TIME` from 100ms to 10s; 0 is the default, 1s")
	cmd.Flags().StringVar(&f.Dir, "dir", "", "`DIR` for temporary data (default: the system's temporary directory)")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the results as one JSON object")
	return cmd
}

// growCurve is one varying dimension and its measured points.
type growCurve struct {
	of     string
	counts []int
	points []bench.GrowPoint
}

func (f *benchGrowFlags) curves() (curves []growCurve) {
	for _, c := range []growCurve{{of: "logs", counts: f.logs}, {of: "regions", counts: f.regions}, {of: "groups", counts: f.groups}} {
		for _, n := range c.counts {
			size := bench.GrowSize{Regions: 2, Logs: 1}
			switch c.of {
			case "logs":
				size.Logs = n
			case "regions":
				size.Regions = n
			case "groups":
				size.Logs, size.Groups = 20, n
			}
			f.Sizes = append(f.Sizes, size)
		}
		if len(c.counts) > 0 {
			curves = append(curves, c)
		}
	}
	return curves
}

func (a *app) runBenchGrow(ctx context.Context, f *benchGrowFlags) error {
	curves := f.curves()
	if len(curves) == 0 {
		return usagef("specify at least one of --logs, --regions and --groups")
	}
	var err error
	if f.Program, err = os.Executable(); err != nil {
		return err
	}
	f.Progress = func(line string) { a.notice("%s", line) }
	points, err := bench.Grow(ctx, f.GrowConfig)
	if errors.Is(err, bench.ErrConfig) {
		return &usageError{err}
	}
	if len(points) == 0 {
		return err
	}
	if f.json { // partial results are printed even after an error
		return errors.Join(err, a.printJSON(benchGrowDocument(points)))
	}
	for i := range curves {
		n := min(len(points), len(curves[i].counts))
		curves[i].points, points = points[:n], points[n:]
	}
	return errors.Join(err, a.printLines(a.benchGrowLines(curves)))
}

// growMeasure is one metric of a point.
type growMeasure struct {
	title string
	value func(*bench.GrowPoint) float64
	text  func(*bench.GrowPoint) string
}

func growTime(title string, of func(*bench.GrowPoint) time.Duration) growMeasure {
	return growMeasure{title, func(p *bench.GrowPoint) float64 { return of(p).Seconds() }, func(p *bench.GrowPoint) string { return term.Duration(of(p)) }}
}

var growMeasures = []growMeasure{
	growTime("START", func(p *bench.GrowPoint) time.Duration { return p.Start }),
	growTime("CREATE", func(p *bench.GrowPoint) time.Duration { return p.Create }),
	growTime("RESTART", func(p *bench.GrowPoint) time.Duration { return p.Restart }),
	growTime("STATUS", func(p *bench.GrowPoint) time.Duration { return p.Status }),
	growTime("METRICS", func(p *bench.GrowPoint) time.Duration { return p.Metrics }),
	{"MEMORY", func(p *bench.GrowPoint) float64 { return float64(p.Memory) }, func(p *bench.GrowPoint) string { return term.Bytes(p.Memory) }},
	{"IDLE", func(p *bench.GrowPoint) float64 { return p.Idle }, func(p *bench.GrowPoint) string { return fmt.Sprintf("%.1f %%", 100*p.Idle) }},
}

// measures returns the metrics for which the curve has data.
func (c *growCurve) measures() []growMeasure {
	return slices.DeleteFunc(slices.Clone(growMeasures), func(m growMeasure) bool {
		return !slices.ContainsFunc(c.points, func(p bench.GrowPoint) bool { return m.value(&p) > 0 })
	})
}

// benchGrowLines returns a table of all results and a chart for each metric.
func (a *app) benchGrowLines(curves []growCurve) (lines []string) {
	for _, c := range curves {
		columns := []term.Column{{Title: strings.ToUpper(c.of), Right: true}}
		for _, m := range c.measures() {
			columns = append(columns, term.Column{Title: m.title, Right: true})
		}
		t := term.NewTable(columns...)
		for i := range c.points {
			row := []term.Cell{term.Text(fmt.Sprint(c.counts[i]))}
			for _, m := range c.measures() {
				row = append(row, term.Text(m.text(&c.points[i])))
			}
			t.Row(row...)
		}
		if t.Len() == 0 {
			continue
		}
		lines = append(append(lines, t.Lines(a.out)...), "")
		for _, m := range c.measures() {
			lines = append(lines, c.draw(m)...)
		}
	}
	return append(lines, machine(), "$ "+commandLine())
}

// draw returns a bar for each point, with the growth since the previous one.
func (c *growCurve) draw(m growMeasure) []string {
	const width = 40
	limit := 0.0
	for i := range c.points {
		limit = max(limit, m.value(&c.points[i]))
	}
	lines := []string{m.title + " by " + c.of}
	for i := range c.points {
		v := m.value(&c.points[i])
		line := fmt.Sprintf("%6d %9s %s", c.counts[i], m.text(&c.points[i]), strings.Repeat("#", int(math.Ceil(width*v/limit))))
		if i > 0 {
			if before := m.value(&c.points[i-1]); before > 0 && v > 0 && c.counts[i] != c.counts[i-1] {
				line += fmt.Sprintf(" n^%.1f", math.Log(v/before)/math.Log(float64(c.counts[i])/float64(c.counts[i-1])))
			}
		}
		lines = append(lines, line)
	}
	return append(lines, "")
}

// benchGrowPoint is the JSON form of a point.
type benchGrowPoint struct {
	Regions int     `json:"regions"`
	Logs    int     `json:"logs"`
	Groups  int     `json:"groups"`
	Start   float64 `json:"start_s"`
	Create  float64 `json:"create_groups_s"`
	Restart float64 `json:"restart_s"`
	Status  float64 `json:"status_s"`
	Metrics float64 `json:"metrics_s"`
	Memory  uint64  `json:"memory_bytes"`
	Idle    float64 `json:"idle_cores"`
}

func benchGrowDocument(points []bench.GrowPoint) map[string]any {
	documents := []benchGrowPoint{}
	for _, p := range points {
		documents = append(documents, benchGrowPoint{
			Regions: p.Regions, Logs: p.Logs, Groups: p.Groups, Start: rounded(p.Start.Seconds(), 3), Create: rounded(p.Create.Seconds(), 3),
			Restart: rounded(p.Restart.Seconds(), 3), Status: rounded(p.Status.Seconds(), 4), Metrics: rounded(p.Metrics.Seconds(), 4),
			Memory: p.Memory, Idle: rounded(p.Idle, 4),
		})
	}
	return map[string]any{
		"bench": "grow", "points": documents, "command": commandLine(),
		"machine": machineDocument(),
	}
}
