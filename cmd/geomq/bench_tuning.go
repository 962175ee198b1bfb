package main

import (
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/bench"
)

func newBenchTuning(a *app) *cobra.Command {
	var f benchFlags
	var mbits []int
	cmd := &cobra.Command{
		Use:   "tuning",
		Short: "Find the best link settings for a network path",
		Long: `tuning measures replica catch-up over simulated networks with various latencies
and bandwidths. It varies one link setting at a time and reports the best one.
Compare results within one row, because absolute rates vary with the machine's
load.`,
		Example: `  geomq bench tuning --delay 80ms --mbit 100
  geomq bench tuning --input events.ndjson.gz --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var rates []int
			for _, n := range mbits {
				rate, err := bytesPerSecond(n)
				if err != nil {
					return err
				}
				rates = append(rates, rate)
			}
			f.Progress = func(line string) { a.notice("%s", line) }
			report, err := bench.Tuning(cmd.Context(), f.Config, rates)
			if err != nil {
				return benchError(err)
			}
			if f.json {
				return a.printJSON(tuningDocument(report))
			}
			return a.printLines(append(tuningTable(report).Lines(a.out), "", machine(), "$ "+commandLine()))
		},
	}
	f.add(cmd, "`N` events in the origin")
	cmd.Flags().DurationSliceVar(&f.Delays, "delay", []time.Duration{time.Millisecond, 80 * time.Millisecond, 200 * time.Millisecond}, "comma-separated round-trip times (`RTTS`) to simulate")
	cmd.Flags().IntSliceVar(&mbits, "mbit", []int{100, 0}, "`BANDWIDTHS` to simulate, in Mbit/s; 0 is unlimited")
	return cmd
}

func tuningTable(r *bench.Report) *term.Table {
	t := term.NewTable(term.Column{Title: "ROUND TRIP"}, term.Column{Title: "BANDWIDTH"}, term.Column{Title: "DEFAULTS", Right: true},
		term.Column{Title: "BEST", Right: true}, term.Column{Title: "SETTING"}, term.Column{Title: "DEFAULTS/BEST", Right: true})
	for i := range r.Series {
		s := &r.Series[i]
		best, ratio := s.Best()
		t.Row(term.Text(s.Delay.String()), term.Text(bench.FormatBandwidth(s.Rate)), term.Text(term.Count(uint64(s.PerSecond(bench.DefaultVariant)))),
			term.Text(term.Count(uint64(s.PerSecond(best)))), term.Text(best), term.Text(fmt.Sprintf("%.0f %%", 100*ratio)))
	}
	return t
}

func tuningDocument(r *bench.Report) map[string]any {
	var paths []map[string]any
	for i := range r.Series {
		s := &r.Series[i]
		best, ratio := s.Best()
		rates := map[string]float64{}
		for _, round := range s.Rounds {
			rates[round.Side] = math.Round(s.PerSecond(round.Side))
		}
		paths = append(paths, map[string]any{"delay_seconds": s.Delay.Seconds(), "bytes_per_second": s.Rate, "best": best, "ratio": rounded(ratio, 3), "entries_per_second": rates})
	}
	return map[string]any{"bench": "tuning", "events": r.Events, "machine": machineDocument(), "command": commandLine(), "paths": paths}
}
