package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/users"
	"geomq/internal/admin/apiserver"
	"geomq/internal/admin/gatewayhttp"
	"geomq/internal/base/vote"
	"geomq/internal/base/wan"
	"geomq/internal/broker/datadir"
	"geomq/internal/feature/broadcast"
	"geomq/internal/feature/ha/master"
	"geomq/internal/feature/ha/placement"
	"geomq/internal/feature/migrate"
	"geomq/internal/feature/profiles"
	"geomq/internal/feature/recovery"
	"geomq/internal/feature/rocketmq"
	"geomq/internal/feature/status"
	"geomq/internal/feature/view"
	"geomq/internal/service/checkpoint"
	"geomq/internal/service/integrity"
	"geomq/internal/service/logs"
	"geomq/internal/service/topology"
	"geomq/mirror"
)

// leaveTimeout limits how long a closing node announces its departure over gossip.
const leaveTimeout = time.Second

// open starts the broker and the listeners, and creates the components.
func (n *Node) open(ctx context.Context) error {
	// First, so that the broker does not lead streams while the node waits for DNS.
	advertised, err := gossip.AwaitAddress(ctx, n.opts.Resolver, n.cfg.Advertise.Gossip, n.log)
	var blocked []geo.Topic
	if err == nil {
		blocked, err = n.openStore(ctx)
	}
	if err == nil {
		err = n.openComponents(ctx, blocked)
	}
	if err == nil {
		err = n.openEndpoints(advertised)
	}
	if err != nil {
		return fmt.Errorf("region %s: %w", n.cfg.Region, err)
	}
	n.log.Info("node is up", "nats", n.NATS(), "admin", n.Admin(), "gossip", n.members.Addr(), "version", n.opts.Version)
	return nil
}

// openStore repairs the data directory and starts the broker. It returns the topics of retired logs, on which publishes
// are blocked.
func (n *Node) openStore(ctx context.Context) (blocked []geo.Topic, err error) {
	if err = topology.Check(n.config()); err != nil {
		return nil, err
	}
	if n.shared.DataDir, err = n.openDataDir(); err != nil {
		return nil, err
	}
	if err = n.repairFiles(); err != nil {
		return nil, err
	}
	if n.unloaded, err = recovery.RepairStreams(n.cfg.Data, n.shared.DataDir.UncleanReason(), n.shared.DataDir.KilledIn(), n.cfg.Broker.Clustered(), n.log); err != nil {
		return nil, err
	}
	assigned := loadGroups(n)
	n.bucketDefs.Load()
	if err = n.sequences.FindOrderLogs(n.cfg.Data); err != nil {
		return nil, err
	}
	blocked, err = n.retiredRule().Topics(n.cfg.Data, n.logs.Topics())
	if err != nil {
		return nil, err
	}
	storageSecret, keys, err := brokerSecrets(n.config())
	if err != nil {
		return nil, err
	}
	cfg := brokerConfig(n.cfg, storageSecret, keys, n.credentials.Identity, slices.Concat(n.logs.Topics(), blocked), n.opts.BrokerLog)
	cfg.NoOwn, cfg.Users = status.ClientStreamRefusal(n.cfg), n.users.Now()
	cfg.SyncAlways = n.logs.SomeFlushed()
	cfg.Groups = assigned
	cfg.Memory = n.shared.Memory.Budget
	n.linkSockets.WantsBBR = n.wantsBBR
	if len(keys) > 0 || n.cfg.Insecure { // otherwise the node listens only on loopback
		cfg.LinkConnected = n.linkSockets.Add
	}
	cfg.Permit = func() error { return n.shared.Role.Permit() }
	if n.cfg.Broker.Elects() {
		cfg.Reserved = func(id geo.CommitLog, next geo.Offset) (bool, <-chan struct{}) {
			return n.master.Reserved(id, next)
		}
	}
	cfg.Protected, cfg.IsGroup = groupNode{n}.groupNames(), groupNode{n}.isGroup
	n.catalog.node, cfg.Catalog = n, &n.catalog
	cfg.Plain = func(empty bool) bool { return n.replicas.Plain(empty) }
	cfg.Lazy = func(id geo.CommitLog) bool { return !n.logs.Flushes(id) }
	cfg.Boot, cfg.Compressed = n.shared.DataDir.Marker.CacheID(), n.logs.Compressed
	cfg.Stalled = func() bool { return n.stall.Reason() != "" }
	cfg.TailLost = n.shared.DataDir.MarkTailLost
	cfg.RepairsInPlace = !n.cfg.Broker.RebuildWholeLogs
	n.latency = admin.NewPublishLatency()
	cfg.PublishLatency = n.latency.Observer
	cfg.Confirmer = n.confirmations.Confirmer
	if n.cfg.Broker.Clustered() && n.shared.DataDir.Marker.NeedsRejoin() {
		recovery.ConfigureUncleanBroker(&cfg, n.cfg.Logs, n.shared.DataDir)
	}
	if n.shared.Broker, err = openBroker(ctx, cfg); err != nil {
		return nil, errors.Join(err, n.recordSyncFailure(err))
	}
	if n.cfg.Broker.Clustered() {
		if err = n.shared.DataDir.Marker.MarkRejoined(); err != nil {
			return nil, err
		}
	}
	if err = topology.Save(n.config()); err != nil {
		return nil, err
	}
	if n.shared.Records, err = logs.OpenRecords(ctx, n.shared.Broker, n.cfg.Region, n.logs.RecordCopies()); err != nil {
		return nil, err
	}
	return blocked, nil
}

// openDataDir determines what the previous run may have lost, and marks the data directory as in use.
func (n *Node) openDataDir() (*checkpoint.DataDir, error) {
	flushed := func(stream string) bool {
		id, err := geo.ParseCommitLog(stream)
		return err == nil && n.logs.Flushes(id) && !n.cfg.Broker.Elects() // with elections, another node may have accepted messages
	}
	dir, err := checkpoint.OpenDataDir(n.cfg.Data, n.cfg.Region, n.cfg.Broker.Clustered(), flushed)
	if err != nil || !dir.Marker.Previous().Killed() || !n.logs.SomeFlushed() {
		return dir, err
	}
	return dir, checkpoint.ResyncTails(n.cfg.Data)
}

// repairFiles repairs the damaged files other than those of ordinary logs. Its event is written once the control log is open.
func (n *Node) repairFiles() error {
	n.integrity = integrity.New(integrity.Config{
		Data: n.cfg.Data, Region: n.cfg.Region, Marker: n.shared.DataDir.Marker, Log: n.log,
		Clustered:  n.cfg.Broker.Clustered(),
		Replicated: func() bool { return len(n.config().Regions) > 1 || n.cfg.Broker.Elects() },
		Writable:   func() bool { return n.shared.Broker.Failing() == nil },
	})
	findings, err := n.integrity.Repair()
	if len(findings) > 0 {
		n.events.FilesRepaired(findings)
	}
	return err
}

// openComponents creates the components and the worker of each log. The order matters: a component must be created
// after its dependencies, except for those that closeCycles sets.
func (n *Node) openComponents(ctx context.Context, blocked []geo.Topic) (err error) {
	n.shared.Store = n.newStore()
	n.dialer = n.newDialer()
	n.shared.Network = n.dialer
	n.balancer = placement.NewBalancer(placement.BalancerDeps{Shared: &n.shared, Clients: &n.clients, Decisions: &n.decisions})
	n.duplicates = recovery.NewDuplicateGuard(&n.shared)
	n.placement = placement.NewReconciler(placement.ReconcilerDeps{Shared: &n.shared, Balancer: n.balancer})
	if n.master, err = n.newMaster(); err != nil {
		return err
	}
	n.shared.Role = n.newRole()
	n.status = n.newStatus()
	n.clientStreams = status.NewClientStreams(&n.shared)
	n.leafs = status.NewLeafMonitor(&n.shared)
	n.alerts = n.newAlerts()
	n.failover = n.newFailover()
	n.queues = n.newQueues()
	n.logAdmin = n.newLogAdmin()
	n.groups = n.newGroups()
	n.delayed = n.newDelayed()
	n.buckets = n.newBuckets()
	n.recovery = n.newRecovery()
	n.witness = &master.Witness{
		Self: vote.PeerID(n.cfg.Node), Dir: filepath.Join(n.cfg.Data, "votes"), Restored: n.shared.DataDir.Marker.Previous().Restored, Log: n.log,
	}
	n.replicas = n.newReplicas()
	n.retired = n.newRetired(blocked)
	n.views = view.New(view.Deps{Shared: &n.shared, NewLog: n.newLog})
	n.migration = migrate.New(migrate.Deps{Shared: &n.shared, Node: migrationNode{&n.workers, n}})
	n.broadcast = broadcast.New(&n.shared)
	n.closeCycles()
	registerFeatures(n)
	held, err := n.queues.Start(ctx)
	if err != nil {
		return err
	}
	n.workers.add(n.plan(held)...)
	n.groups.PauseAll(ctx, n.started)
	if n.master != nil {
		return n.master.Open()
	}
	return nil
}

// closeCycles sets the dependencies on components that are created after their users.
func (n *Node) closeCycles() {
	n.shared.Store.Placement, n.shared.Store.Recovery = n.queues, n.recovery
	n.balancer.Readiness, n.recovery.Blocks = n.status, n.replicas
	n.status.Controller = n.failover
	n.recovery.Limits = n.replicas.Tuning
	if n.master != nil {
		n.master.Queues, n.master.Readiness = n.queues, n.status
	}
}

// openEndpoints opens the gateway, the RocketMQ listener, the admin API and gossip.
func (n *Node) openEndpoints(advertised netip.Addr) (err error) {
	if n.gateway, err = newGateway(n); err != nil {
		return err
	}
	n.commits = rocketmq.NewCommits(n.cfg.Region, n.cfg.Node, newControlLogs(n), n.log)
	if n.rocketMQ, err = newRocketMQ(n); err != nil {
		return err
	}
	var listed func() *users.Directory
	if n.users != nil {
		listed = n.users.Now
	}
	adminConfig := admin.Config{
		Listen: n.cfg.Listen.Admin, Names: hostNames(n.cfg.Advertise.Admin), Backend: newBackend(n), Version: n.opts.Version, Log: n.log, Users: listed, Secrets: n.secrets,
		Insecure: n.cfg.Insecure, Identity: n.credentials.Identity, Verify: n.cfg.TLS.RequiresClientCert(), Optional: n.cfg.TLS.Optional,
		Collectors: append(gatewayhttp.Collectors(n.gateway), n.latency), Clients: &n.clients,
		Profiles: profiles.Handler,
		Latency:  func() time.Duration { return wan.MaxLatency(n.dialer, n.config().Sites()...) },
	}
	adminConfig.Collectors = append(adminConfig.Collectors, apiserver.MemoryCollectors(n.shared.Memory.Budget)...)
	if n.gateway != nil {
		adminConfig.Gateway = n.gateway.Status
	}
	if n.admin, err = admin.New(adminConfig); err != nil {
		return err
	}
	n.alerts.Deployment = n.admin
	if adminConfig.Listen = n.cfg.Listen.Monitor; adminConfig.Listen != "" {
		if n.monitor, err = admin.NewMonitor(adminConfig, n.shared.Broker.Monitoring()); err != nil {
			return fmt.Errorf("listen.monitor: %w", err)
		}
	}
	keys, err := n.config().Gossip.Keys()
	if err != nil {
		return err
	}
	n.members.Members, err = gossip.Open(gossip.Config{
		Self: gossip.Node{
			Region: n.cfg.Region, Name: n.cfg.Node, Boot: n.boot, Started: n.started,
			NATS: n.NATS(), Admin: n.Admin(), Protocol: mirror.MaxVersion, Version: n.opts.Version, Changes: n.membership.Changes().Count(),
		},
		Listen: n.cfg.Listen.Gossip, Advertise: n.cfg.Advertise.Gossip, Join: n.cfg.Gossip.Join, Keys: keys,
		PeersFile: filepath.Join(n.cfg.Data, "peers.json"), Log: n.log, Timing: n.opts.Timing,
		AdvertiseIP: advertised, Resolver: n.opts.Resolver,
	})
	return err
}

// recordSyncFailure makes the next start recover as after a power cut if the broker's failure is a failed sync.
func (n *Node) recordSyncFailure(failure error) error {
	if !errors.Is(failure, datadir.ErrSyncFailed) {
		return nil
	}
	n.log.Error("the next start will recover as after a power failure; check the volume and the kernel log", "error", failure)
	return n.shared.DataDir.Marker.MarkSyncFailed()
}

// close stops what open started, in reverse order.
func (n *Node) close() error {
	var errs []error
	if n.members.Members != nil {
		if err := n.members.Leave(leaveTimeout); err != nil {
			n.log.Debug("could not announce the shutdown to all nodes", "error", err)
		}
		errs = append(errs, n.members.Close())
	}
	if n.admin != nil {
		errs = append(errs, n.admin.Close())
	}
	if n.monitor != nil {
		errs = append(errs, n.monitor.Close())
	}
	if n.gateway != nil {
		n.gateway.Close()
	}
	if n.rocketMQ != nil {
		n.rocketMQ.Close()
	}
	if n.status != nil {
		n.status.Close()
	}
	if n.dialer != nil {
		n.dialer.Close()
	}
	if n.shared.Broker != nil {
		errs = append(errs, n.shared.Broker.Close())
		errs = append(errs, n.recordSyncFailure(n.shared.Broker.Failing()))
		if len(n.workers.all()) > 0 {
			n.integrity.Close()
			errs = append(errs, n.shared.DataDir.Close(n.cfg.Data))
		}
	}
	return errors.Join(errs...)
}
