package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"geomq/broker/server/datadir"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	// startTimeout is how long startup may make no progress. On a busy machine, many brokers take minutes to start.
	startTimeout = 90 * time.Second
	// progressInterval is the interval between progress messages during startup.
	progressInterval = 10 * time.Second
)

// lockTimeout is how long a killed process may still hold the data directory.
const lockTimeout = 2 * time.Second

// Options configure a deployment. Zero values select the defaults of `geomq dev`.
type Options struct {
	Regions     []geo.Region
	Brokers     int           // per region
	Queues      int           // number of queues in the ORDERS log
	Later       time.Duration // maximum delay of delayed messages
	Confirm     int           // other regions that must have a message before it is acknowledged
	Data        string        // data directory
	RandomPorts bool          // free ports instead of the default ones
	Leafs       bool          // accept leaf node connections
	RocketMQ    bool          // accept RocketMQ clients, and add the RMQ log
	Out         io.Writer
	Terminal    bool // Out is a terminal: the links' lines are redrawn in place
	Version     string
	// Log receives the nodes' log output. If nil, it is discarded.
	Log *slog.Logger
}

func (o *Options) fill() error {
	if len(o.Regions) == 0 {
		o.Regions = DefaultRegions()
	}
	o.Brokers, o.Queues = max(o.Brokers, 1), max(o.Queues, 1)
	if o.Out == nil {
		o.Out = io.Discard
	}
	if o.Data != "" {
		return nil
	}
	var err error
	o.Data, err = DefaultData()
	return err
}

// Run starts the deployment, prints usage hints and shows its links. It blocks until ctx is cancelled and all nodes
// have stopped.
func Run(ctx context.Context, o Options) error {
	if err := o.fill(); err != nil {
		return err
	}
	began := time.Now()
	lock, err := o.acquire(ctx)
	if err != nil {
		return err
	}
	defer lock.Close()
	picker := &picker{random: o.RandomPorts, leafs: o.Leafs, rocketMQ: o.RocketMQ, last: lastPorts(o.Data), shifted: func(what string, wanted, got int) {
		fmt.Fprintf(o.Out, "port %d is in use: the %s is %d\n", wanted, what, got)
	}}
	defer func() { sys.ReleasePort(picker.reserved...) }()
	cfgs, err := o.configure(picker)
	if err != nil {
		return err
	}
	nodes := make([]*Runner, len(cfgs))
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	failures := make([]error, len(cfgs))
	for i, cfg := range cfgs {
		nodes[i] = Start(ctx, cfg, node.Options{Version: o.Version, Log: o.Log})
		running.Go(func() {
			<-nodes[i].Done()
			if failures[i] = nodes[i].Stop(); failures[i] != nil {
				cancel(failures[i])
			}
		})
	}
	fmt.Fprintf(o.Out, "starting %s, data in %s\n", regionCount(len(o.Regions)), o.Data)
	if err := o.serve(ctx, cfgs, nodes, began); err != nil {
		cancel(err)
	}
	<-ctx.Done()
	fmt.Fprintln(o.Out, "\nclosing")
	running.Wait()
	return errors.Join(unless(context.Cause(ctx), context.Canceled), errors.Join(distinct(failures, context.Cause(ctx))...))
}

// readyNodes returns each runner's node, or nil if it has never been ready.
func readyNodes(runners []*Runner) []*node.Node {
	nodes := make([]*node.Node, len(runners))
	for i, r := range runners {
		nodes[i] = r.State().Ready
	}
	return nodes
}

func regionCount(regions int) string {
	if regions == 1 {
		return "1 region"
	}
	return fmt.Sprintf("%d regions", regions)
}

// acquire locks the data directory and removes the addresses of the previous run.
func (o *Options) acquire(ctx context.Context) (io.Closer, error) {
	lock, err := lockDir(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(AddressesFile(o.Data)); err != nil && !errors.Is(err, os.ErrNotExist) {
		lock.Close()
		return nil, fmt.Errorf("remove the addresses of the previous run: %w", err)
	}
	return lock, nil
}

// lockDir waits briefly for a directory that is in use, because the kernel takes time to clean up a killed process.
// This lock is released before the ports and the nodes' directories, so lockDir then waits a little longer.
func lockDir(ctx context.Context, dir string) (io.Closer, error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for waited := false; ; waited = true {
		lock, err := datadir.Lock(dir)
		if err == nil && waited {
			<-again.C
		}
		if !errors.Is(err, datadir.ErrDataInUse) {
			return lock, err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil, err
		}
	}
}

// serve waits until the deployment is ready, and shows the links until ctx is cancelled.
func (o *Options) serve(ctx context.Context, cfgs []*configs.Config, nodes []*Runner, began time.Time) error {
	if err := o.awaitReady(ctx, nodes); err != nil || ctx.Err() != nil {
		return err
	}
	addresses := o.addresses(cfgs, readyNodes(nodes))
	text, err := json.Marshal(addresses)
	if err != nil {
		return err
	}
	o.printUsage(addresses, time.Since(began)) // first, so that the output is complete when the file appears
	if err := sys.ReplaceFile(AddressesFile(o.Data), text); err != nil {
		return err
	}
	o.watch(ctx, nodes)
	return nil
}

// awaitReady blocks until every log is open and every link is streaming, or ctx is cancelled.
func (o *Options) awaitReady(ctx context.Context, nodes []*Runner) error {
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	progress := time.NewTicker(progressInterval)
	defer progress.Stop()
	for best, progressAt := 0, time.Now(); ; {
		ready, missing := o.missing(readyNodes(nodes))
		if missing == "" {
			return nil
		}
		if ready > best {
			best, progressAt = ready, time.Now()
		}
		if time.Since(progressAt) > startTimeout {
			return fmt.Errorf("startup has made no progress for %s: %s; run again with --verbose to see why", startTimeout, missing)
		}
		select {
		case <-poll.C:
		case <-progress.C:
			fmt.Fprintf(o.Out, "still starting: %s\n", missing)
		case <-ctx.Done():
			return nil
		}
	}
}

// missing counts the ready nodes and links. text describes what is not ready, or is empty.
func (o *Options) missing(nodes []*node.Node) (ready int, text string) {
	for _, n := range nodes {
		if n != nil {
			ready++
		}
	}
	if i := slices.Index(nodes, nil); i >= 0 {
		return ready, fmt.Sprintf("%d of %d nodes are ready, %s is not", ready, len(nodes), lab.NodeName(o.Regions[i/o.Brokers], i%o.Brokers))
	}
	streaming := 0
	for _, n := range nodes {
		for _, l := range n.Links() {
			if l.State == api.LinkStreaming || l.Cause == api.LinkPaused { // a pause persists across restarts
				streaming++
				continue
			}
			if l.State == api.LinkHalted {
				return ready, "" // waiting longer would not help; the table shows it
			}
		}
	}
	logs := 1 + o.Queues // each region's control log and queues
	if o.Later > 0 {
		logs += 2 // the log of delayed messages and its dead-letter log
	}
	if o.RocketMQ {
		logs += rocketMQQueues + 2 // RMQ has delayed messages, too
	}
	if want := logs * len(o.Regions) * (len(o.Regions) - 1); streaming < want {
		text = fmt.Sprintf("%d of %d links are streaming", streaming, want)
	}
	return ready + streaming, text
}

func (o *Options) addresses(cfgs []*configs.Config, nodes []*node.Node) Addresses {
	var a Addresses
	for i, region := range o.Regions {
		first := nodes[i*o.Brokers]
		a.Regions = append(a.Regions, RegionAddresses{Name: region, NATS: first.NATS(), Admin: first.Admin(), RocketMQ: cfgs[i*o.Brokers].Advertise.RocketMQ})
	}
	return a
}

func unless(err, usual error) error {
	if errors.Is(err, usual) {
		return nil
	}
	return err
}

// distinct removes nil errors and cause, which is reported separately.
func distinct(errs []error, cause error) []error {
	return slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil || err == cause })
}
