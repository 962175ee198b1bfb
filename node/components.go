package node

import (
	"context"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/assess"
	"geomq/internal/feature/alerts"
	"geomq/internal/feature/delayed"
	"geomq/internal/feature/failover"
	"geomq/internal/feature/groups"
	"geomq/internal/feature/groups/deadletters"
	"geomq/internal/feature/ha/master"
	"geomq/internal/feature/kv"
	"geomq/internal/feature/logadmin"
	"geomq/internal/feature/queues"
	"geomq/internal/feature/recovery"
	"geomq/internal/feature/replication"
	"geomq/internal/feature/status"
	"geomq/internal/service"
	"geomq/internal/service/diskspace"
	"geomq/internal/service/logs"
)

// This file constructs the components. Most dependencies are other components. Where a feature needs several of them
// to act together, an adapter such as bucketNode combines them.

// newShared returns the services that exist before the node opens.
func (n *Node) newShared() service.Shared {
	return service.Shared{
		Config: n.cfg, Settings: n.settings, Configured: n.logs, Membership: n.membership,
		Log: n.log, Boot: n.boot, Started: n.started, Tasks: &n.tasks,
		Workers: &n.workers, Gate: n.gate, Events: n.events, ControlLog: n.control, Features: &n.features,
		Disk: n.disk, Stall: n.stall, Gossip: &n.members, Peers: &n.peers,
		Role: n.newRole(),
	}
}

func (n *Node) newStatus() *status.Collector {
	return status.New(status.Deps{
		Shared: &n.shared, Workers: &n.workers, Decisions: &n.decisions, History: n.recent,
		Placement: n.placement, Balancer: n.balancer, Confirmations: n.confirmations, Extend: statusNode{n}.show,
	})
}

func (n *Node) newBuckets() *kv.Manager {
	return kv.New(kv.Deps{Shared: &n.shared, Definitions: n.bucketDefs, Node: bucketNode{n}, Regions: n.failover, ClientStreams: n.clientStreams})
}

// newRecovery creates the component that recovers the region's own logs. Gossip is not running yet.
func (n *Node) newRecovery() *recovery.Manager {
	return recovery.New(recovery.Deps{
		Shared: &n.shared, Workers: &n.workers, Unloaded: n.unloaded, Regions: n.failover, Queues: n.queues,
		Purges: n.logAdmin, Link: n.linkConfig, Confirmations: n.confirmations,
	})
}

func (n *Node) newQueues() *queues.Manager {
	deps := queues.Deps{Shared: &n.shared, Node: queueNode{&n.workers, n}}
	if n.master != nil {
		deps.Decisions = n.master
	}
	return queues.New(deps)
}

// newFailover creates the component for failover decisions. Gossip is not running yet.
func (n *Node) newFailover() *failover.Controller {
	return failover.New(failover.Deps{
		Shared: &n.shared, Settings: n.settings, Workers: &n.workers, Decisions: &n.decisions, Registry: n.membership,
		Readiness: n.status, Restart: &n.restart, Clients: &n.clients, Availability: &n.status.Availability,
	})
}

func (n *Node) newReplicas() *replication.Manager {
	tuning := replication.NewTuning(replication.TuningDeps{Shared: &n.shared, Decisions: &n.decisions})
	return replication.New(replication.Deps{
		Shared: &n.shared, Workers: &n.workers, ScrubLimiter: n.scrubLimiter, Tuning: tuning, Local: n.logAdmin,
		Master: n.master, Groups: n.groups,
	})
}

func (n *Node) newLogAdmin() *logadmin.Service {
	return logadmin.New(logadmin.Deps{
		Shared: &n.shared, Workers: &n.workers, Queues: n.queues, Node: entryNode{n}, Regions: n.failover, Pending: &n.pendingPurges,
	})
}

// retiredRule returns the rule that identifies the region's retired logs.
func (n *Node) retiredRule() logadmin.RetirementRule {
	return logadmin.RetirementRule{Region: n.cfg.Region, Configured: n.logs, Former: n.formerOrigins}
}

func (n *Node) newRetired(blocked []geo.Topic) *logadmin.RetiredLogs {
	return logadmin.NewRetiredLogs(logadmin.RetiredDeps{
		Shared: &n.shared, Workers: &n.workers, RetirementRule: n.retiredRule(), Node: retiredNode{n},
		Blocked: blocked, Placement: n.placement, Service: n.logAdmin,
	})
}

// newMaster returns nil unless the region uses master/slave replication.
func (n *Node) newMaster() (*master.Member, error) {
	if !n.cfg.Broker.Elects() {
		return nil, nil
	}
	return master.New(master.Deps{
		Shared: &n.shared, Workers: &n.workers, Balancer: n.balancer,
		ServeLinks: func(ctx context.Context) error { return n.listener().Run(ctx) },
	})
}

func (n *Node) newGroups() *groups.Coordinator {
	dead := &deadletters.Store{Shared: &n.shared, Logs: n.deadLetterLogs, Writer: groupWriter{n}, Regions: n.failover}
	return groups.New(groups.Deps{
		Shared: &n.shared, Workers: &n.workers, Regions: n.failover, Positions: n.positions, Dead: dead,
		Queues: n.queues, Node: groupNode{n}, Control: newControlLogs(n),
	})
}

func (n *Node) newDelayed() *delayed.Scheduler {
	return delayed.New(delayed.Deps{Shared: &n.shared, Regions: n.failover, DeadLetters: n.groups.Dead, Confirmations: n.confirmations})
}

// newRole returns the node's role within its region. A master or slave is standalone until its broker has started.
func (n *Node) newRole() logs.Role {
	switch {
	case n.master != nil:
		return n.master
	case n.cfg.Broker.Clustered():
		return logs.ClusterRole{Node: n.cfg.Node, Gossip: &n.members}
	}
	return logs.StandaloneRole{}
}

func (n *Node) newAlerts() *alerts.Watcher {
	return &alerts.Watcher{Settings: n.settings, Nodes: n.status, Critical: assess.Critical, Events: n.events, Send: alerts.Send, Log: n.log}
}

func (n *Node) newStore() *logs.Store {
	return &logs.Store{Broker: n.shared.Broker, Records: n.shared.Records, Configured: n.logs, Tails: &n.workers, Window: int(min(n.cfg.Link.Credit/4, 4<<20))}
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
