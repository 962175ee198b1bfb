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
	f.Brokers, f.Logs = 1, 1
	var delays []time.Duration
	var mbits []int
	cmd := &cobra.Command{
		Use:   "tuning",
		Short: "Find the best link settings for a network path",
		Long: `tuning measures replica catch-up over simulated networks with various latencies
and bandwidths. It varies one link setting at a time and reports the best one.
Compare results within one row, because absolute rates vary with the machine's
load. Every round of every setting starts two new regions, so name your own path
with --delay and --mbit to save time.`,
		Example: `  geomq bench tuning --delay 80ms --mbit 100
  geomq bench tuning --input events.ndjson.gz --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var networks []bench.Network
			for _, n := range mbits {
				rate, err := bytesPerSecond(n)
				if err != nil {
					return err
				}
				for _, delay := range delays {
					networks = append(networks, bench.Network{RoundTrip: delay, Bandwidth: rate})
				}
			}
			if err := f.complete(a); err != nil {
				return err
			}
			results, err := bench.Tuning(cmd.Context(), f.Config, networks)
			if err != nil {
				return benchError(err)
			}
			if f.json {
				return a.printJSON(tuningDocument(f.Events, results))
			}
			return a.printLines(append(tuningTable(results).Lines(a.out), "", machine(), "$ "+commandLine()))
		},
	}
	f.add(cmd, "`N` events in the origin")
	cmd.Flags().DurationSliceVar(&delays, "delay", []time.Duration{time.Millisecond, 80 * time.Millisecond, 200 * time.Millisecond}, "comma-separated round-trip times (`RTTS`) to simulate")
	cmd.Flags().IntSliceVar(&mbits, "mbit", []int{100, 0}, "`BANDWIDTHS` to simulate, in Mbit/s; 0 is unlimited")
	return cmd
}

func tuningTable(results []bench.TuningResult) *term.Table {
	t := term.NewTable(term.Column{Title: "ROUND TRIP"}, term.Column{Title: "BANDWIDTH"}, term.Column{Title: "DEFAULTS", Right: true},
		term.Column{Title: "BEST", Right: true}, term.Column{Title: "SETTING"}, term.Column{Title: "DEFAULTS/BEST", Right: true})
	for _, r := range results {
		best, ratio := r.Best()
		t.Row(term.Text(r.RoundTrip.String()), term.Text(bench.FormatBandwidth(r.Bandwidth)), term.Text(term.Count(uint64(r.PerSecond[bench.DefaultVariant]))),
			term.Text(term.Count(uint64(r.PerSecond[best]))), term.Text(best), term.Text(fmt.Sprintf("%.0f %%", 100*ratio)))
	}
	return t
}

func tuningDocument(events int, results []bench.TuningResult) map[string]any {
	var paths []map[string]any
	for _, r := range results {
		best, ratio := r.Best()
		rates := map[string]float64{}
		for variant, rate := range r.PerSecond {
			rates[variant] = math.Round(rate)
		}
		paths = append(paths, map[string]any{"delay_seconds": r.RoundTrip.Seconds(), "bytes_per_second": r.Bandwidth, "best": best, "ratio": rounded(ratio, 3), "entries_per_second": rates})
	}
	return map[string]any{"bench": "tuning", "events": events, "machine": machineDocument(), "command": commandLine(), "paths": paths}
}
