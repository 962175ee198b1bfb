package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/bench"
)

type benchFlags struct {
	bench.CompareConfig
	delay time.Duration
	mbit  int
	json  bool
}

func newBench(a *app) *cobra.Command {
	group := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark geomq on this machine",
		Long: `bench benchmarks geomq on this machine. Its commands start their own nodes and
do not use a running deployment.`,
		Example: "  geomq bench mirror",
	}
	asGroup(group)
	group.AddCommand(newBenchMirror(a), newBenchPublish(a), newBenchHA(a), newBenchGrow(a), newBenchTuning(a), newBenchClients(a), newBenchNative())
	return group
}

func newBenchMirror(a *app) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Compare replica catch-up with a JetStream mirror",
		Long: `mirror measures how fast an empty replica catches up with an origin that holds
many events. It alternates between a geomq link and a JetStream mirror over a
leafnode connection with s2 compression. Both run in this process, on the same
disk and through the same proxies: first without added latency, then with a
round-trip time of --delay.

Each side runs one warm-up round and then --rounds measured rounds. The ratio is
geomq's throughput divided by the mirror's, as the median over consecutive pairs
of rounds. Compare ratios, because absolute rates vary with the machine's load.

With --brokers, each round starts two new regions of separate processes, without
a warm-up. They are connected directly, unless --delay or --mbit is given. It
also measures idle cost, memory, and publishing while nothing is replicated.`,
		Example: `  geomq bench mirror
  geomq bench mirror --input events.ndjson.gz --events 100000 --json
  geomq bench mirror --brokers 3 --delay 80ms --mbit 20
  geomq bench mirror --rounds 1 --profile /tmp`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if usesProcesses(cmd) {
				return a.runComparison(cmd, &f, bench.CatchUpScenario)
			}
			f.Delays = []time.Duration{0}
			if f.delay != 0 {
				f.Delays = append(f.Delays, f.delay)
			}
			return a.runBench(cmd.Context(), &f, "mirror", bench.Mirror)
		},
	}
	f.add(cmd, "`N` events in the origin")
	f.addTopology(cmd, 0)
	cmd.Flags().DurationVar(&f.delay, "delay", 80*time.Millisecond, "round-trip time (`RTT`) of the second series, 0 skips it; with --brokers there is one series, without delay unless this flag is given")
	cmd.Flags().IntVar(&f.mbit, "mbit", 0, "`BANDWIDTH` between the regions in Mbit/s; 0 is unlimited (brokers run as separate processes)")
	return cmd
}

func newBenchPublish(a *app) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "publish",
		Short: "Compare publishing during replication with plain JetStream",
		Long: `publish measures one client that writes to a geomq region while a second region
replicates it. It alternates with a plain NATS server that has a JetStream
mirror on a leafnode. Up to 2,000 events are in flight. Everything runs in this
process.

Throughput is measured up to the last acknowledgement. CPU time and bytes are
measured until the replica has everything, including seals. Rounds and the ratio
are as in geomq bench mirror.

With --brokers, the brokers are separate processes, and throughput is measured
until the replica has every message. It also measures idle cost, memory, and the
latency to a consumer in the other region.`,
		Example: `  geomq bench publish
  geomq bench publish --input events.ndjson.gz --events 100000 --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if usesProcesses(cmd) {
				return a.runComparison(cmd, &f, bench.PublishScenario)
			}
			f.Delays = []time.Duration{0}
			return a.runBench(cmd.Context(), &f, "publish", bench.Publish)
		},
	}
	f.add(cmd, "`N` events in each round")
	f.addTopology(cmd, 0)
	return cmd
}

// add registers the flags that all comparisons with JetStream share.
func (f *benchFlags) add(cmd *cobra.Command, events string) {
	cmd.Flags().IntVar(&f.Events, "events", 200_000, events)
	cmd.Flags().StringVar(&f.Input, "input", "", "NDJSON `FILE` of events, optionally gzipped; repeated with variations if too short (default: synthetic events)")
	cmd.Flags().IntVar(&f.Rounds, "rounds", 5, "`N` rounds of each side")
	cmd.Flags().StringVar(&f.Dir, "dir", "", "`DIR` for temporary data (default: the system's temporary directory)")
	cmd.Flags().StringVar(&f.Profiles, "profile", "", "existing `DIR` for a CPU profile of every round; refused if brokers run as separate processes, as with --brokers")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the results as one JSON object")
}

func (a *app) runBench(ctx context.Context, f *benchFlags, name string, measure func(context.Context, bench.Config) (*bench.Report, error)) error {
	f.Progress = func(line string) { a.notice("%s", line) }
	report, err := measure(ctx, f.Config)
	if err != nil {
		return benchError(err)
	}
	if f.json {
		return a.printJSON(benchDocument(name, report))
	}
	return a.printLines(a.benchLines(report))
}

// benchError turns an invalid benchmark configuration into a usage error.
func benchError(err error) error {
	if errors.Is(err, bench.ErrConfig) {
		return &usageError{err}
	}
	return err
}

// benchLines returns a table of all rounds and a summary.
func (a *app) benchLines(r *bench.Report) []string {
	t := term.NewTable(
		term.Column{Title: "ROUND TRIP"}, term.Column{Title: "ROUND", Right: true}, term.Column{Title: "SIDE"},
		term.Column{Title: "DURATION", Right: true}, term.Column{Title: "ENTRIES/S", Right: true},
		term.Column{Title: "CPU", Right: true}, term.Column{Title: "WIRE B/ENTRY", Right: true},
	)
	var results []string
	for i := range r.Series {
		s := &r.Series[i]
		for _, round := range s.Rounds {
			number := fmt.Sprint(round.Number)
			if round.WarmUp() {
				number = "warm-up"
			}
			t.Row(term.Text(s.Delay.String()), term.Text(number), term.Text(round.Side), term.Text(term.Duration(round.Took)),
				term.Text(term.Count(uint64(round.PerSecond))),
				term.Text(term.Duration(round.Processor)), term.Text(fmt.Sprintf("%.1f", round.WirePerEntry)))
		}
		results = append(results, fmt.Sprintf("round trip %s: ratio %.2f; geomq %s; mirror %s",
			s.Delay, s.Ratio(), benchSide(s, bench.Geomq), benchSide(s, bench.Native)))
	}
	lines := append(t.Lines(a.out), "")
	lines = append(lines, results...)
	return append(lines, fmt.Sprintf("%s events of %.0f B on average; %s", thousands(r.Events), r.MeanBytes, machine()), "$ "+commandLine())
}

func benchSide(s *bench.Series, side string) string {
	return fmt.Sprintf("%s entries/s, %s of CPU, %.1f B on the wire each",
		term.Count(uint64(s.PerSecond(side))), term.Duration(s.Processor(side)), s.WirePerEntry(side))
}

// machine describes the machine that ran the benchmark.
func machine() string {
	return fmt.Sprintf("%s, %s/%s", plural(runtime.GOMAXPROCS(0), "core"), runtime.GOOS, runtime.GOARCH) + ", " + runtime.Version()
}

// machineDocument is the JSON form of machine.
func machineDocument() map[string]any {
	return map[string]any{"cores": runtime.GOMAXPROCS(0), "os": runtime.GOOS, "arch": runtime.GOARCH, "go": runtime.Version()}
}

func commandLine() string { return strings.Join(append([]string{"geomq"}, os.Args[1:]...), " ") }

// benchRound is the JSON form of a round.
type benchRound struct {
	Side         string  `json:"side"`
	Round        int     `json:"round"`
	WarmUp       bool    `json:"warm_up"`
	Seconds      float64 `json:"seconds"`
	PerSecond    float64 `json:"entries_per_second"`
	Processor    float64 `json:"cpu_seconds"`
	WirePerEntry float64 `json:"wire_bytes_per_entry"`
}

// benchDocument has "ratio" for the series without delay and e.g. "ratio_80ms"
// for the other.
func benchDocument(name string, r *bench.Report) map[string]any {
	doc := map[string]any{
		"bench": name, "events": r.Events, "mean_bytes": rounded(r.MeanBytes, 1),
		"machine": machineDocument(),
		"command": commandLine(),
	}
	var series []map[string]any
	for i := range r.Series {
		s := &r.Series[i]
		if s.Delay == 0 {
			doc["ratio"] = rounded(s.Ratio(), 3)
			doc["wire_bytes_per_entry"] = rounded(s.WirePerEntry(bench.Geomq), 1)
			doc["native_wire_bytes_per_entry"] = rounded(s.WirePerEntry(bench.Native), 1)
		} else {
			doc["ratio_"+s.Delay.String()] = rounded(s.Ratio(), 3)
		}
		series = append(series, map[string]any{
			"delay_seconds": s.Delay.Seconds(), "ratio": rounded(s.Ratio(), 3), "rounds": benchRounds(s),
			"geomq_entries_per_second":  math.Round(s.PerSecond(bench.Geomq)),
			"native_entries_per_second": math.Round(s.PerSecond(bench.Native)),
			"geomq_cpu_seconds":         rounded(s.Processor(bench.Geomq).Seconds(), 3),
			"native_cpu_seconds":        rounded(s.Processor(bench.Native).Seconds(), 3),
		})
	}
	doc["series"] = series
	return doc
}

func benchRounds(s *bench.Series) []benchRound {
	var rounds []benchRound
	for _, r := range s.Rounds {
		rounds = append(rounds, benchRound{
			Side: r.Side, Round: r.Number, WarmUp: r.WarmUp(), Seconds: rounded(r.Took.Seconds(), 4),
			PerSecond: math.Round(r.PerSecond), Processor: rounded(r.Processor.Seconds(), 3), WirePerEntry: rounded(r.WirePerEntry, 1),
		})
	}
	return rounds
}

func rounded(v float64, digits int) float64 {
	scale := math.Pow10(digits)
	return math.Round(v*scale) / scale
}
