package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/logs"
)

// listTimeout limits listing the local broker's logs. failingListTimeout applies to a broker that rejects writes: it
// may not be running, and callers time out after two seconds.
const (
	listTimeout        = 2 * time.Second
	failingListTimeout = 500 * time.Millisecond
)

// Deps are the dependencies of a Collector.
type Deps struct {
	Logs    logs.Configured
	Boot    string
	Broker  *broker.Broker
	Records *logs.Records
	Lead    logs.Role
	Gate    *logs.Gate

	// Held returns all running logs of the node.
	Held func() []*Log
	// Members returns the gossip members, or nil before gossip has started.
	Members func() *gossip.Members
	// Gone reports whether a region was removed. Standings returns the decided region states. Stopped returns when a
	// region's last node shut down cleanly.
	Gone      func(geo.Region) bool
	Standings func() states.Table
	Stopped   func(geo.Region) time.Time
	// Standstill returns why a log's brokers accept no writes, or "". Standstills returns that for all open logs.
	// Copies describes the brokers' copies of a log.
	Standstill  func(broker.Held) string
	Standstills func() []error
	Copies      func(broker.Held) []admin.Copy
	// Drained returns when the broker's drain began, or zero.
	Drained func() time.Time
	// Others lets other jobs add to the status.
	Others func(status *admin.Status, held []broker.Held)
}

// Collector builds the status of its node.
type Collector struct {
	Deps
	refresher refresher
}

// New returns a Collector.
func New(deps Deps) *Collector { return &Collector{Deps: deps} }

// Close stops background work. No status may be requested afterwards.
func (k *Collector) Close() { k.refresher.close() }

// Local implements admin.Backend.
func (k *Collector) Local() admin.Status {
	all := k.Held()
	status, held := k.local(all, k.refresher.start(all, k.Records))
	status.Links = k.Links()
	k.Others(&status, held)
	return status
}

// LocalOf implements admin.LogShower.
func (k *Collector) LocalOf(stream string) admin.Status {
	id, _ := geo.ParseCommitLog(stream) // an invalid name matches no log
	one := slices.DeleteFunc(slices.Clone(k.Held()), func(l *Log) bool { return l.ID != id })
	ctx, cancel := context.WithTimeout(k.refresher.context(), refreshWait)
	defer cancel()
	status, held := k.local(one, func() { refreshAll(ctx, one) })
	var others admin.Status
	if len(status.Logs) == 0 {
		k.Others(&others, slices.DeleteFunc(held, func(h broker.Held) bool { return h.ID != id }))
	}
	status.Retired = others.Retired
	return status
}

// local returns a status with the given logs, and the broker's full listing. refreshed blocks until the logs' details
// are ready.
func (k *Collector) local(shown []*Log, refreshed func()) (admin.Status, []broker.Held) {
	status := admin.Status{At: time.Now(), Region: k.Logs.Region, Node: k.Logs.Node, Regions: k.withAbsent(k.Regions())}
	limit := listTimeout
	if k.Broker.Failing() != nil {
		limit = failingListTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	held, err := k.Broker.CommitLogs(ctx)
	refreshed()
	if err != nil {
		status.Problems = append(status.Problems, fmt.Sprintf("region %s: the broker of node %s could not list its logs: %v", k.Logs.Region, k.Logs.Node, err))
	}
	status.Logs = k.logs(shown, held, err != nil)
	return status, held
}
