package sequences

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/consume/sequence"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/sys"
)

// Supported is the payload of each control.NodeStarted record. Without it, nodes of 0.5.0 stop issuing sequence numbers.
const Supported control.Payload = `{"sequences":true}`

// Node is what a Registry needs from its node.
type Node interface {
	// Sources returns the logs that clients can read as one stream.
	Sources() []configs.Log
	// ReadControlLogs calls each for the stored records of all current and former regions.
	ReadControlLogs(ctx context.Context, each func(control.Record)) error
	// StartLog starts the missing workers of a log.
	StartLog(context.Context, configs.Log) error
}

const (
	retryInterval = 250 * time.Millisecond
	// openPollInterval is short because a consumer waits.
	openPollInterval = 5 * time.Millisecond
)

// Registry implements virtual.Sequences.
type Registry struct {
	shared *service.Shared
	node   Node

	loaded  chan struct{} // closed once the stored control logs have been read
	needLog sys.Signal    // see Wake

	mu       sync.Mutex // guards the fields below
	ordered  map[geo.LogName]bool
	segments map[orderID][]sequence.Segment  // copy on write
	writes   map[geo.LogName]<-chan struct{} // the last request to the control log for each log
}

// orderID identifies one region's order of a log.
type orderID struct {
	log    geo.LogName
	region geo.Region
}

// NewRegistry returns an empty Registry.
func NewRegistry(shared *service.Shared, node Node) *Registry {
	return &Registry{
		shared: shared, node: node, loaded: make(chan struct{}), needLog: sys.NewSignal(),
		ordered: map[geo.LogName]bool{}, segments: map[orderID][]sequence.Segment{}, writes: map[geo.LogName]<-chan struct{}{},
	}
}

// FindOrderLogs notes the order logs in a data directory. Like all logs, they must be known before the broker starts.
func (reg *Registry) FindOrderLogs(data string) error {
	stored, err := broker.Topics(data)
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for id := range stored {
		if log, is := id.Log.CutOrder(); is {
			reg.ordered[log] = true
		}
	}
	return err
}

// OrderLogs returns the configurations of the order logs.
func (reg *Registry) OrderLogs() (all []configs.Log) {
	reg.mu.Lock()
	none := len(reg.ordered) == 0
	reg.mu.Unlock()
	if none {
		return nil
	}
	cfg := reg.shared.Settings.Current()
	sources := reg.node.Sources()
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for i := range sources {
		if reg.ordered[sources[i].Name] {
			all = append(all, cfg.OrderLog(&sources[i]))
		}
	}
	return all
}

// Run reads the stored control logs, and then starts the order logs that become necessary, until ctx is cancelled.
func (reg *Registry) Run(ctx context.Context) {
	load := sys.Task{Name: "load stream sequences"}
	read := func() error { return reg.node.ReadControlLogs(ctx, reg.Read) } // the broker may have no leader yet
	if !load.Retry(ctx, retryInterval, read) {
		return
	}
	close(reg.loaded)
	var copying sync.WaitGroup
	defer copying.Wait()
	copying.Go(func() { reg.copyRemoved(ctx) })
	for {
		var retry <-chan time.Time
		var failed error
		for _, log := range reg.OrderLogs() {
			if err := reg.node.StartLog(ctx, log); err != nil && ctx.Err() == nil {
				failed = fmt.Errorf("%s: %w", log.Name, err)
				retry = time.After(sys.ReportAfter)
			}
		}
		sys.Task{Name: "start an order log"}.Report(ctx, failed)
		select {
		case <-ctx.Done():
			return
		case <-reg.needLog:
		case <-retry:
		}
	}
}

// Wake makes Run check for order logs to start. Call it when Node.Sources has grown without a reload.
func (reg *Registry) Wake() { reg.needLog.Notify() }

// Read applies a record of any region's control log, with First set. Records may arrive repeatedly and in any order.
func (reg *Registry) Read(r control.Record) {
	if r.Kind != control.SequenceSegment {
		return
	}
	if err := reg.readSegment(r); err != nil {
		reg.shared.Log.Error("skipping an invalid segment of sequence numbers", "from", r.Region, "error", err)
	}
}

// Load implements virtual.Sequences.
func (reg *Registry) Load(ctx context.Context) error {
	select {
	case <-reg.loaded:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s has not read its control logs yet", reg.Region())
	}
}

// Region implements virtual.Sequences.
func (reg *Registry) Region() geo.Region { return reg.shared.Settings.Current().Region }

// Regions implements virtual.Sequences.
func (reg *Registry) Regions() []geo.Region {
	return slices.Concat(reg.shared.Settings.Current().Sites(), reg.shared.Membership.Gone())
}

func (reg *Registry) ownOrderLog(log geo.LogName) geo.CommitLog {
	return geo.CommitLog{Log: log.OrderLog(), Queue: geo.SoleQueue, Origin: reg.Region()}
}

// CheckWritable implements virtual.Sequences.
func (reg *Registry) CheckWritable(log geo.LogName) error {
	id := reg.ownOrderLog(log)
	if err := reg.shared.Role.CheckLeader(); err != nil {
		return fmt.Errorf("only the master can write %s: %w", id, err)
	}
	if own := reg.shared.Workers.Find(id); own != nil && own.Gate.Why() != "" {
		return fmt.Errorf("%s cannot be written: %s", id, own.Gate.Why())
	}
	return nil
}

// AwaitOpen implements virtual.Sequences.
func (reg *Registry) AwaitOpen(ctx context.Context, log geo.LogName) error {
	id := reg.ownOrderLog(log)
	for {
		if err := reg.CheckWritable(log); err != nil {
			return err
		}
		if own := reg.shared.Workers.Find(id); own != nil && own.Opened() {
			return nil
		}
		if !sys.Sleep(ctx, openPollInterval) {
			return fmt.Errorf("%s, which has the sequence numbers, is not open yet; see geomq status", id)
		}
	}
}
