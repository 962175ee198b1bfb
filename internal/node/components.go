package node

import (
	"context"
	"path/filepath"
	"sync/atomic"

	"geomq/broker/log/pause"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/vote"
	"geomq/internal/admin/assess"
	"geomq/internal/node/availability/failover"
	"geomq/internal/node/availability/master"
	"geomq/internal/node/availability/placement"
	"geomq/internal/node/messaging/broadcast"
	"geomq/internal/node/messaging/delayed"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/messaging/kv"
	"geomq/internal/node/messaging/queues"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/messaging/view"
	"geomq/internal/node/operations/alerts"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/losses"
	"geomq/internal/node/operations/migrate"
	"geomq/internal/node/operations/retention"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/confirmations"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/replication/recovery"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// components holds the features of a node. Most of them depend directly on each other. Those that start or stop logs also need
// the planner, whose workers in turn run the features. The planner and the broker's catalog therefore receive this struct before
// openComponents has filled it. No field changes once ready is set.
type components struct {
	ready atomic.Bool

	// New creates these.
	control       *controllog.Writer
	confirmations *confirmations.Service
	pauses        *pause.Guard
	definitions   *lifecycle.DefinitionCopier

	// Replication.
	links      *linkFactory
	replicas   *replication.Manager
	recovery   *recovery.Manager
	duplicates *recovery.DuplicateGuard

	// Availability.
	failover  *failover.Controller
	master    *master.Member // nil unless the region uses master/slave replication
	balancer  *placement.Balancer
	placement *placement.Reconciler

	// Applications.
	queues    *queues.Manager
	groups    *groups.Coordinator
	delayed   *delayed.Scheduler
	buckets   *kv.Manager
	views     *view.Manager
	broadcast *broadcast.Service
	commits   *rocketmq.Commits

	// Operations.
	status        *status.Collector
	clientStreams *status.ClientStreams
	leafs         *status.LeafMonitor
	alerts        *alerts.Watcher
	losses        *losses.Tracker
	retention     *retention.Service
	logAdmin      *logadmin.Service
	eraser        *logadmin.Eraser
	retired       *logadmin.RetiredLogs
	migration     *migrate.Migrator
}

// hasSuccessor reports whether other brokers can take over this node's logs.
func (c *components) hasSuccessor(ctx context.Context) bool {
	if c.balancer.HasSuccessor(ctx) {
		return true
	}
	return c.master != nil && c.master.HasSuccessor(ctx)
}

func (n *Node) newStatus() *status.Collector {
	extension := &statusExtension{
		shared: &n.shared, metadata: n.metadata, components: n.components,
		settings: n.settings, agreement: n.agreement, users: n.users, credentials: n.credentials, failures: n.failures,
	}
	return status.New(status.Deps{
		Shared: &n.shared, Workers: n.workers, Decisions: &n.metadata.decisions, History: n.metadata.recent,
		Placement: n.components.placement, Balancer: n.components.balancer,
		Confirmations: n.components.confirmations, Extend: extension.show,
	})
}

func (n *Node) newBuckets() *kv.Manager {
	return kv.New(kv.Deps{
		Shared: &n.shared, Definitions: n.metadata.bucketDefs, Node: bucketNode{n.planner},
		Regions: n.components.failover, ClientStreams: n.components.clientStreams,
	})
}

// newRecovery creates the component that recovers the region's own logs. Gossip is not running yet.
func (n *Node) newRecovery(tuning *replication.Tuning) *recovery.Manager {
	c := n.components
	return recovery.New(recovery.Deps{
		Shared: &n.shared, Workers: n.workers, Regions: c.failover, Queues: c.queues,
		Purges: c.logAdmin, Limits: tuning, Link: c.links.linkConfig, Confirmations: c.confirmations,
	})
}

func (n *Node) newQueues() *queues.Manager {
	deps := queues.Deps{Shared: &n.shared, Node: queueNode{n.workers, n.planner}}
	if n.components.master != nil {
		deps.Decisions = n.components.master
	}
	return queues.New(deps)
}

// newFailover creates the component for failover decisions. Gossip is not running yet.
func (n *Node) newFailover() *failover.Controller {
	return failover.New(failover.Deps{
		Shared: &n.shared, Settings: n.settings, Workers: n.workers, Decisions: &n.metadata.decisions, Registry: n.metadata.membership,
		Readiness: n.components.status, Restart: &n.restart, Clients: &n.clients, Availability: &n.components.status.Availability, Nodes: n.shared.Gossip,
		Answers: n.components.pauses,
	})
}

func (n *Node) newReplicas(tuning *replication.Tuning) *replication.Manager {
	c := n.components
	return replication.New(replication.Deps{
		Shared: &n.shared, Workers: n.workers, ScrubLimiter: n.scrubLimiter, Tuning: tuning, Local: c.logAdmin,
		Master: c.master, Retention: c.retention,
	})
}

func (n *Node) newRetention() *retention.Service {
	return retention.New(retention.Deps{Shared: &n.shared, Regions: n.components.failover})
}

func (n *Node) newLogAdmin() *logadmin.Service {
	return logadmin.New(logadmin.Deps{
		Shared: &n.shared, Workers: n.workers, Queues: n.components.queues, Node: entryNode{n.planner},
		Regions: n.components.failover, Pending: &n.metadata.pendingPurges,
		ControlLogs: controllog.Copies{Shared: &n.shared}, Delayed: delayed.Outcomes{}, DeadLetters: deadletters.Originals{},
	})
}

func (n *Node) newRetired(blocked []geo.Topic) *logadmin.RetiredLogs {
	return logadmin.NewRetiredLogs(logadmin.RetiredDeps{
		Shared: &n.shared, Workers: n.workers, RetirementRule: n.metadata.retiredRule(), Node: retiredNode{n.planner},
		Blocked: blocked, Placement: n.components.placement, Service: n.components.logAdmin,
	})
}

// newMaster returns nil unless the region uses master/slave replication.
func (n *Node) newMaster() (*master.Member, error) {
	if !n.cfg.Broker.Elects() {
		return nil, nil
	}
	return master.New(master.Deps{
		Shared: &n.shared, Workers: n.workers, Balancer: n.components.balancer, Files: n.settings,
		ServeLinks:  func(ctx context.Context) error { return n.responder.listener().Run(ctx) },
		DoubleWrite: func(ctx context.Context) { n.components.confirmations.RunDoubleWrite(ctx, n.components.master) },
	})
}

func (n *Node) newGroups() *groups.Coordinator {
	c := n.components
	dead := &deadletters.Store{
		Shared: &n.shared, Logs: n.metadata.deadLetterLogs, Writer: groupWriter{c.logAdmin}, Regions: c.failover,
	}
	return groups.New(groups.Deps{
		Shared: &n.shared, Workers: n.workers, Regions: c.failover, Positions: n.metadata.positions, Dead: dead,
		Queues: c.queues, Node: groupNode{n.planner, n.users}, Control: newControlLogs(n),
	})
}

func (n *Node) newDelayed() *delayed.Scheduler {
	c := n.components
	return delayed.New(delayed.Deps{
		Shared: &n.shared, Regions: c.failover, DeadLetters: c.groups.Dead, Confirmations: c.confirmations, Queues: n.workers,
		CopyWindows: &c.groups.CopyWindows, Retention: c.retention,
	})
}

// newRole returns the node's role within its region. A master or slave is standalone until its broker has started.
func (n *Node) newRole() logs.Role {
	switch {
	case n.components.master != nil:
		return n.components.master
	case n.cfg.Broker.Clustered():
		return logs.ClusterRole{Node: n.cfg.Node, Gossip: n.shared.Gossip}
	}
	return logs.StandaloneRole{}
}

func (n *Node) newAlerts() *alerts.Watcher {
	return &alerts.Watcher{
		Settings: n.settings, Nodes: n.components.status, Critical: assess.Critical, Events: n.events, Send: alerts.Send, Log: n.log,
	}
}

func (n *Node) newStore() *logs.Store {
	return &logs.Store{
		Broker: n.shared.Broker, Records: n.shared.Records, Configured: n.shared.Configured,
		Tails: n.workers, Parts: func() int { return len(n.workers.all()) }, Window: int(min(n.cfg.Link.Credit/4, 4<<20)),
	}
}

func (n *Node) newArchive() controllog.Archive {
	return controllog.Archive{Recent: n.metadata.recent, Log: n.log, Recorder: n.events}
}

func (n *Node) newResponder() *responder {
	witness := &master.Witness{
		Self: vote.PeerID(n.cfg.Node), Dir: filepath.Join(n.cfg.Data, "votes"),
		Restored: n.shared.DataDir.Marker.Previous().Restored, Log: n.log,
	}
	return &responder{
		shared: &n.shared, metadata: n.metadata, components: n.components, workers: n.workers,
		credentials: n.credentials, sockets: &n.linkSockets, witness: witness, rocketMQ: n.endpoints.rocketMQ,
	}
}

// measureDisk measures the free space of the data directory. Tests replace it.
var measureDisk = diskspace.Statfs

// newDiskMonitor creates the monitor of disk and broker store usage.
func (n *Node) newDiskMonitor() *diskspace.Monitor {
	return diskspace.New(diskspace.Config{
		Region: n.cfg.Region, Node: n.cfg.Node, Dir: n.cfg.Data, Limits: n.cfg.Disk, Measure: measureDisk,
		MaxStore: n.cfg.Broker.MaxStore, Stored: func() (uint64, error) { return n.shared.Broker.Stored() }, Log: n.log,
		Changed: n.recordDiskState,
	})
}

func (n *Node) recordDiskState(text string) {
	n.events.Record(control.Record{Kind: control.DiskState, Key: string(control.DiskState) + "/" + n.cfg.Node, Text: text})
}
