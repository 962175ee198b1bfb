package node

import (
	"context"
	"fmt"
	"path/filepath"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gateway"
	"geomq/internal/alerts"
	"geomq/internal/controllog"
	"geomq/internal/delayed"
	"geomq/internal/diskspace"
	"geomq/internal/export"
	"geomq/internal/failover"
	"geomq/internal/groups"
	"geomq/internal/groups/deadletters"
	"geomq/internal/ha/master"
	"geomq/internal/ha/placement"
	"geomq/internal/kv"
	"geomq/internal/logadmin"
	"geomq/internal/logs"
	"geomq/internal/migrate"
	"geomq/internal/peers"
	"geomq/internal/queues"
	"geomq/internal/recovery"
	"geomq/internal/replication"
	"geomq/internal/status"
	"geomq/internal/view"
)

// This file constructs the components. A component that needs more than a few functions has an adapter type in the file
// with its name.

func (n *Node) backend() backend {
	return backend{
		Collector:       n.status,
		Archive:         controllog.Archive{Recent: n.recent, Log: n.log, Recorder: n.events},
		groupOperations: groupCatalog{n}.adopter(),
		BucketService:   kv.Operations{Manager: n.buckets},
		DelayedService:  delayed.Operations{Scheduler: n.later},
		QueueOperator:   queues.Operations{Manager: n.queues},
		ReplicaOperator: replicaOperations{replication.Operations{Manager: n.replicas}, n},
		Retirer:         logadmin.RetiredOperations{RetiredLogs: n.retired},
		Promoter:        n.lead,
		Drainer:         n.handover,
		Operations:      failover.Operations{Commands: n.regions.Commands(), Features: &n.features},
		BacklogCounter:  delayed.Lifecycle{Scheduler: n.later},
		Ledger:          n.ledger,
		LagLimits:       replication.LagLimits{Manager: n.replicas},
		Migrator:        migrate.Operations{Migrator: n.migration},
		Saver:           export.Saver{Settings: n.settings, Version: n.opts.Version, Secret: n.secret, Broker: n.broker, Lead: n.lead},
		Reacher:         reacher{n},
		Tracer:          tracer{n},
	}
}

// reacher probes the ports of other nodes for the admin API. It requires the node's own ports to be bound.
type reacher struct{ *Node }

// Reach implements admin.ConnectivityChecker.
func (n reacher) Reach(ctx context.Context, to admin.Ports) admin.Connectivity {
	now := n.now()
	key, _ := now.Gossip.Key.Bytes() // validated
	own := admin.Ports{Region: n.cfg.Region, Node: n.cfg.Node, Boot: n.boot, NATS: n.NATS(), Admin: n.Admin(), Gossip: n.cfg.Advertise.Gossip}
	if members := n.members.Members; own.Gossip == "" && members != nil {
		own.Gossip = members.Addr()
	}
	return (&peers.Prober{Own: own, TLS: n.identity.ClientTLS(), Key: key, Secret: n.secret(), Via: now.Link.Via}).Reach(ctx, to)
}

func (n *Node) newMigration() *migrate.Migrator {
	return migrate.New(migrate.Deps{Config: n.cfg, Broker: n.broker, Lead: n.lead, Disk: n.disk, Node: migrationNode{&n.workers, n}, MaxEntry: n.maxEntry()})
}

func (n *Node) newStatus() *status.Collector {
	return status.New(status.Deps{
		Logs: n.logs, Boot: n.boot, Broker: n.broker, Records: n.records, Lead: n.lead, Gate: n.gate,
		Workers: &n.workers, Gossip: &n.members, Membership: n.membership, Decisions: &n.decisions,
		History: n.recent, Placement: n.copies, Balancer: n.handover, Extend: statusNode{n}.show,
	})
}

func (n *Node) newOwn() *status.ClientStreams {
	return status.NewClientStreams(status.ClientStreamDeps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Events: n.events,
		Workers: &n.workers, Gate: n.gate, Lead: n.lead,
	})
}

func (n *Node) newBuckets() *kv.Manager {
	return kv.New(kv.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Events: n.events, Workers: &n.workers, Peers: &n.peers,
		Definitions: n.bucketDefs, Lead: definingLead{n.lead, n}, Capacity: n.lead, Node: bucketNode{n},
		Network: n.dialer, Regions: n.regions, ClientStreams: n.own,
	})
}

func (n *Node) newLeafs() *status.LeafMonitor {
	return status.NewLeafMonitor(status.LeafDeps{Config: n.cfg, Broker: n.broker, Configured: n.logs, Log: n.log})
}

func (n *Node) newHandover() *placement.Balancer {
	return placement.NewBalancer(placement.BalancerDeps{Config: n.cfg, Broker: n.broker, Log: n.log, Disk: n.disk, Peers: &n.peers})
}

func (n *Node) newDuplicateDetector() *recovery.DuplicateGuard {
	return recovery.NewDuplicateGuard(recovery.DuplicateDeps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Configured: n.logs, Events: n.events,
		Workers: &n.workers, Gossip: &n.members, Gate: n.gate,
	})
}

// newRecovery creates the component that recovers the region's own logs. Gossip is not running yet.
func (n *Node) newRecovery() *recovery.Manager {
	return recovery.New(recovery.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Workers: &n.workers, Gossip: &n.members,
		Started: n.started, DataDir: n.dataDir, Lead: n.lead, Gate: n.gate, Unloaded: n.unloaded,
		Regions: n.regions, Queues: n.queues, Tasks: &n.group, Link: n.linkConfig,
	})
}

func (n *Node) newQueues() *queues.Manager {
	deps := queues.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Configured: n.logs, Started: n.started,
		Journal: n.records.Generations, Lead: n.lead, Gate: n.gate, Control: n.control,
		Node: queueNode{&n.workers, n}, Features: &n.features, Tasks: &n.group,
	}
	if n.master != nil {
		deps.Decisions = n.master
	}
	return queues.New(deps)
}

// newRegions creates the component for failover decisions. Gossip is not running yet.
func (n *Node) newRegions() *failover.Controller {
	return failover.New(failover.Deps{
		Config: n.cfg, Log: n.log, Settings: n.settings, Configured: n.logs, Events: n.events, Workers: &n.workers,
		Gossip: &n.members, Peers: &n.peers, Network: n.dialer, Records: n.control, Decisions: &n.decisions,
		Places: n.membership, Started: n.started, Gate: n.gate, Disk: n.disk, Mark: n.dataDir.Mark, Lead: n.lead,
		Work: &n.features, Health: &healthCheck{node: n}, Readiness: n.status, Ledger: &n.records.Counts, Restart: &n.restart,
	})
}

func (n *Node) newReplicas() *replication.Manager {
	tuning := replication.NewTuning(replication.TuningDeps{
		Config: n.cfg, Log: n.log, Settings: n.settings, Events: n.events, Workers: &n.workers,
		Gossip: &n.members, Peers: &n.peers, Lead: n.lead, Decisions: &n.decisions,
	})
	return replication.New(replication.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Settings: n.settings, Events: n.events, Workers: &n.workers,
		Gossip: &n.members, Peers: &n.peers, Dialer: n.dialer, Control: n.control, Started: n.started,
		Disk: n.disk, Pace: n.pace, Tuning: tuning, Local: n.ledger, Master: n.master,
	})
}

func (n *Node) newLedger() logadmin.Ledger {
	return logadmin.Ledger{Service: logadmin.New(logadmin.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Configured: n.logs, Workers: &n.workers, Peers: &n.peers,
		Store: n.store, Lead: n.lead, Queues: n.queues, Node: entryNode{n}, Features: &n.features, MaxEntry: n.maxEntry(),
	})}
}

// retiredRule returns the rule that identifies the region's retired logs.
func (n *Node) retiredRule() logadmin.RetirementRule {
	return logadmin.RetirementRule{Region: n.cfg.Region, Configured: n.logs}
}

func (n *Node) newRetired(shut []geo.Topic) *logadmin.RetiredLogs {
	return logadmin.NewRetiredLogs(logadmin.RetiredDeps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Events: n.events, Workers: &n.workers, Peers: &n.peers,
		RetirementRule: n.retiredRule(), Started: n.started, Lead: n.lead, Node: retiredNode{n},
		Features: &n.features, Shut: shut, Placement: n.copies, Service: n.ledger.Service,
	})
}

func (n *Node) newViews() *view.Manager {
	return view.New(view.Deps{
		Logs: n.logs, Broker: n.broker, Log: n.log, Settings: n.settings, Workers: &n.workers,
		Lead: n.lead, Disk: n.disk, NewLog: n.newLog,
	})
}

// newMaster returns nil unless the region uses master/slave replication.
func (n *Node) newMaster() (*master.Member, error) {
	if !n.cfg.Broker.Elects() {
		return nil, nil
	}
	return master.New(master.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Configured: n.logs, Workers: &n.workers, Network: n.dialer,
		Disk: n.disk, Balancer: n.handover, Restored: n.dataDir.Mark.Previous().Restored,
		ServeLinks: func(ctx context.Context) error { return n.listener().Run(ctx) },
	})
}

func (n *Node) newGroups() *groups.Coordinator {
	dead := &deadletters.Store{Config: n.cfg, Made: n.dead, Writer: groupWriter{n}, Workers: &n.workers, Regions: n.regions, Capacity: n.lead}
	return groups.New(groups.Deps{
		Config: n.cfg, Log: n.log, Events: n.events, Workers: &n.workers, Peers: &n.peers, Regions: n.regions,
		Positions: n.positions, Dead: dead, Lead: definingLead{n.lead, n}, Queues: n.queues, Node: groupCatalog{n},
	})
}

func (n *Node) newDelayed() *delayed.Scheduler {
	return delayed.New(delayed.Deps{
		Region: n.cfg.Region, Broker: n.broker, Regions: n.regions, Configured: n.logs, Workers: &n.workers,
		Peers: n.dialer, Membership: n.membership, DeadLetters: n.groups.Dead,
		ManualFailover: n.cfg.Failover.Takeover == configs.TakeoverManual || len(n.cfg.Parties()) == 2 && n.cfg.Failover.OnSilence == configs.SilenceWait,
	})
}

// newLead returns the node's role within its region.
func (n *Node) newLead() logs.Role {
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

// newGateway creates the embedded gateway, or returns nil if none is configured. It serves no clients until it runs.
func (n *Node) newGateway() (*gateway.Gateway, error) {
	if n.cfg.Listen.Gateway == "" {
		return nil, nil
	}
	secure := n.identity.Gateway()
	secure.Secret = n.secret
	g, err := gateway.New(gateway.Config{
		Listen: n.cfg.Listen.Gateway, Directory: n.newDirectory(), Terms: gatewayOptions(n.now()),
		TLS: secure, Log: n.log,
	})
	if err != nil {
		return nil, fmt.Errorf("listen.gateway: %w", err)
	}
	return g, nil
}

// newDirectory creates the gateway's source of broker addresses.
func (n *Node) newDirectory() *peers.Directory {
	host := ""
	if n.identity.Identity != nil {
		host = n.identity.Host()
	}
	return &peers.Directory{
		Config: n.now(), Lead: n.lead, Log: n.log, Gossip: &n.members, Decisions: &n.decisions, Broker: n.broker, Host: host,
	}
}

func gatewayOptions(cfg *configs.Config) gateway.Options {
	gw := cfg.Gateway
	return gateway.Options{Region: cfg.Region, Prefer: gw.Prefer, Stay: gw.Failback == configs.FailbackManual, HomeAfter: gw.HomeAfter}
}

// measureDisk measures the free space of the data directory. Tests replace it.
var measureDisk = diskspace.Statfs

// newSpace creates the monitor of disk and broker store usage.
func (n *Node) newSpace() *diskspace.Monitor {
	return diskspace.New(diskspace.Config{
		Region: n.cfg.Region, Node: n.cfg.Node, Dir: n.cfg.Data, Limits: n.cfg.Disk, Measure: measureDisk,
		MaxStore: n.cfg.Broker.MaxStore, Stored: func() (uint64, error) { return n.broker.Stored() }, Log: n.log,
		Changed: func(text string) {
			n.events.Record(control.Record{Kind: control.DiskState, Key: string(control.DiskState) + "/" + n.cfg.Node, Text: text})
		},
	})
}

// hasSuccessor reports whether other brokers can take over this node's logs.
func (n *Node) hasSuccessor(ctx context.Context) bool {
	return n.handover.Possible(ctx) || n.master != nil && n.master.HasSuccessor(ctx)
}

// newFollower creates a reader that dispatches a region's control log to the components.
func (n *Node) newFollower(region geo.Region) *controllog.Follower {
	return &controllog.Follower{
		Region: region, Store: n.store, Recent: n.recent, Log: n.log.With("log", geo.ControlLog(region).Stream()), Workers: &n.workers,
		HasRead: func(at geo.Offset) { n.regions.HasRead(region, at) },
		OnRead: func(ctx context.Context, r control.Record) (isEvent bool) {
			n.definitions.Observe(region, r)
			switch r.Kind {
			case control.Vote, control.RegionJoined, control.RegionPlace:
				n.regions.Read(region, r)
				return false
			case control.RegionState:
				n.regions.Read(region, r)
			case control.LogQueues:
				return n.queues.Apply(ctx, region, r)
			}
			return true
		},
		OnRelease: func(r control.Record) {
			switch {
			case r.Kind == control.GroupDefined:
				n.groups.Define(r)
			case r.Kind == control.GroupAdopted:
				groupCatalog{n}.adopter().NoteAdopted(r)
			case r.Kind == control.LogDeleted:
				n.groups.NotePurge(r)
			case r.Kind == control.AlertTold:
				n.alerts.Apply(r)
			case r.Kind == control.BucketDefined:
				n.buckets.Apply(r)
			case r.Kind == control.OwnStreams:
				n.own.Apply(r)
			case (r.Kind == control.LinkPaused || r.Kind == control.LinkSet) && region == n.cfg.Region:
				n.replicas.Tuning.Apply(r)
			}
		},
	}
}

// loadGroups loads the saved group state. It returns the groups that are assigned to one region at a time, whose
// members must wait from the moment the broker starts.
func (n *Node) loadGroups() (assigned []string) {
	if err := n.positions.Load(filepath.Join(n.cfg.Data, groups.File)); err != nil {
		n.log.Warn("could not load consumer group positions; using those of other regions", "error", err)
	}
	known, _ := n.positions.Definitions()
	n.dead.Provide(known)
	return groups.ScopeOnce(known)
}
