package status

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// listTimeout limits listing the local broker's logs. failingListTimeout applies to a broker that rejects writes: it
// may not be running, and callers time out after two seconds.
const (
	listTimeout        = 2 * time.Second
	failingListTimeout = 500 * time.Millisecond
)

// Deps are the dependencies of a Collector.
type Deps struct {
	*service.Shared
	Workers       Workers
	Decisions     peers.Decisions
	History       History
	Placement     Placement
	Balancer      Balancer
	Confirmations Confirmations
	Controller    Controller
	// Extend lets other features add to the status.
	Extend func(status *api.Status, held []cluster.Held)
}

// Workers provides the node's running logs.
type Workers interface {
	logs.Set
	StatusLogs() []*Log
}

// History reports when a region's last node shut down cleanly.
type History interface {
	Stopped(geo.Region) time.Time
}

// Placement describes the brokers' copies of logs.
type Placement interface {
	Describe(cluster.Held) []api.Copy
	// StallReason returns why a log's brokers accept no writes, or "". Stalls returns that for each open log.
	StallReason(cluster.Held) string
	Stalls([]*logs.Log) []error
}

// Balancer reports when the broker's drain began, or zero.
type Balancer interface {
	Drained() time.Time
}

// Confirmations reports whether other regions confirm the messages of a queue.
type Confirmations interface {
	State(geo.CommitLog) serving.Confirmation
}

// Controller reports the regions that are unreachable.
type Controller interface {
	Silent() []geo.Region
}

// Collector builds the status of its node.
type Collector struct {
	Deps
	Availability Availability
	facts        factSource
	refresher    refresher
}

// New returns a Collector.
func New(deps Deps) *Collector {
	c := &Collector{Deps: deps}
	c.facts.Deps = &c.Deps
	c.Availability.collector = c
	c.Availability.regions = map[geo.Region]refusals{}
	return c
}

// Close stops background work. No status may be requested afterwards.
func (c *Collector) Close() { c.refresher.close() }

// Local implements apiserver.Backend.
func (c *Collector) Local() api.Status { return c.unlessStalled(c.collectAll) }

func (c *Collector) collectAll() api.Status {
	all := c.Workers.StatusLogs()
	status, held := c.local(all, c.refresher.start(all, c.Records))
	status.Links = c.Links()
	status.Refusals = c.Availability.show()
	c.Extend(&status, held)
	return status
}

// LocalOf implements apiserver.Backend.
func (c *Collector) LocalOf(stream string) api.Status {
	return c.unlessStalled(func() api.Status { return c.collectLog(stream) })
}

func (c *Collector) collectLog(stream string) api.Status {
	id, _ := geo.ParseCommitLog(stream) // an invalid name matches no log
	one := slices.DeleteFunc(slices.Clone(c.Workers.StatusLogs()), func(l *Log) bool { return l.ID != id })
	ctx, cancel := context.WithTimeout(c.refresher.context(), refreshWait)
	defer cancel()
	status, held := c.local(one, func() { refreshAll(ctx, one) })
	var others api.Status
	if len(status.Logs) == 0 {
		c.Extend(&others, slices.DeleteFunc(held, func(h cluster.Held) bool { return h.ID != id }))
	}
	status.Retired = others.Retired
	return status
}

// local returns a status with the given logs, and the broker's full listing. refreshed blocks until the logs' details
// are ready.
func (c *Collector) local(shown []*Log, refreshed func()) (api.Status, []cluster.Held) {
	status := api.Status{At: time.Now(), Region: c.Config.Region, Node: c.Config.Node, Regions: c.withAbsent(c.Regions())}
	limit := listTimeout
	if c.Broker.Engine().Failing() != nil {
		limit = failingListTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	held, err := c.Broker.CommitLogs(ctx)
	refreshed()
	if err != nil {
		status.Problems = append(status.Problems, fmt.Sprintf("region %s: the broker of node %s could not list its logs: %v", c.Config.Region, c.Config.Node, err))
	}
	status.Logs = c.logs(shown, held, err != nil)
	return status, held
}

// unlessStalled returns the result of collect, or a reduced status if the disk is stalled. A writer that waits for the
// disk holds locks of the broker and of features, so collect may block. If it does so before the stall is detected, it
// is abandoned at the detection.
func (c *Collector) unlessStalled(collect func() api.Status) api.Status {
	stalled := c.Stall.Stalled()
	select {
	case <-stalled:
		return c.stalledStatus()
	default:
	}
	result := make(chan api.Status, 1)
	panicked := make(chan string, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				panicked <- fmt.Sprintf("%v\n%s", cause, debug.Stack())
			}
		}()
		result <- collect()
	}()
	select {
	case status := <-result:
		return status
	case cause := <-panicked:
		panic(cause) // in the caller's goroutine, where the HTTP server fails only the request
	case <-stalled:
		return c.stalledStatus()
	}
}

// stalledStatus returns the part of the status that needs neither the broker nor a feature that writes to the disk.
func (c *Collector) stalledStatus() api.Status {
	disk := c.Disk.Now()
	disk.Region = c.Config.Region
	disk.Node = c.Config.Node
	disk.Directory = c.Config.Data
	disk.State = api.DiskStalled
	disk.Since = c.Stall.Since()
	status := api.Status{
		At: time.Now(), Region: c.Config.Region, Node: c.Config.Node,
		Regions: c.withAbsent(c.Regions()), Links: c.Links(), Disks: []api.Disk{disk},
		ToleranceSeconds: c.Settings.Current().Status.Tolerance.Seconds(),
	}
	for _, l := range c.Workers.StatusLogs() {
		log := c.configured(l)
		log.Unknown = true
		if l.IsOwn() {
			log.Problem = c.Stall.Reason()
		}
		status.Logs = append(status.Logs, log)
	}
	return status
}
