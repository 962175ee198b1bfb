package main

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/bench"
)

func newBenchClients(a *app) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "clients",
		Short: "Compare concurrent producers and consumer groups with plain JetStream",
		Long: `clients measures a producer that waits for each acknowledgement, and then 256 of
them: without replication, with it, and with a confirmation from the other
region. It then consumes the messages through a group. Each step runs for up
to 2 s. It alternates with plain NATS servers, as geomq bench mirror does.`,
		Example: `  geomq bench clients
  geomq bench clients --sync --input events.ndjson.gz`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runComparison(cmd, &f, bench.ClientScenario) },
	}
	f.add(cmd, "`N` different events")
	f.addTopology(cmd)
	return cmd
}

func newBenchNative() *cobra.Command {
	return &cobra.Command{
		Use:     bench.NativeCommand + " FILE",
		Short:   "Run a plain NATS server, the baseline of benchmarks",
		Long:    "nats-server runs the embedded NATS server without geomq. Benchmarks start it.",
		Example: "  geomq bench nats-server server.conf",
		Hidden:  true,
		Args:    arguments("FILE"),
		RunE:    func(cmd *cobra.Command, args []string) error { return bench.ServeNative(cmd.Context(), args[0]) },
	}
}

// addTopology registers the flags that shape the two regions.
func (f *benchFlags) addTopology(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.Brokers, "brokers", 1, "`N` brokers per region, 1 or 3")
	cmd.Flags().IntVar(&f.Logs, "logs", 1, "`N` logs, up to 100; all but one stay idle")
	cmd.Flags().BoolVar(&f.Sync, "sync", false, "fsync messages before acknowledging them")
}

// bytesPerSecond converts a value of the flag --mbit.
func bytesPerSecond(mbit int) (int, error) {
	if mbit < 0 || mbit > 100_000 {
		return 0, usagef("--mbit must be between 1 and 100000, or 0 for no limit")
	}
	return mbit * 1e6 / 8, nil
}

func (a *app) runComparison(cmd *cobra.Command, f *benchFlags, scenario bench.Scenario) error {
	if err := f.complete(a); err != nil {
		return err
	}
	result, err := bench.Compare(cmd.Context(), f.Config, scenario)
	if err != nil {
		return benchError(err)
	}
	if f.json {
		return a.printJSON(comparisonDocument(cmd.Name(), f, result))
	}
	t := term.NewTable(term.Column{Title: "MEASUREMENT"}, term.Column{Title: "UNIT"},
		term.Column{Title: "GEOMQ", Right: true}, term.Column{Title: "NATS", Right: true}, term.Column{Title: "RATIO", Right: true})
	for _, m := range result.Metrics {
		native, ratio := "-", "-"
		if r, ok := m.Ratio(); ok {
			native, ratio = formatMetric(m.Median(bench.Native)), fmt.Sprintf("%.2f", r)
		}
		t.Row(term.Text(m.Name), term.Text(m.Unit), term.Text(formatMetric(m.Median(bench.Geomq))), term.Text(native), term.Text(ratio))
	}
	return a.printLines(append(t.Lines(a.out), "",
		fmt.Sprintf("medians of %s; 2 regions of %s; CPU and memory are totals of all brokers", plural(f.Rounds, "pair"), plural(f.Brokers, "broker")),
		fmt.Sprintf("%s events of %.0f B on average; %s", thousands(f.Events), result.MeanBytes, machine()), "$ "+commandLine()))
}

func formatMetric(value float64) string {
	if value < 100 {
		return fmt.Sprintf("%.1f", value)
	}
	return term.Count(uint64(value))
}

func comparisonDocument(name string, f *benchFlags, result *bench.Comparison) map[string]any {
	var metrics []map[string]any
	for _, m := range result.Metrics {
		doc := map[string]any{"name": m.Name, "unit": m.Unit, "geomq": rounded(m.Median(bench.Geomq), 2), "rounds": m.Values}
		if ratio, ok := m.Ratio(); ok {
			doc["native"], doc["ratio"] = rounded(m.Median(bench.Native), 2), rounded(ratio, 3)
		}
		metrics = append(metrics, doc)
	}
	network := cmp.Or(f.Network, &bench.Network{})
	return map[string]any{
		"bench": name, "brokers": f.Brokers, "logs": f.Logs, "sync": f.Sync, "events": f.Events, "mean_bytes": rounded(result.MeanBytes, 1),
		"delay_seconds": network.RoundTrip.Seconds(), "bytes_per_second": network.Bandwidth, "metrics": metrics, "machine": machineDocument(), "command": commandLine(),
	}
}
