package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/internal/tool/bench"
)

type benchHAFlags struct {
	bench.HAConfig
	modes []string
	json  bool
}

func newBenchHA(a *app) *cobra.Command {
	var f benchHAFlags
	cmd := &cobra.Command{
		Use:   "ha",
		Short: "Measure throughput and failover time of each mode by killing masters",
		Long: `ha starts a region for each combination of mode and flush: brokers as separate
processes on loopback with default settings, a gateway, and one plain NATS
client. It measures peak throughput, and the acknowledgement latency at --rate.
Then it kills the log's master --kills times, and measures the time until a new
message is acknowledged (FIRST ACK). Finally it checks that every acknowledged
message is still there.

  single        The broker is restarted immediately; FIRST ACK includes that.
  multi-master  Three brokers have one queue each. FIRST ACK is the time until
                both survivors have acknowledged a new message. The killed
                broker is then restarted; ALL QUEUES is the time until its
                queue resumes too.
  async         A master, a slave, and a remote witness without data. Messages
                that the slave was missing are LOST from the log, and appear in
                the old master's LEDGER when it returns.
  sync          Three brokers store each message by quorum.

Processes and data are removed at the end, even after Ctrl-C. The exit code is 1
if an acknowledged message is neither in the log nor in a ledger.`,
		Example: `  geomq bench ha
  geomq bench ha --mode sync --kills 10 --json
  geomq bench ha --mode sync --stop`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := a.cancelOnHangup(cmd.Context())
			defer stop()
			return a.runBenchHA(ctx, &f)
		},
	}
	cmd.Flags().StringSliceVar(&f.modes, "mode", nil, "`MODES` to measure (default: "+strings.Join(modeNames(), ",")+")")
	cmd.Flags().IntVar(&f.Kills, "kills", 5, "`N` masters to kill for each combination of mode and flush")
	cmd.Flags().BoolVar(&f.Stop, "stop", false, "suspend masters for 10 s with their connections open, instead of killing them")
	cmd.Flags().IntVar(&f.Rate, "rate", 2000, "`N` publishes per second while masters are killed")
	cmd.Flags().DurationVar(&f.Burst, "burst", 3*time.Second, "`TIME` to publish at full speed")
	cmd.Flags().StringVar(&f.Dir, "dir", "", "`DIR` for temporary data (default: the system's temporary directory)")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the results as one JSON object")
	ignoreCase(cmd, "mode")
	return cmd
}

func modeNames() []string {
	var names []string
	for _, mode := range bench.HAModes() {
		names = append(names, string(mode))
	}
	return names
}

func (a *app) runBenchHA(ctx context.Context, f *benchHAFlags) error {
	for _, mode := range f.modes {
		f.Modes = append(f.Modes, configs.Mode(mode))
	}
	var err error
	if f.Program, err = os.Executable(); err != nil {
		return err
	}
	f.Progress = func(line string) { a.notice("%s", line) }
	rows, err := bench.HA(ctx, f.HAConfig)
	if errors.Is(err, bench.ErrConfig) {
		return &usageError{err}
	}
	if err != nil && len(rows) == 0 {
		return err
	}
	if f.json { // partial results are printed even after an error
		err = errors.Join(err, a.printJSON(benchHADocument(rows)))
	} else {
		err = errors.Join(err, a.printLines(a.benchHALines(rows)))
	}
	if lost := slices.IndexFunc(rows, func(r bench.HARow) bool { return r.Lost > r.Ledger }); err == nil && lost >= 0 {
		r := rows[lost]
		err = fmt.Errorf("mode %s with flush %s has %d acknowledged messages that are neither in the log nor in a ledger", r.Mode, r.Flush, r.Lost-r.Ledger)
	}
	return err
}

func (a *app) benchHALines(rows []bench.HARow) []string {
	t := term.NewTable(
		term.Column{Title: "MODE"}, term.Column{Title: "FLUSH"}, term.Column{Title: "PUBLISHES/S", Right: true},
		term.Column{Title: "AT RATE", Right: true}, term.Column{Title: "ACK P50", Right: true}, term.Column{Title: "ACK P99", Right: true},
		term.Column{Title: "FIRST ACK", Right: true}, term.Column{Title: "MIN-MAX"}, term.Column{Title: "ALL QUEUES", Right: true},
		term.Column{Title: "KILLS", Right: true}, term.Column{Title: "ACKED", Right: true}, term.Column{Title: "LOST", Right: true},
		term.Column{Title: "LEDGER", Right: true},
	)
	for _, r := range rows {
		t.Row(term.Text(string(r.Mode)), term.Text(string(r.Flush)), term.Text(term.Count(uint64(r.PerSecond))),
			term.Text(term.Count(uint64(r.Rate))), term.Text(term.Duration(r.P50)), term.Text(term.Duration(r.P99)), term.Text(term.Duration(bench.Median(r.FirstAcks))),
			term.Text(term.Duration(slices.Min(r.FirstAcks))+" - "+term.Duration(slices.Max(r.FirstAcks))), term.Text(term.Duration(bench.Median(r.AllQueues))),
			term.Text(fmt.Sprint(len(r.FirstAcks))), term.Text(term.Count(uint64(r.Acked))), term.Text(term.Count(uint64(r.Lost))), term.Text(term.Count(uint64(r.Ledger))))
	}
	return append(t.Lines(a.out), "", machine(), "$ "+commandLine())
}

// benchHARow is the JSON form of a row.
type benchHARow struct {
	Mode      configs.Mode  `json:"mode"`
	Flush     configs.Flush `json:"flush"`
	PerSecond float64       `json:"publishes_per_s"`
	Rate      int           `json:"rate"`
	P50       float64       `json:"ack_p50_ms"`
	P99       float64       `json:"ack_p99_ms"`
	FirstAck  float64       `json:"first_ack_s"`
	Each      []float64     `json:"first_acks_s"`
	AllQueues float64       `json:"all_queues_s"`
	Failed    int           `json:"failed_publishes"`
	Acked     int           `json:"acked"`
	Lost      int           `json:"lost"`
	Ledger    int           `json:"lost_in_ledger"`
	Kills     int           `json:"kills"`
}

func benchHADocument(rows []bench.HARow) map[string]any {
	documents := []benchHARow{}
	for _, r := range rows {
		d := benchHARow{
			Mode: r.Mode, Flush: r.Flush, PerSecond: rounded(r.PerSecond, 0), Rate: r.Rate,
			P50: rounded(1000*r.P50.Seconds(), 3), P99: rounded(1000*r.P99.Seconds(), 3), FirstAck: rounded(bench.Median(r.FirstAcks).Seconds(), 3),
			AllQueues: rounded(bench.Median(r.AllQueues).Seconds(), 3),
			Failed:    r.Failed, Acked: r.Acked, Lost: r.Lost, Ledger: r.Ledger, Kills: len(r.FirstAcks),
		}
		for _, took := range r.FirstAcks {
			d.Each = append(d.Each, rounded(took.Seconds(), 3))
		}
		documents = append(documents, d)
	}
	return map[string]any{
		"bench": "ha", "rows": documents, "command": commandLine(),
		"machine": machineDocument(),
	}
}
