package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/availability/failover"
	"geomq/internal/node/messaging/delayed"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/messaging/kv"
	"geomq/internal/node/messaging/queues"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/migrate"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// disks holds the simulated disk usage by data directory.
var disks sync.Map

func init() {
	machine.FirstCheckDelay, machine.CheckInterval = 300*time.Millisecond, 500*time.Millisecond
	measureDisk = func(dataDir string) (diskspace.Usage, error) {
		if usage, ok := disks.Load(dataDir); ok {
			return usage.(diskspace.Usage), nil
		}
		return diskspace.Usage{Free: 1 << 40, Total: 1 << 40}, nil
	}
}

// SetFree sets the free percentage that the next disk check reports.
func SetFree(dataDir string, percent uint64) {
	disks.Store(dataDir, diskspace.Usage{Free: percent << 30, Total: 100 << 30})
}

// Broker returns the node's broker, so that tests can simulate damage.
func (n *Node) Broker() *broker.Broker { return n.shared.Broker }

// Routes returns the patterns of the admin API.
func (n *Node) Routes() []string { return n.endpoints.admin.Routes() }

// Backend returns the features behind the node's admin API. Those that a starting node has not created yet are nil.
func (n *Node) Backend() Backend {
	c := n.components
	limits := replication.LagLimits{Manager: c.replicas, Confirmations: c.confirmations}
	var tuning *replication.Tuning
	if c.replicas != nil {
		tuning = c.replicas.Tuning
	}
	return Backend{
		n, c.status, limits, n.newArchive(), c.failover, c.logAdmin, c.retired, c.migration, c.delayed,
		c.groups, groups.Operations{Coordinator: c.groups}, tuning, c.replicas, c.queues, c.buckets, n.shared.Role,
	}
}

// Backend lets a test call the handlers of the admin API directly, so that a request is not forwarded to another node,
// and each step is reported while the operation waits.
type Backend struct {
	node *Node
	*status.Collector
	replication.LagLimits
	controllog.Archive
	*failover.Controller
	*logadmin.Service
	*logadmin.RetiredLogs
	*migrate.Migrator
	*delayed.Scheduler
	*groups.Coordinator
	groups.Operations
	*replication.Tuning
	*replicaManager
	*queueManager
	*bucketManager
	logs.Role
}

type (
	replicaManager = replication.Manager
	queueManager   = queues.Manager
	bucketManager  = kv.Manager
)

// Trace includes the state of the groups, unlike the method of logadmin.Service.
func (b Backend) Trace(ctx context.Context, q api.TraceQuery) (api.TracePage, error) {
	return b.node.traceMessage(ctx, q)
}

// Decide injects a decision about a region.
func (n *Node) Decide(s states.Decision) { n.metadata.decisions.Apply(s) }

// RecordQueues records a new queue layout without applying it, as if the node had crashed.
func (n *Node) RecordQueues(ctx context.Context, log geo.LogName, s geo.Spread) error {
	now, _ := n.components.queues.Known(log, n.cfg.Region)
	next := now.Next(s)
	_, err := n.shared.Records.Generations.Put(ctx, next.Key(), next.Encode())
	return err
}

// WithLinkPaused runs work while the log's link is paused.
func (n *Node) WithLinkPaused(ctx context.Context, id geo.CommitLog, work func() error) error {
	for _, d := range n.workers.all() {
		if d.ID == id {
			return d.copy.Pause(ctx, func(context.Context) error { return work() })
		}
	}
	return broker.ErrNoLog
}

// Event writes a record into the region's control log.
func (n *Node) Event(r control.Record) { n.events.Record(r) }

// CountControlKeys reads a control log as its writer does, and returns the number of keys.
func (n *Node) CountControlKeys(ctx context.Context, region geo.Region) (int, error) {
	held, err := n.shared.Store.Lookup(ctx, geo.ControlLog(region))
	if err != nil {
		return 0, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	keys := map[string]bool{}
	for e, err := range (controllog.Stored{Stored: held}).Entries(ctx, extent.Range()) {
		if err != nil {
			return 0, err
		}
		r, err := control.Decode(e.Body)
		if err != nil {
			return 0, err
		}
		keys[r.Key] = true
	}
	return len(keys), nil
}

// RecordDeletion records a deletion and removes nothing, as a crash would leave it.
func (n *Node) RecordDeletion(ctx context.Context, id geo.CommitLog, d geo.Deletion) error {
	return n.shared.Records.Deletions.Record(ctx, id, d)
}

// Keep puts an entry of a log into the node's ledger.
func (n *Node) Keep(ctx context.Context, log geo.CommitLog, e entry.Entry) error {
	return n.shared.Records.Ledger.Put(ctx, ledger.Record{Log: log, Entry: e, Found: n.cfg.Region, Reason: "a test keeps it", At: time.Now()})
}

// Orphan puts entries of a log into the node's ledger, as a recovery does.
func (n *Node) Orphan(ctx context.Context, log geo.CommitLog, entries ...entry.Entry) error {
	return n.shared.Records.Ledger.PutAll(ctx, func(yield func(ledger.Record) bool) {
		for _, e := range entries {
			if !yield(ledger.Record{Log: log, Epoch: 1, Entry: e, Found: n.cfg.Region, Reason: "a test orphans it", Automatic: true, At: time.Now()}) {
				return
			}
		}
	})
}

// Held returns the entries of a log without their local storage times.
func (n *Node) Held(ctx context.Context, id geo.CommitLog) (all []entry.Entry, err error) {
	held, err := n.shared.Store.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	for e, err := range logs.Entries(ctx, held, extent.Range()) {
		if err != nil {
			return nil, err
		}
		own := e.Clone()
		own.Kept = 0
		all = append(all, own)
	}
	return all, nil
}

// NextEpochStart returns the first offset at which a new epoch of an own log could start if its tail were lost now, or
// 0 without a checkpoint.
func (n *Node) NextEpochStart(id geo.CommitLog) geo.Offset {
	note, ok := n.shared.DataDir.Checkpoints.Checkpoint(id.Stream())
	if !ok {
		return 0
	}
	return note.Ceiling + checkpoint.Margin + 1
}

// Replica returns the replica that a link writes to.
func (n *Node) Replica(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	return n.shared.Store.Open(ctx, id)
}

// HalfPause interrupts the pausing of a group's consumer, so that its members are blocked but the broker was not
// notified.
func (n *Node) HalfPause(id geo.CommitLog, group string) error {
	log, err := n.shared.Broker.Lookup(context.Background(), id)
	if err != nil {
		return err
	}
	over, cancel := context.WithCancel(context.Background())
	cancel()
	if err := log.PauseConsumer(over, group); !errors.Is(err, context.Canceled) {
		return fmt.Errorf("the broker was notified: %w", err)
	}
	return nil
}

// Master returns the region's master as known to this node.
func (n *Node) Master() geo.Region { return geo.Region(n.components.master.Master()) }

// LinkPassword returns the password of the deployment's links.
func (n *Node) LinkPassword() string { return broker.LinkPassword(n.secret()) }

// LinkPasswordOf returns the link password that is derived from a gossip key.
func LinkPasswordOf(key configs.GossipKey) string {
	all, err := secrets(&configs.Config{Gossip: configs.Gossip{Key: key}})
	if err != nil {
		panic(err)
	}
	return broker.LinkPassword(all[0])
}

// Definitions returns all groups, including tombstones.
func (n *Node) Definitions() []*group.Definition {
	all := n.metadata.positions.Definitions()
	return all
}

// Definition returns the group of that name, or nil.
func (n *Node) Definition(name string) *group.Definition {
	return n.metadata.positions.Definition(name)
}

// GroupIdle reports whether the node counts the current time towards a group's inactive threshold.
func (n *Node) GroupIdle(name string) bool { return n.catalog.Idle(n.Definition(name)) }

// Deletions returns the deletion records of a log that have not expired.
func (n *Node) Deletions(ctx context.Context, id geo.CommitLog) ([]geo.Deletion, error) {
	return n.shared.Store.Records.Deletions.All(ctx, id)
}

// LinkConnecting reports whether the link of a log is connecting, or has never run.
func (n *Node) LinkConnecting(id geo.CommitLog) bool {
	return n.workers.of(id).Link.Status().State == mirror.StateConnecting
}

// LinkStopped reports whether the link of a log has run and is not running now.
func (n *Node) LinkStopped(id geo.CommitLog) bool {
	return n.workers.of(id).Link.Status().State == mirror.StateClosed
}

// GatewayClients returns the number of clients that gateways have reported in the node's region.
func (n *Node) GatewayClients() int { return n.clients.InRegion() }

// Put sends a request to another region, as features do to forward their clients' requests.
func (n *Node) Put(ctx context.Context, to geo.Region, subject string) ([]byte, error) {
	return n.shared.Network.Put(ctx, to, &nats.Msg{Subject: subject})
}
