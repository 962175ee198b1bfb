package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
	"geomq/geo/users"
	"geomq/geo/wan"
	"geomq/internal/admin/apiserver"
	"geomq/internal/admin/gatewayhttp"
	"geomq/internal/node/availability/placement"
	"geomq/internal/node/messaging/broadcast"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/messaging/view"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/losses"
	"geomq/internal/node/operations/migrate"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/recovery"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/integrity"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/topology"
	"geomq/mirror"
)

// leaveTimeout limits how long a closing node announces its departure over gossip.
const leaveTimeout = time.Second

// open starts the broker and the listeners, and creates the components.
func (n *Node) open(ctx context.Context) error {
	// First, so that the broker does not lead logs while the node waits for DNS.
	advertised, err := gossip.AwaitAddress(ctx, n.opts.Resolver, n.cfg.Advertise.Gossip, n.log)
	if err == nil {
		err = n.prepareDataDir()
	}
	setAside := logstore.SetAside(n.cfg.Data)
	var blocked []geo.Topic
	if err == nil {
		blocked, err = n.openStore(ctx)
	}
	if err == nil {
		n.shared.Store = n.newStore()
		err = n.recoverParts(ctx, setAside)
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
	n.log.Info("node is up", "nats", n.NATS(), "admin", n.Admin(), "gossip", n.shared.Gossip.Addr(), "version", n.opts.Version)
	return nil
}

// prepareDataDir opens and repairs the data directory.
func (n *Node) prepareDataDir() (err error) {
	if err = topology.Check(n.config()); err != nil {
		return err
	}
	if err = logstore.MakeRoom(n.cfg.Data); err != nil {
		return err
	}
	if n.shared.DataDir, err = n.openDataDir(); err != nil {
		return err
	}
	return n.repairFiles()
}

// openStore starts the broker. It returns the topics of retired logs, on which publishes are blocked.
func (n *Node) openStore(ctx context.Context) (blocked []geo.Topic, err error) {
	c := n.components
	assigned := n.metadata.loadGroups()
	n.metadata.bucketDefs.Load()
	if err = n.metadata.sequences.FindOrderLogs(n.cfg.Data); err != nil {
		return nil, err
	}
	blocked, err = n.metadata.retiredRule().Topics(n.cfg.Data, n.shared.Configured.Topics())
	if err != nil {
		return nil, err
	}
	storageSecret, keys, err := brokerSecrets(n.config())
	if err != nil {
		return nil, err
	}
	shut := slices.Concat(n.shared.Configured.Topics(), blocked)
	cfg := brokerConfig(n.cfg, storageSecret, keys, n.credentials.Identity, shut, n.opts.BrokerLog)
	cfg.NoOwn, cfg.Users = status.ClientStreamRefusal(n.cfg), n.users.Now()
	cfg.SyncStreams = n.cfg.Own.Flush == configs.FlushSync
	cfg.SkipElection = true
	cfg.Groups = assigned
	cfg.Memory = n.shared.Memory.Budget
	n.linkSockets.WantsBBR = n.wantsBBR
	if len(keys) > 0 || n.cfg.Insecure { // otherwise the node listens only on loopback
		cfg.LinkConnected = n.linkSockets.Add
	}
	cfg.Permit = func() error { return n.shared.Role.Permit() }
	if n.cfg.Broker.Elects() {
		cfg.Reserved = func(id geo.CommitLog, next geo.Offset) bool {
			return c.master.Reserved(id, next)
		}
	} else { // a slave opens no log, and would never release them
		cfg.HeldReads = recovery.OutdatedStreams(n.shared.DataDir, n.shared.Configured)
	}
	cfg.Ceiling = n.shared.DataDir.Checkpoints.Limit
	cfg.Protected, cfg.IsGroup = n.metadata.groupNames(), n.metadata.isGroup
	cfg.Catalog = n.catalog
	cfg.Lazy = func(id geo.CommitLog) bool { return !n.shared.Configured.Flushes(id) }
	cfg.Compressed = n.shared.Configured.Compressed
	cfg.Stalled = func() bool { return n.shared.Stall.Reason() != "" }
	cfg.MaxAge = n.maxAge
	cfg.PermitTrim = n.components.permitTrim
	cfg.TailLost = n.shared.DataDir.MarkTailLost
	cfg.Conversion = n.conversion()
	cfg.PublishLatency = n.latency.Observer
	cfg.Confirmer = c.confirmer
	if n.cfg.Broker.Clustered() && n.shared.DataDir.Marker.NeedsRejoin() {
		cfg.Copied = n.shared.DataDir.Marker.Copied()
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
	if n.shared.Records, err = logs.OpenRecords(ctx, n.shared.Broker, n.cfg.Region, n.shared.Configured.RecordCopies()); err != nil {
		return nil, err
	}
	return blocked, nil
}

// openDataDir determines what the previous run may have lost, and marks the data directory as in use.
func (n *Node) openDataDir() (*checkpoint.DataDir, error) {
	flushed := func(stream string) bool {
		id, err := geo.ParseCommitLog(stream)
		// With elections, another node may have accepted messages.
		return err == nil && n.shared.Configured.Flushes(id) && !n.cfg.Broker.Elects()
	}
	dir, err := checkpoint.OpenDataDir(n.cfg.Data, n.cfg.Region, n.cfg.Broker.Clustered(), flushed)
	if err == nil {
		err = losses.MarkClientStreams(dir.Marker)
	}
	if err != nil || !dir.Marker.Previous().Killed() || n.cfg.Own.Flush != configs.FlushSync {
		return dir, err
	}
	return dir, checkpoint.ResyncTails(n.cfg.Data)
}

// repairFiles repairs the damaged files outside the directory store. Its event is written once the control log is open.
func (n *Node) repairFiles() error {
	n.integrity = integrity.New(integrity.Config{
		Data: n.cfg.Data, Marker: n.shared.DataDir.Marker, Log: n.log,
		Clustered: n.cfg.Broker.Clustered(),
		Writable:  func() bool { return n.shared.Broker.Engine().Failing() == nil },
	})
	findings, err := n.integrity.Repair()
	if len(findings) > 0 {
		n.events.FilesRepaired(findings)
	}
	return err
}

// recoverParts recovers damaged seals and journals. setAside has what the storage engine had set aside before this start.
func (n *Node) recoverParts(ctx context.Context, setAside []string) error {
	n.parts = integrity.NewParts(integrity.PartsConfig{
		Data: n.cfg.Data, Region: n.cfg.Region, Logs: n.shared.Store, Marker: n.shared.DataDir.Marker, Limiter: n.scrubLimiter,
		SetAside: setAside, Events: n.events, Log: n.log,
	})
	return n.parts.Recover(ctx)
}

// openComponents creates the components and the worker of each log. The order matters: a component must be created
// after its dependencies, except for those that closeCycles sets.
func (n *Node) openComponents(ctx context.Context, blocked []geo.Topic) (err error) {
	c := n.components
	c.balancer = placement.NewBalancer(placement.BalancerDeps{Shared: &n.shared, Clients: &n.clients, Decisions: &n.metadata.decisions})
	c.duplicates = recovery.NewDuplicateGuard(&n.shared)
	c.placement = placement.NewReconciler(placement.ReconcilerDeps{Shared: &n.shared, Balancer: c.balancer})
	if c.master, err = n.newMaster(); err != nil {
		return err
	}
	n.shared.Role = n.newRole()
	c.status = n.newStatus()
	c.clientStreams = status.NewClientStreams(&n.shared)
	c.leafs = status.NewLeafMonitor(&n.shared)
	c.alerts = n.newAlerts()
	c.failover = n.newFailover()
	c.retention = n.newRetention()
	c.queues = n.newQueues()
	c.logAdmin = n.newLogAdmin()
	c.groups = n.newGroups()
	c.logAdmin.Groups = c.groups // which writes dead letters through it
	c.losses = losses.New(&n.shared, c.groups)
	c.delayed = n.newDelayed()
	c.buckets = n.newBuckets()
	tuning := replication.NewTuning(replication.TuningDeps{Shared: &n.shared, Decisions: &n.metadata.decisions})
	c.links = &linkFactory{shared: &n.shared, tuning: tuning, groups: c.groups, master: c.master}
	c.recovery = n.newRecovery(tuning)
	c.replicas = n.newReplicas(tuning)
	c.retired = n.newRetired(blocked)
	c.views = view.New(view.Deps{Shared: &n.shared, NewLog: n.planner.newLog})
	c.eraser = logadmin.NewEraser(c.logAdmin, c.views, c.losses, c.status)
	c.migration = migrate.New(migrate.Deps{Shared: &n.shared, Node: migrationNode{n.workers, n.planner}})
	c.broadcast = broadcast.New(&n.shared)
	n.closeCycles()
	held, err := c.queues.Start(ctx)
	if err != nil {
		return err
	}
	n.workers.add(n.planner.plan(held)...)
	c.groups.PauseAll(ctx, n.shared.Started)
	if c.master != nil {
		return c.master.Open()
	}
	return nil
}

// closeCycles sets the dependencies on components that are created after their users.
func (n *Node) closeCycles() {
	c := n.components
	n.shared.Store.Placement = c.queues
	c.balancer.Readiness, c.recovery.Repairer = c.status, c.replicas
	c.status.Controller = c.failover
	n.shared.Features.Features = c.features(n.shared.Peers, n.users)
	c.definitions.Features = n.shared.Features.Features
	if c.master != nil {
		c.master.Queues, c.master.Readiness = c.queues, c.status
	}
}

// openEndpoints opens the gateway, the RocketMQ listener, the admin API and gossip.
func (n *Node) openEndpoints(advertised netip.Addr) (err error) {
	if n.endpoints.gateway, err = newGateway(n); err != nil {
		return err
	}
	n.components.commits = rocketmq.NewCommits(n.cfg.Region, n.cfg.Node, newControlLogs(n), n.log)
	if n.endpoints.rocketMQ, err = newRocketMQ(n); err != nil {
		return err
	}
	n.responder = n.newResponder()
	var listed func() *users.Directory
	if n.users != nil {
		listed = n.users.Now
	}
	backend := n.newBackend()
	adminConfig := apiserver.Config{
		Listen: n.cfg.Listen.Admin, Names: hostNames(n.cfg.Advertise.Admin), Version: n.opts.Version,
		Backend: backend, Handlers: n.newHandlers(backend),
		Log: n.log, Users: listed, Secrets: n.secrets,
		Insecure: n.cfg.Insecure, Identity: n.credentials.Identity, Verify: n.cfg.TLS.RequiresClientCert(), Optional: n.cfg.TLS.Optional,
		Collectors: append(gatewayhttp.Collectors(n.endpoints.gateway), n.latency), Clients: &n.clients,
		Latency: func() time.Duration { return wan.MaxLatency(n.dialer, n.config().Sites()...) },
	}
	adminConfig.Collectors = append(adminConfig.Collectors, apiserver.MemoryCollectors(n.shared.Memory.Budget)...)
	if n.endpoints.gateway != nil {
		adminConfig.Gateway = n.endpoints.gateway.Status
	}
	n.endpoints.starting.Close()
	if n.endpoints.admin, err = apiserver.New(adminConfig); err != nil {
		return err
	}
	n.components.alerts.Deployment = n.endpoints.admin
	if adminConfig.Listen = n.cfg.Listen.Monitor; adminConfig.Listen != "" {
		if n.endpoints.monitor, err = apiserver.NewMonitor(adminConfig, n.shared.Broker.Monitoring()); err != nil {
			return fmt.Errorf("listen.monitor: %w", err)
		}
	}
	keys, err := n.config().Gossip.Keys()
	if err != nil {
		return err
	}
	n.shared.Gossip.Members, err = gossip.Open(gossip.Config{
		Self: gossip.Node{
			Region: n.cfg.Region, Name: n.cfg.Node, Boot: n.shared.Boot, Started: n.shared.Started,
			NATS: n.NATS(), Admin: n.Admin(), Protocol: mirror.Version, Version: n.opts.Version,
			Changes: n.metadata.membership.Changes().Count(),
		},
		Listen: n.cfg.Listen.Gossip, Advertise: n.cfg.Advertise.Gossip, Join: n.cfg.Gossip.Join, Keys: keys,
		PeersFile: filepath.Join(n.cfg.Data, "peers.json"), Log: n.log, Timing: n.opts.Timing,
		AdvertiseIP: advertised, Resolver: n.opts.Resolver,
	})
	return err
}

// endpoints holds a node's listeners other than those of its broker and gossip. One that is not configured, or not open yet, is nil.
type endpoints struct {
	starting startupProbes
	admin    *apiserver.Server
	monitor  *apiserver.Server // serves NATS monitoring
	gateway  *gateway.Gateway
	rocketMQ *rocketmq.Server
}

func (e *endpoints) close() error {
	e.starting.Close()
	var errs []error
	if e.admin != nil {
		errs = append(errs, e.admin.Close())
	}
	if e.monitor != nil {
		errs = append(errs, e.monitor.Close())
	}
	if e.gateway != nil {
		e.gateway.Close()
	}
	if e.rocketMQ != nil {
		e.rocketMQ.Close()
	}
	return errors.Join(errs...)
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
	if n.shared.Gossip.Members != nil {
		if err := n.shared.Gossip.Leave(leaveTimeout); err != nil {
			n.log.Debug("could not announce the shutdown to all nodes", "error", err)
		}
		errs = append(errs, n.shared.Gossip.Close())
	}
	errs = append(errs, n.endpoints.close())
	if n.components.status != nil {
		n.components.status.Close()
	}
	n.dialer.Close()
	if n.shared.Broker != nil {
		errs = append(errs, n.shared.Broker.Close())
		errs = append(errs, n.recordSyncFailure(n.shared.Broker.Engine().Failing()))
		if len(n.workers.all()) > 0 {
			n.integrity.Close()
			errs = append(errs, n.shared.DataDir.Close(n.cfg.Data))
		}
	}
	return errors.Join(errs...)
}
