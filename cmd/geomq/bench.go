package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/internal/tool/bench"
)

type benchFlags struct {
	bench.Config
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
	group.AddCommand(newBenchMirror(a), newBenchHA(a), newBenchGrow(a), newBenchTuning(a), newBenchClients(a), newBenchNative())
	return group
}

func newBenchMirror(a *app) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Compare replica catch-up with a JetStream mirror",
		Long: `mirror measures how fast an empty replica catches up with an origin that holds
many events. It alternates between a geomq link and a JetStream mirror over a
leafnode connection with s2 compression. It also measures publishing, without
replication and until it is replicated, and, on Linux, CPU time, memory and
idle cost.

Each round starts two new regions of separate processes with TLS. They are
connected directly, unless --delay or --mbit is given. With either, even if it
is 0, they are connected through proxies that count the bytes on the wire.

The ratio is geomq's result divided by that of NATS, as the median over pairs of
rounds. Compare ratios, because absolute rates vary with the machine's load.`,
		Example: `  geomq bench mirror
  geomq bench mirror --input events.ndjson.gz --events 100000 --json
  geomq bench mirror --brokers 3 --delay 80ms --mbit 20`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			bandwidth, err := bytesPerSecond(f.mbit)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("delay") || cmd.Flags().Changed("mbit") {
				f.Network = &bench.Network{RoundTrip: f.delay, Bandwidth: bandwidth}
			}
			return a.runComparison(cmd, &f, bench.CatchUpScenario)
		},
	}
	f.add(cmd, "`N` events in the origin")
	f.addTopology(cmd)
	cmd.Flags().DurationVar(&f.delay, "delay", 0, "round-trip time (`RTT`) between the regions")
	cmd.Flags().IntVar(&f.mbit, "mbit", 0, "`BANDWIDTH` between the regions in Mbit/s; 0 is unlimited")
	return cmd
}

// add registers the flags that all comparisons share.
func (f *benchFlags) add(cmd *cobra.Command, events string) {
	cmd.Flags().IntVar(&f.Events, "events", 200_000, events)
	cmd.Flags().StringVar(&f.Input, "input", "", "NDJSON `FILE` of events, optionally gzipped; repeated with variations if too short (default: synthetic events)")
	cmd.Flags().IntVar(&f.Rounds, "rounds", 5, "`N` rounds of each side")
	cmd.Flags().StringVar(&f.Dir, "dir", "", "`DIR` for temporary data (default: the system's temporary directory)")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the results as one JSON object")
}

// complete sets the parts of the configuration that no flag gives.
func (f *benchFlags) complete(a *app) (err error) {
	f.Progress = func(line string) { a.notice("%s", line) }
	f.Program, err = os.Executable()
	return err
}

// benchError turns an invalid benchmark configuration into a usage error.
func benchError(err error) error {
	if errors.Is(err, bench.ErrConfig) {
		return &usageError{err}
	}
	return err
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

func rounded(v float64, digits int) float64 {
	scale := math.Pow10(digits)
	return math.Round(v*scale) / scale
}
