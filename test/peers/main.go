package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"geomq/configs"
	"geomq/internal/tool/lab"
)

// A comparison produces one table.
type comparison struct {
	name  string
	title string
	run   func(context.Context, *session) error
}

var comparisons = []comparison{
	{"rocketmq-async", "RocketMQ's Java client, asynchronous flush", compareRocketMQ(configs.FlushAsync, 1)},
	{"rocketmq-sync", "RocketMQ's Java client, synchronous flush", compareRocketMQ(configs.FlushSync, 1)},
	{"rocketmq-replicated", "RocketMQ's Java client, three copies", compareRocketMQ(configs.FlushAsync, 3)},
	{"kafka", "Replication between two regions", compareReplication},
	{"nats", "A durable consumer on `ORDERS`", compareDurableConsumers(1)},
	{"nats-replicated", "A durable consumer on `ORDERS`, three copies", compareDurableConsumers(3)},
	{"nats-synced", "A lone publisher, with `sync_interval: always`", compareLonePublishers(1)},
	{"nats-synced-replicated", "A lone publisher, with `sync_interval: always` and three copies", compareLonePublishers(3)},
	{"groups", "Many consumer groups on three brokers", compareGroups},
	{"backlog", "Many filtered groups on a backlog", compareBacklogs},
	{"logs", "Many logs on three brokers", compareLogs},
	{"slow-disk", "Many busy logs on three brokers, with syncs of 5 ms", compareSlowDisks},
	{"operations", "Operations, and unusual messages", compareOperations},
	{"gateway", "Mutual TLS through a gateway", compareGateways},
	{"steady", "A link at a steady 1,000 events/s", compareSteadyLinks},
	{"volume", "RocketMQ sends as the log grows", compareVolume},
	{"engine", "The storage engine, one broker", compareEngine(1)},
	{"engine-replicated", "The storage engine, three brokers", compareEngine(3)},
	{"engine-idle", "The storage engine, idle parts on three brokers", measureIdleEngine},
}

const (
	// minEvents gives every measurement some messages, and a backlog that exceeds catchUpThreshold.
	minEvents = 1000
	// minLoadedEvents keeps a short run from repeating events within a link's compression window.
	minLoadedEvents = 30_000
)

// options are the command's flags.
type options struct {
	comparisons []comparison
	input       string
	events      int
	volume      int
	groups      int
	logs        int
	queues      int
	history     int
	rest        time.Duration
	rounds      int
	warmUp      int
	pause       time.Duration
	geomq       string
	baseline    string
	alone       bool
	tls         bool
	heap        string
	profiles    string
	dir         string
}

func main() {
	o, err := parseOptions(os.Args[1:], os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err == nil {
		// The servers have their own process groups, so they would outlive a signal that ends this process at once.
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
		err = run(ctx, o, os.Stdout, os.Stderr)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func parseOptions(args []string, usage io.Writer) (options, error) {
	var names []string
	for _, c := range comparisons {
		names = append(names, c.name)
	}
	all := strings.Join(names, ",")

	var o options
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	flags.SetOutput(usage)
	selected := flags.String("compare", all, "the comparisons to run")
	flags.StringVar(&o.input, "input", "", "an NDJSON `file` of events, optionally gzipped (default: generated events)")
	flags.IntVar(&o.events, "events", 200_000, "the size of a backlog; the other measurements scale with it")
	flags.IntVar(&o.volume, "volume", 5_000_000, "the messages that the comparison volume stores between its measurements")
	flags.IntVar(&o.groups, "groups", 100, "the number of consumer groups in the comparisons groups and backlog")
	flags.IntVar(&o.logs, "logs", 25, "the number of logs in the comparisons logs, slow-disk and engine-idle")
	flags.IntVar(&o.queues, "queues", 4, "the number of queues of each of those logs")
	flags.IntVar(&o.history, "history", 0, "the number of events that each of their parts stores before it is idle")
	flags.DurationVar(&o.rest, "rest", 30*time.Second, "the time without messages before idle servers are measured")
	flags.IntVar(&o.rounds, "rounds", 5, "the number of measured rounds")
	flags.IntVar(&o.warmUp, "warm-up", 3, "the number of earlier rounds for servers in a JVM; the others get at most one")
	flags.DurationVar(&o.pause, "pause", 2*time.Second, "the time after a measurement in which geomq starts to seal its log")
	flags.StringVar(&o.geomq, "geomq", "", "the geomq `binary` (default: built from this checkout)")
	flags.StringVar(&o.baseline, "baseline", "", "an earlier geomq `binary`, which also takes turns")
	flags.BoolVar(&o.alone, "alone", false, "leave out RocketMQ's broker, Kafka and plain NATS, and geomq in the engine's comparisons")
	flags.BoolVar(&o.tls, "tls", false, "use mutual TLS and a users file in the engine's comparisons")
	flags.StringVar(&o.heap, "heap", "1g", "the heap of each server's JVM; with several comma-separated `sizes`, each is a system of its own")
	flags.StringVar(&o.profiles, "profiles", "", "write geomq's CPU profile of each measurement to this `directory`")
	flags.StringVar(&o.dir, "dir", "", "the parent `directory` of the servers' data (default: the temporary directory)")
	if err := flags.Parse(args); err != nil {
		return o, err
	}

	for name := range strings.SplitSeq(*selected, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return o, fmt.Errorf("unknown comparison %q; choose from %s", name, all)
		}
		o.comparisons = append(o.comparisons, comparisons[i])
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q; select comparisons with -compare", flags.Arg(0))
	case o.events < minEvents:
		return o, fmt.Errorf("-events must be at least %d", minEvents)
	case o.rounds < 1:
		return o, errors.New("-rounds must be at least 1")
	case o.groups < 1 || o.logs < 1 || o.queues < 1:
		return o, errors.New("-groups, -logs and -queues must be at least 1")
	case o.history < 0 || o.history > o.events:
		return o, errors.New("-history must be from 0 to -events")
	case o.warmUp < 0 || o.volume < 0:
		return o, errors.New("-warm-up and -volume must not be negative")
	}
	return o, nil
}

// run writes each comparison's table to out as soon as it is complete, and every single result to progress.
func run(ctx context.Context, o options, out, progress io.Writer) error {
	scratch, err := makeTempDir(o.dir)
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	o.dir = scratch

	events, err := loadEvents(o.input, max(o.events, minLoadedEvents))
	if err != nil {
		return err
	}
	if o.geomq == "" {
		o.geomq = filepath.Join(scratch, "geomq")
		if err := execute(exec.CommandContext(ctx, "go", "build", "-C", "../..", "-o", o.geomq, "./cmd/geomq")); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "%s %s Figures are medians, with their ranges. Rounds: %d.\n", describeMachine(), describeEvents(o.input, events), o.rounds)

	var failed []string
	for _, c := range o.comparisons {
		began := time.Now()
		s := &session{options: o, name: c.name, bodies: events, progress: progress}
		err := s.run(ctx, c)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			fmt.Fprintf(progress, "%s failed: %v\n", c.name, err)
			failed = append(failed, c.name)
			continue
		}
		fmt.Fprintf(out, "\n### %s\n\n%s", c.title, s.results.table())
		fmt.Fprintf(progress, "%s took %s\n", c.name, time.Since(began).Round(time.Second))
	}
	if len(failed) > 0 {
		return fmt.Errorf("these comparisons failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// makeTempDir returns an absolute path, because JVMs run in other directories.
func makeTempDir(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "geomq-peers-")
	if err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

func loadEvents(file string, count int) ([][]byte, error) {
	var bodies [][]byte
	for event, err := range lab.LoadEvents(file, count) {
		if err != nil {
			return nil, err
		}
		bodies = append(bodies, event.Body)
	}
	return bodies, nil
}

func describeEvents(file string, bodies [][]byte) string {
	size := 0
	for _, body := range bodies {
		size += len(body)
	}
	if file == "" {
		return fmt.Sprintf("Generated events of %d bytes.", size/len(bodies))
	}
	return fmt.Sprintf("Events of %d bytes from %s.", size/len(bodies), filepath.Base(file))
}

// execute runs a command, and includes its output in the error.
func execute(cmd *exec.Cmd) error {
	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, output)
	}
	return nil
}
