package node

import (
	"context"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/feature/alerts"
	"geomq/internal/feature/delayed"
	"geomq/internal/feature/failover"
	"geomq/internal/feature/groups"
	"geomq/internal/feature/groups/deadletters"
	"geomq/internal/feature/ha/master"
	"geomq/internal/feature/ha/placement"
	"geomq/internal/feature/kv"
	"geomq/internal/feature/logadmin"
	"geomq/internal/feature/migrate"
	"geomq/internal/feature/queues"
	"geomq/internal/feature/recovery"
	"geomq/internal/feature/replication"
	"geomq/internal/feature/status"
	"geomq/internal/feature/view"
	"geomq/internal/service/diskspace"
	"geomq/internal/service/logs"
)

// This file constructs the components. Most dependencies are other components. Where a feature needs several of them
// to act together, an adapter such as bucketNode combines them.

func (n *Node) newMigration() *migrate.Migrator {
	return migrate.New(migrate.Deps{Config: n.cfg, Broker: n.broker, Lead: n.role, Disk: n.disk, Node: migrationNode{&n.workers, n}, MaxEntry: n.maxEntry()})
}

func (n *Node) newStatus() *status.Collector {
	return status.New(status.Deps{
		Logs: n.logs, Settings: n.settings, Boot: n.boot, Broker: n.broker, Records: n.records, Lead: n.role, Gate: n.gate,
		Workers: &n.workers, Gossip: &n.members, Membership: n.membership, Decisions: &n.decisions,
		History: n.recent, Placement: n.placement, Balancer: n.balancer, Extend: statusNode{n}.show,
		Disk: n.disk, Stall: n.stall,
	})
}

func (n *Node) newClientStreams() *status.ClientStreams {
	return status.NewClientStreams(status.ClientStreamDeps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Events: n.events,
		Workers: &n.workers, Gate: n.gate, Lead: n.role,
	})
}

func (n *Node) newBuckets() *kv.Manager {
	return kv.New(kv.Deps{
		Config: n.cfg, Settings: n.settings, Broker: n.broker, Log: n.log, Events: n.events, Workers: &n.workers, Peers: &n.peers,
		Definitions: n.bucketDefs, Lead: memberLeadership{n.role, n}, Capacity: n.role, Node: bucketNode{n},
		Network: n.dialer, Regions: n.failover, ClientStreams: n.clientStreams,
	})
}

func (n *Node) newLeafs() *status.LeafMonitor {
	return status.NewLeafMonitor(status.LeafDeps{Config: n.cfg, Broker: n.broker, Configured: n.logs, Log: n.log})
}

func (n *Node) newBalancer() *placement.Balancer {
	return placement.NewBalancer(placement.BalancerDeps{Config: n.cfg, Broker: n.broker, Log: n.log, Disk: n.disk, Peers: &n.peers})
}

func (n *Node) newDuplicateGuard() *recovery.DuplicateGuard {
	return recovery.NewDuplicateGuard(recovery.DuplicateDeps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Configured: n.logs, Events: n.events,
		Workers: &n.workers, Gossip: &n.members, Gate: n.gate,
	})
}

// newRecovery creates the component that recovers the region's own logs. Gossip is not running yet.
func (n *Node) newRecovery() *recovery.Manager {
	return recovery.New(recovery.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Workers: &n.workers, Gossip: &n.members,
		Started: n.started, DataDir: n.dataDir, Lead: n.role, Gate: n.gate, Unloaded: n.unloaded,
		Regions: n.failover, Membership: n.membership, Queues: n.queues, Purges: n.purgeApplier(), Tasks: &n.tasks, Link: n.linkConfig,
		Confirmations: n.confirmations,
	})
}

func (n *Node) newQueues() *queues.Manager {
	deps := queues.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Configured: n.logs, Started: n.started,
		Journal: n.records.Generations, Lead: n.role, Gate: n.gate, Control: n.control,
		Node: queueNode{&n.workers, n}, Features: &n.features, Tasks: &n.tasks,
	}
	if n.master != nil {
		deps.Decisions = n.master
	}
	return queues.New(deps)
}

// newFailover creates the component for failover decisions. Gossip is not running yet.
func (n *Node) newFailover() *failover.Controller {
	return failover.New(failover.Deps{
		Config: n.cfg, Log: n.log, Settings: n.settings, Configured: n.logs, Events: n.events, Workers: &n.workers,
		Gossip: &n.members, Announcer: &n.members, Peers: &n.peers, Network: n.dialer, Records: n.control, Decisions: &n.decisions,
		Registry: n.membership, Started: n.started, Gate: n.gate, Disk: n.disk, Marker: n.dataDir.Marker, Lead: n.role,
		Features: &n.features, Readiness: n.status, Ledger: &n.records.Counts, Restart: &n.restart, Stall: n.stall, Clients: &n.clients,
		Health: &failover.HealthCheck{Config: n.cfg, Broker: n.broker, Gate: n.gate, Role: n.role, Workers: &n.workers},
	})
}

func (n *Node) newReplicas() *replication.Manager {
	tuning := replication.NewTuning(replication.TuningDeps{
		Config: n.cfg, Log: n.log, Settings: n.settings, Events: n.events, Workers: &n.workers,
		Gossip: &n.members, Peers: &n.peers, Lead: n.role, Decisions: &n.decisions,
	})
	return replication.New(replication.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Events: n.events, Workers: &n.workers,
		Gossip: &n.members, Peers: &n.peers, Dialer: n.dialer, Control: n.control, Started: n.started,
		Disk: n.disk, ScrubLimiter: n.scrubLimiter, Tuning: tuning, Local: n.ledger, Master: n.master, Groups: groups.DamageReporter{Coordinator: n.groups},
	})
}

func (n *Node) newLedger() logadmin.Ledger {
	return logadmin.Ledger{Service: logadmin.New(logadmin.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Configured: n.logs, Workers: &n.workers, Peers: &n.peers,
		Store: n.store, Lead: n.role, Queues: n.queues, Node: entryNode{n}, Features: &n.features, MaxEntry: n.maxEntry(),
		Settings: n.settings, Regions: n.failover, Pending: &n.pendingPurges,
	})}
}

func (n *Node) purgeApplier() logadmin.PurgeApplier {
	return logadmin.PurgeApplier{Service: n.ledger.Service}
}

// retiredRule returns the rule that identifies the region's retired logs.
func (n *Node) retiredRule() logadmin.RetirementRule {
	return logadmin.RetirementRule{Region: n.cfg.Region, Configured: n.logs, Former: n.formerOrigins}
}

func (n *Node) newRetired(blocked []geo.Topic) *logadmin.RetiredLogs {
	return logadmin.NewRetiredLogs(logadmin.RetiredDeps{
		Config: n.cfg, Settings: n.settings, Broker: n.broker, Log: n.log, Events: n.events, Workers: &n.workers, Peers: &n.peers,
		RetirementRule: n.retiredRule(), Started: n.started, Lead: n.role, Node: retiredNode{n},
		Features: &n.features, Blocked: blocked, Placement: n.placement, Service: n.ledger.Service,
	})
}

func (n *Node) newViews() *view.Manager {
	return view.New(view.Deps{
		Logs: n.logs, Broker: n.broker, Log: n.log, Settings: n.settings, Workers: &n.workers,
		Lead: n.role, Disk: n.disk, NewLog: n.newLog,
	})
}

// newMaster returns nil unless the region uses master/slave replication.
func (n *Node) newMaster() (*master.Member, error) {
	if !n.cfg.Broker.Elects() {
		return nil, nil
	}
	return master.New(master.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Configured: n.logs, Workers: &n.workers, Network: n.dialer,
		Disk: n.disk, Stall: n.stall, Balancer: n.balancer, Restored: n.dataDir.Marker.Previous().Restored,
		ServeLinks: func(ctx context.Context) error { return n.listener().Run(ctx) },
	})
}

func (n *Node) newGroups() *groups.Coordinator {
	dead := &deadletters.Store{Config: n.cfg, Logs: n.deadLetterLogs, Writer: groupWriter{n}, Workers: &n.workers, Regions: n.failover, Capacity: n.role}
	return groups.New(groups.Deps{
		Config: n.cfg, Settings: n.settings, Log: n.log, Events: n.events, Workers: &n.workers, Peers: &n.peers, Regions: n.failover,
		Positions: n.positions, Dead: dead, Lead: memberLeadership{n.role, n}, Queues: n.queues, Node: groupNode{n},
		Control: newControlLogs(n),
	})
}

func (n *Node) newDelayed() *delayed.Scheduler {
	return delayed.New(delayed.Deps{
		Region: n.cfg.Region, Broker: n.broker, Regions: n.failover, Configured: n.logs, Workers: &n.workers,
		Peers: n.dialer, Settings: n.settings, Membership: n.membership, DeadLetters: n.groups.Dead, Confirmations: n.confirmations,
	})
}

// newRole returns the node's role within its region.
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
	return &alerts.Watcher{Settings: n.settings, Nodes: n.status, Events: n.events, Send: alerts.Send, Log: n.log}
}

func (n *Node) newStore() *logs.Store {
	return &logs.Store{Broker: n.broker, Records: n.records, Configured: n.logs, Tails: &n.workers, Window: int(min(n.cfg.Link.Credit/4, 4<<20))}
}

// measureDisk measures the free space of the data directory. Tests replace it.
var measureDisk = diskspace.Statfs

// newDiskMonitor creates the monitor of disk and broker store usage.
func (n *Node) newDiskMonitor() *diskspace.Monitor {
	return diskspace.New(diskspace.Config{
		Region: n.cfg.Region, Node: n.cfg.Node, Dir: n.cfg.Data, Limits: n.cfg.Disk, Measure: measureDisk,
		MaxStore: n.cfg.Broker.MaxStore, Stored: func() (uint64, error) { return n.broker.Stored() }, Log: n.log,
		Changed: n.recordDiskState,
	})
}

func (n *Node) recordDiskState(text string) {
	n.events.Record(control.Record{Kind: control.DiskState, Key: string(control.DiskState) + "/" + n.cfg.Node, Text: text})
}
