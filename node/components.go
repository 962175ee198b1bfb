package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/dedupe/ledger"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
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
		n.status, controllog.Archive{Recent: n.recent, Log: n.log, Record: n.events.Record},
		groupCatalog{n}.adopter(), kv.Operations{Manager: n.buckets}, delayed.Operations{Scheduler: n.later}, queues.Operations{Manager: n.queues}, replicaOperations{replication.Operations{Manager: n.replicas}, n}, logadmin.RetiredOperations{RetiredLogs: n.retired}, n.lead,
		n.handover, failover.Operations{Commands: n.regions.Commands(), Features: &n.features}, delayed.Lifecycle{Scheduler: n.later}, n.ledger, n.newLimits(), migrate.Operations{Migrator: n.migration},
		export.Saver{Config: n.now, Version: n.opts.Version, Secret: n.secret, Broker: n.broker, Lead: n.lead}, reacher{n}, tracer{n},
	}
}

// reacher probes the ports of other nodes for the admin API. It requires the node's own ports to be bound.
type reacher struct{ *Node }

// Reach implements admin.ConnectivityChecker.
func (n reacher) Reach(ctx context.Context, to admin.Ports) admin.Connectivity {
	now := n.now()
	key, _ := now.Gossip.Key.Bytes() // validated
	own := admin.Ports{Region: n.cfg.Region, Node: n.cfg.Node, Boot: n.boot, NATS: n.NATS(), Admin: n.Admin(), Gossip: n.cfg.Advertise.Gossip}
	if members := n.gossip(); own.Gossip == "" && members != nil {
		own.Gossip = members.Addr()
	}
	return (&peers.Prober{Own: own, TLS: n.identity.ClientTLS(), Key: key, Secret: n.secret(), Via: now.Link.Via}).Reach(ctx, to)
}

func (n *Node) newMigration() *migrate.Migrator {
	return migrate.New(migrate.Deps{Config: n.cfg, Broker: n.broker, Lead: n.lead, Disk: n.disk, Node: migrationNode{n}, MaxEntry: n.maxEntry()})
}

func (n *Node) newStatus() *status.Collector {
	return status.New(status.Deps{
		Logs: n.logs, Boot: n.boot, Broker: n.broker, Records: n.records, Lead: n.lead, Gate: n.gate, Held: n.workers.statusLogs,
		Members: n.gossip, Gone: func(r geo.Region) bool { return n.membership.Of(r).Gone }, Standings: n.States, Stopped: n.recent.Stopped,
		Standstill: n.copies.StallReason, Standstills: func() []error { return n.copies.Stalls(n.workers.logs()) }, Copies: n.copies.Describe,
		Drained: n.handover.Drained, Others: statusNode{n}.show,
	})
}

func (n *Node) newOwn() *status.ClientStreams {
	return status.NewClientStreams(status.ClientStreamDeps{
		Config: n.cfg, Now: n.now, Broker: n.broker, Gate: n.gate, Log: n.log, Record: n.events.Record,
		IsReporter: func(ctx context.Context) bool {
			log := n.workers.logOf(geo.ControlLog(n.cfg.Region))
			return log != nil && log.IsOrigin() && n.lead.Writes(ctx, log)
		},
	})
}

func (n *Node) newBuckets() *kv.Manager {
	return kv.New(kv.Deps{
		Definitions: n.bucketDefs, Config: n.cfg, Broker: n.broker, Lead: definingLead{n.lead, n}, Node: bucketNode{n}, Log: n.log, Put: n.dialer.Put,
		Unreachable: func() []geo.Region { return n.regions.Silent() }, Status: n.peers.Status, Own: n.own.Show, Record: n.events.Record, Full: n.lead.Full,
	})
}

func (n *Node) newLeafs() *status.LeafMonitor {
	return status.NewLeafMonitor(status.LeafDeps{Config: n.cfg, Broker: n.broker, Topics: n.logs.Topics, Log: n.log})
}

func (n *Node) newHandover() *placement.Balancer {
	return placement.NewBalancer(placement.BalancerDeps{
		Config: n.cfg, Broker: n.broker, Disk: n.disk, Log: n.log, Dial: n.peers.Client, Unready: n.unready,
		Nodes: func() []gossip.Node { return n.peers.Of(n.cfg.Region) },
	})
}

func (n *Node) newDuplicateDetector() *recovery.DuplicateGuard {
	return recovery.NewDuplicateGuard(recovery.DuplicateDeps{
		Config: n.cfg, Gate: n.gate, Log: n.log, Logs: n.workers.logs, Record: n.events.Record,
		Members: n.gossip, BlockProducers: func() error { return n.broker.Shut(n.logs.Topics()) },
	})
}

// newRecovery creates the component that recovers the region's own logs. Gossip is not running yet.
func (n *Node) newRecovery() *recovery.Manager {
	return recovery.New(recovery.Deps{
		Config: n.cfg, Now: n.now, Started: n.started, Broker: n.broker, DataDir: n.dataDir, Lead: n.lead, Gate: n.gate, Unloaded: n.unloaded, Log: n.log,
		Origins: n.workers.origins, Stream: func(log *logs.Log) broker.LogConfig { return n.workers.of(log.ID).originConfig() }, Link: n.linkConfig,
		Opened: func(epoch uint64) { n.members.Opened(epoch) }, AwaitAnswer: n.regions.AwaitAnswer, Go: n.group.Go,
		Advance: func(ctx context.Context) { n.queues.Advance(ctx) }, Waiting: func() bool { return n.queues.Waiting() },
	})
}

func (n *Node) newQueues() *queues.Manager {
	deps := queues.Deps{
		Config: n.cfg, Now: n.now, Started: n.started, Broker: n.broker, Journal: n.records.Generations, Lead: n.lead, Gate: n.gate, Control: n.control,
		Node: queueNode{n}, Features: &n.features, Log: n.log, Logs: n.logs.All, LogNamed: n.logs.Named, Go: n.group.Go,
	}
	if n.master == nil {
		return queues.New(deps)
	}
	deps.Decisions = n.master
	manager := queues.New(deps)
	n.master.Queues = manager // they depend on each other
	return manager
}

// newRegions creates the component for failover decisions. Gossip is not running yet.
func (n *Node) newRegions() *failover.Controller {
	return failover.New(failover.Deps{
		Config: n.cfg, Now: n.now, Started: n.started, Decisions: &n.decisions, Places: n.membership, Gate: n.gate, Disk: n.disk, Mark: n.dataDir.Mark, Lead: n.lead,
		Records: n.control, Network: n.dialer, Work: &n.features, Health: &healthCheck{node: n}, Log: n.log,
		Logs: n.workers.logs, Former: func(l *logs.Log) bool { return n.workers.of(l.ID).queue.Former() }, Named: n.logs.Named, Record: n.events.Record,
		Nodes: func() []gossip.Node { return n.members.Nodes() }, Address: func() string { return n.members.Addr() },
		Status: n.peers.Status, Unready: n.unready, Restart: n.requestRestart, Ending: n.restarting.Load,
		Problem: func(l *logs.Log) string { return n.workers.of(l.ID).problem() }, Counted: func() map[geo.CommitLog]ledger.Sum { return n.records.Counts.Counted() },
		Paused: n.linkPaused,
	})
}

func (n *Node) linkPaused(log *logs.Log) bool {
	d := n.workers.of(log.ID)
	if d == nil {
		return false
	}
	_, cause, _ := d.copy.Waits()
	return cause == admin.LinkPaused
}

func (n *Node) newReplicas() *replication.Manager {
	members := func() []gossip.Node { return n.members.Nodes() }
	tuned := replication.NewTuning(replication.TuningDeps{
		Config: n.cfg, Now: n.now, Log: n.log, Logs: n.workers.logs, Members: members, Record: n.events.Record,
		Elsewhere: func() error { return n.lead.Elsewhere() }, Holder: replicaNode{n}.Holder, RegionStates: n.decisions.Now,
	})
	return replication.New(replication.Deps{
		Config: n.cfg, Now: n.now, Started: n.started, Broker: n.broker, Disk: n.disk, Pace: n.pace, Dialer: n.dialer, Node: replicaNode{n}, Tuning: tuned, Log: n.log,
		Members: members, LastRecord: n.control.Last, Record: n.events.Record, Digests: n.ledger.Digests,
		SkipTrimmed: func(ctx context.Context, log *logs.Log) error { return n.master.SkipTrimmed(ctx, log) },
	})
}

func (n *Node) newLedger() logadmin.Ledger {
	return logadmin.Ledger{Service: logadmin.New(logadmin.Deps{
		Config: n.cfg, Broker: n.broker, Store: n.store, Lead: n.lead, Node: entryNode{n}, Features: &n.features, Log: n.log, MaxEntry: n.maxEntry(),
	})}
}

// retiredRule returns the rule that identifies the region's retired logs.
func (n *Node) retiredRule() logadmin.RetirementRule {
	return logadmin.RetirementRule{Region: n.cfg.Region, Named: n.logs.Named}
}

func (n *Node) newRetired(shut []geo.Topic) *logadmin.RetiredLogs {
	return logadmin.NewRetiredLogs(logadmin.RetiredDeps{
		RetirementRule: n.retiredRule(), Config: n.cfg, Started: n.started, Broker: n.broker, Lead: n.lead, Node: retiredNode{n}, Features: &n.features, Log: n.log, Shut: shut,
		Members: n.peers.Of,
		Client:  n.peers.Client,
		Record:  n.events.Record, Copies: n.copies.Describe, Queues: n.ledger.WrittenQueues, Peer: n.peers.Named,
		PauseGroups: func(ctx context.Context, log *logs.Log) {
			known, _ := n.positions.Definitions()
			groups.Pause(ctx, log, groups.ScopeOnce(known))
		},
	})
}

func (n *Node) newViews() *view.Manager {
	return view.New(view.Deps{
		Logs: n.logs, Now: n.settings.Now, Broker: n.broker, Lead: n.lead, Log: n.log, Held: n.workers.logs, Handle: n.newLog,
		HasSpace: func() bool { hasSpace, _ := n.disk.CanReplicate(); return hasSpace },
	})
}

func (n *Node) newLimits() replication.LagLimits {
	return replication.NewLagLimits(func() (all []*replication.LagLimiter) {
		for _, d := range n.workers.all() {
			all = append(all, d.unreplicated)
		}
		return all
	}, func(stream string) (*replication.LagLimiter, error) {
		log, err := n.ledger.Own(stream)
		if err != nil {
			return nil, err
		}
		return n.workers.of(log.ID).unreplicated, nil
	})
}

// newMaster returns nil unless the region uses master/slave replication.
func (n *Node) newMaster() (*master.Member, error) {
	if !n.cfg.Broker.Elects() {
		return nil, nil
	}
	return master.New(master.Deps{
		Config: n.cfg, Broker: n.broker, Log: n.log, Worker: masterWorker{n}, Restored: n.dataDir.Mark.Previous().Restored,
		Logs: n.workers.logs, Written: n.logs.Own, Topics: n.logs.Topics, Stream: func(log *logs.Log) broker.LogConfig { return n.workers.of(log.ID).originConfig() },
		Asker: n.dialer, Send: n.dialer.Notify, Answer: func(ctx context.Context) error { return n.listener().Run(ctx) },
		Refusal: n.disk.Refusal, SpaceElsewhere: n.handover.SpaceElsewhere, Unopened: n.unready,
	})
}

func (n *Node) newGroups() *groups.Coordinator {
	dead := &deadletters.Store{Config: n.cfg, Made: n.dead, Writer: groupWriter{n}, Logs: n.workers.logs, Unreachable: groupRegions{n}.Silent, Full: n.lead.Full}
	return groups.New(groups.Deps{
		Config: n.cfg, Positions: n.positions, Dead: dead, Lead: definingLead{n.lead, n}, Regions: groupRegions{n}, Log: n.log,
		Peers: &n.peers, Teams: groupCatalog{n},
		Logs: n.workers.logs, Record: n.events.Record, Send: n.sendGroupUpdate, Begin: n.startDeadLetterLog, Paused: n.linkPaused,
		Spread: func(log *logs.Log) geo.Spread { return n.queues.SpreadOf(log.Config, log.ID.Origin) },
	})
}

func (n *Node) newDelayed() *delayed.Scheduler {
	return delayed.New(delayed.Deps{
		Region: n.cfg.Region, Broker: n.broker, Regions: groupRegions{n}, Named: n.logs.Named, Logs: n.workers.logs, DeadLetter: n.groups.Dead.StoreExpired,
		Peers: n.dialer, Removed: n.membership.Gone,
		ManualFailover: n.cfg.Failover.Takeover == configs.TakeoverManual || len(n.cfg.Sites()) == 2 && n.cfg.Failover.OnSilence == configs.SilenceWait,
	})
}

// newLead returns the node's role within its region.
func (n *Node) newLead() logs.Role {
	switch {
	case n.master != nil:
		return n.master
	case n.cfg.Broker.Clustered():
		return logs.ClusterRole{Node: n.cfg.Node, First: func() string {
			if nodes := n.members.Region(n.cfg.Region); len(nodes) > 0 {
				return nodes[0].Name
			}
			return ""
		}}
	}
	return logs.StandaloneRole{}
}

func (n *Node) newAlerts() *alerts.Watcher {
	return &alerts.Watcher{
		Config: func() configs.Alerts { return n.settings.Running().Alerts },
		Nodes:  func() []admin.Node { return n.status.Peers() },
		Status: func(ctx context.Context) admin.Status { return n.admin.All(ctx) },
		Record: func(r control.Record) { n.events.Record(r) },
		Send:   alerts.Send,
		Log:    n.log,
	}
}

func (n *Node) newStore() *logs.Store {
	return &logs.Store{
		Broker: n.broker, Records: n.records, Tail: n.tailOf,
		Window: int(min(n.cfg.Link.Credit/4, 4<<20)), Replicas: n.logs.Copies, History: n.logs.History, Creatable: func(id geo.CommitLog) error { return n.recovery.Creatable(id) },
		Home: func(ctx context.Context, id geo.CommitLog) string { return n.queues.BrokerFor(ctx, id) },
	}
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
		Config: n.now(), Lead: n.lead, Log: n.log, Members: n.gossip, Standings: n.decisions.Now, URL: n.broker.LocalURL, Host: host,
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
		Region: region, Store: n.store, Recent: n.recent, Log: n.log.With("log", geo.ControlLog(region).Stream()), Find: n.workers.logOf,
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

// startDeadLetterLog starts the workers of a dead-letter log. It does nothing before plan has run.
func (n *Node) startDeadLetterLog(dead configs.Log) {
	if len(n.workers.all()) == 0 || !slices.Contains(dead.Regions, n.cfg.Region) {
		return
	}
	if err := n.broker.Shut(dead.Topics); err != nil { // its stream may exist and need recovery
		n.log.Error("could not block publishes to a log until it is open", "log", dead.Name, "error", err)
	}
	for _, origin := range dead.Regions {
		n.queues.Begin(origin, logs.Generation{Log: dead.Name, Spread: dead.Spread()})
	}
}
