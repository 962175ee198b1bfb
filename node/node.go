package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"geomq/admin"
	"geomq/admin/gatewayhttp"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/geo/users"
	"geomq/geo/vote"
	"geomq/internal/alerts"
	"geomq/internal/broadcast"
	"geomq/internal/checkpoint"
	"geomq/internal/controllog"
	"geomq/internal/delayed"
	"geomq/internal/diskspace"
	"geomq/internal/failover"
	"geomq/internal/groups"
	"geomq/internal/groups/deadletters"
	"geomq/internal/ha/master"
	"geomq/internal/ha/placement"
	"geomq/internal/kv"
	"geomq/internal/lifecycle"
	"geomq/internal/logadmin"
	"geomq/internal/logs"
	"geomq/internal/migrate"
	"geomq/internal/natslink"
	"geomq/internal/peers"
	"geomq/internal/queues"
	"geomq/internal/recovery"
	"geomq/internal/replication"
	"geomq/internal/settings"
	"geomq/internal/status"
	"geomq/internal/view"
	"geomq/mirror"
	"geomq/mirror/scrub"
)

// leaveTimeout limits how long a closing node announces its departure over gossip.
const leaveTimeout = time.Second

// Node is one node of a region.
type Node struct {
	cfg      *configs.Config // from the file, with later membership changes
	logs     logs.Configured
	opts     Options
	log      *slog.Logger
	identity *peers.Credentials
	boot     string
	started  time.Time

	broker         *broker.Broker
	members        peers.Gossip
	admin          *admin.Server
	monitor        *admin.Server    // serves NATS monitoring; may be nil
	gateway        *gateway.Gateway // may be nil
	ready          chan struct{}
	restart        restartSignal
	dialer         *natslink.Dialer
	admission      mirror.Admission
	records        *logs.Records
	store          *logs.Store
	dataDir        *checkpoint.DataDir
	control        *controllog.Writer
	recent         *controllog.Recent
	events         controllog.Recorder
	peers          peers.Peers
	disk           *diskspace.Monitor
	unloaded       recovery.Unloaded
	recovery       *recovery.Manager
	retired        *logadmin.RetiredLogs
	retiredWorkers retiredWorkers
	pace           *scrub.RateLimiter // nil if scrubbing is disabled
	lead           logs.Role
	master         *master.Member // nil unless the region uses master/slave replication
	witness        *master.Witness
	workers        workerSet
	queues         *queues.Manager
	replicas       *replication.Manager
	views          *view.Manager
	broadcast      *broadcast.Service
	migration      *migrate.Migrator
	ledger         logadmin.Ledger
	status         *status.Collector
	decisions      failover.Decisions
	regions        *failover.Controller
	membership     *failover.Registry
	settings       *settings.File
	users          *settings.Users // nil without a users file
	handover       *placement.Balancer
	copies         *placement.Reconciler
	gate           *logs.Gate
	duplicates     *recovery.DuplicateGuard
	alerts         *alerts.Watcher
	own            *status.ClientStreams
	bucketDefs     *kv.Definitions
	buckets        *kv.Manager
	leafs          *status.LeafMonitor
	group          sync.WaitGroup

	positions *groups.Positions // of consumer groups
	dead      *deadletters.Logs
	groups    *groups.Coordinator
	catalog   catalog
	later     *delayed.Scheduler

	features    lifecycle.Registry
	definitions *lifecycle.DefinitionCopier
}

// New creates a node without starting it. The error lists all problems in cfg. Recorded operations that added or
// removed regions take precedence over the regions in cfg.
func New(cfg *configs.Config, opts Options) (*Node, error) {
	if problems := cfg.Validate(); len(problems) > 0 {
		return nil, problems
	}
	membership, err := failover.OpenRegistry(cfg)
	if err != nil {
		return nil, err
	}
	cfg = membership.Begin()
	if problems := cfg.Validate(); len(problems) > 0 {
		return nil, fmt.Errorf("after applying the recorded region additions and removals: %w", problems)
	}
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}
	if opts.BrokerLog == nil {
		opts.BrokerLog = opts.Log
	}
	if opts.Timing == (gossip.Timing{}) {
		opts.Timing = gossip.WAN()
		if onLoopback(cfg) {
			opts.Timing = gossip.Loopback()
		}
	}
	n := &Node{
		cfg: cfg, opts: opts, boot: uuid.NewString(), started: time.Now(),
		log:   opts.Log.With("region", cfg.Region, "node", cfg.Node),
		ready: make(chan struct{}), restart: restartSignal{done: make(chan struct{})}, recent: controllog.NewRecent(controllog.MaxRecent),
		positions: groups.NewPositions(cfg.Region), gate: logs.NewGate(), lead: logs.StandaloneRole{},
		control:    controllog.NewWriter(opts.Log.With("region", cfg.Region, "node", cfg.Node)),
		membership: membership,
	}
	if n.identity, err = peers.NewCredentials(cfg, n.log); err != nil {
		return nil, err
	}
	if n.users, err = settings.OpenUsers(cfg.UsersFile, n.log); err != nil {
		return nil, err
	}
	n.events = controllog.Recorder{Region: cfg.Region, Node: cfg.Node, Writer: n.control}
	n.peers = peers.Peers{Region: cfg.Region, Boot: n.boot, Gossip: &n.members, Credentials: n.identity, Secret: n.secret}
	if file := membership.File().Regions; !slices.Equal(file, cfg.Regions) {
		n.log.Warn("the configured regions differ from the recorded membership, which takes precedence; change it with geomq region add or geomq region remove", "named", file, "are", cfg.Regions)
	}
	n.dead = deadletters.NewLogs(n.now, n.log)
	n.bucketDefs = kv.NewDefinitions(cfg, n.log)
	n.logs = logs.Configured{Config: cfg, Logs: func() []configs.Log { return n.now().Logs }, Implicit: func() []configs.Log { return slices.Concat(n.dead.All(), n.now().DelayedLogs(), n.bucketDefs.Logs()) }}
	n.disk = n.newSpace()
	if n.cfg.Scrub.Rate > 0 {
		n.pace = scrub.NewRateLimiter(int64(n.cfg.Scrub.Rate))
	}
	n.settings = settings.New(settings.Deps{Disk: n.disk, Pace: n.pace, Log: n.log, Membership: membership, Events: n.events}, membership.File())
	return n, nil
}

// Name returns the node's name, which is unique in its region.
func (n *Node) Name() string { return n.cfg.Node }

// Ready returns a channel that is closed once the node's own logs are open and it serves requests.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// NATS returns the client URL. It is valid once Ready is closed.
func (n *Node) NATS() string { return natsURL(n.cfg, n.broker) }

// Admin returns the URL of the admin API. It is valid once Ready is closed.
func (n *Node) Admin() string { return adminURL(n.cfg, n.admin.Addr()) }

// Links describes the links that this node runs.
func (n *Node) Links() []admin.Link { return status.Links(n.workers.StatusLogs(), n.cfg.Node) }

// Run serves until ctx is cancelled, shuts down and returns nil. It must be called only once. It returns an error if a
// component fails, or if an operation requires a restart, which the package-level Run handles.
func (n *Node) Run(ctx context.Context) error {
	if err := n.open(ctx); err != nil {
		if ctx.Err() != nil {
			err = nil // startup was cancelled
		}
		return errors.Join(err, n.close())
	}
	n.catalog.ready.Store(true)
	n.records.Added = n.events.Kept
	n.events.Started(n.opts.Version, n.dataDir.Mark.Previous())
	n.queues.AnnounceAll()
	links, stopLinks := context.WithCancel(context.WithoutCancel(ctx))
	answers, stopAnswers := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAnswers()
	defer stopLinks()
	failed := make(chan error, 8) // one slot for each caller of report
	var serving sync.WaitGroup
	if n.master == nil {
		serving.Go(func() { report(failed, n.listener().Run(answers)) })
	} else {
		serving.Go(func() { n.master.Elect(answers) })
	}
	serving.Go(func() { report(failed, n.ownListener().Run(answers)) })
	serving.Go(func() { report(failed, n.admin.Run(answers)) })
	if n.monitor != nil {
		serving.Go(func() { report(failed, n.monitor.Run(answers)) })
	}
	if n.gateway != nil {
		n.group.Go(func() { report(failed, n.gateway.Run(links)) })
	}
	n.group.Go(func() { report(failed, n.confirm(links)) })
	n.group.Go(func() { report(failed, n.fetch(links)) })
	n.group.Go(func() { report(failed, n.serveFailbackChecks(links)) })
	n.group.Go(func() { n.runWorkers(links) })
	n.group.Go(func() { n.regions.Run(links) })
	n.group.Go(func() { n.announce(links) })
	n.group.Go(func() { n.ledger.RunRetention(links) })
	n.group.Go(func() { n.replicas.WatchLag(links) })
	n.group.Go(func() { n.duplicates.Watch(links) })
	n.group.Go(func() { n.identity.Watch(links, n.members.Members, n.events) })
	n.group.Go(func() { n.alerts.Run(links) })
	n.group.Go(func() { n.definitions.Run(links) })
	n.group.Go(func() { n.own.Run(links) })
	n.group.Go(func() { n.users.Watch(links, reloader{n}.setUsers) })
	n.group.Go(func() { n.broadcast.Run(links) })
	n.group.Go(func() { n.leafs.Run(links) })
	n.group.Go(func() { reloader{n}.follow(links) })
	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	case <-n.restart.done:
		err = errRestart
	case <-n.members.Moved():
		err = errRestart
	}
	if own := n.workers.Find(geo.ControlLog(n.cfg.Region)); own != nil && own.IsOrigin() && own.Opened() { // otherwise the event cannot be written
		n.events.Stopped()
	}
	n.handover.Leave()
	stopLinks()
	n.group.Wait()
	stopAnswers()
	serving.Wait()
	return errors.Join(err, n.close())
}

func report(failed chan<- error, err error) {
	if err != nil {
		failed <- err
	}
}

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
	flushed := func(stream string) bool {
		id, err := geo.ParseCommitLog(stream)
		return err == nil && n.logs.Flushes(id) && !n.cfg.Broker.Elects() // with elections, another node may have accepted messages
	}
	if n.dataDir, err = checkpoint.OpenDataDir(n.cfg.Data, n.cfg.Region, n.cfg.Broker.Clustered(), flushed); err != nil {
		return nil, err
	}
	if n.unloaded, err = recovery.RepairStreams(n.cfg.Data, n.dataDir.UncleanReason(), n.cfg.Broker.Clustered(), n.log); err != nil {
		return nil, err
	}
	assigned := n.loadGroups()
	n.bucketDefs.Load()
	blocked, err = n.retiredRule().Topics(n.cfg.Data, n.logs.Topics())
	if err != nil {
		return nil, err
	}
	storageSecret, keys, err := brokerSecrets(n.now())
	if err != nil {
		return nil, err
	}
	cfg := brokerConfig(n.cfg, storageSecret, keys, n.identity.Identity, slices.Concat(n.logs.Topics(), blocked), n.opts.BrokerLog)
	cfg.NoOwn, cfg.Users = status.ClientStreamRefusal(n.cfg), n.users.Now()
	cfg.SyncAlways, cfg.Groups, cfg.Permit = n.logs.SomeFlushed(), assigned, func() error { return n.lead.Permit() }
	cfg.Protected, cfg.IsGroup = groupCatalog{n}.groupNames(), groupCatalog{n}.isGroup
	n.catalog.node, cfg.Catalog = n, &n.catalog
	cfg.Plain, cfg.Lazy = func(empty bool) bool { return n.replicas.Plain(empty) }, func(id geo.CommitLog) bool { return !n.logs.Flushes(id) }
	if n.cfg.Broker.Clustered() && n.dataDir.Mark.NeedsRejoin() {
		recovery.ConfigureUncleanBroker(&cfg, n.cfg.Logs, n.dataDir)
	}
	if n.broker, err = broker.Open(ctx, cfg); err != nil {
		return nil, err
	}
	if n.cfg.Broker.Clustered() {
		if err = n.dataDir.Mark.MarkRejoined(); err != nil {
			return nil, err
		}
	}
	if n.records, err = logs.OpenRecords(ctx, n.broker, n.cfg.Region, n.logs.RecordCopies()); err != nil {
		return nil, err
	}
	return blocked, nil
}

// openComponents creates the components and the worker of each log. The order matters: a component must be created
// after its dependencies, except for those that closeCycles sets.
func (n *Node) openComponents(ctx context.Context, blocked []geo.Topic) (err error) {
	n.store = n.newStore()
	n.dialer = n.newDialer()
	n.handover, n.duplicates = n.newHandover(), n.newDuplicateDetector()
	n.copies = placement.NewReconciler(placement.ReconcilerDeps{Logs: n.logs, Broker: n.broker, Log: n.log, Events: n.events, Balancer: n.handover})
	if n.master, err = n.newMaster(); err != nil {
		return err
	}
	n.lead = n.newLead()
	n.status = n.newStatus()
	n.own, n.leafs = n.newOwn(), n.newLeafs()
	n.alerts = n.newAlerts()
	n.regions = n.newRegions()
	n.queues = n.newQueues()
	n.ledger = n.newLedger()
	n.groups = n.newGroups()
	n.later = n.newDelayed()
	n.buckets = n.newBuckets()
	n.recovery = n.newRecovery()
	n.witness = &master.Witness{
		Self: vote.Party(n.cfg.Node), Dir: filepath.Join(n.cfg.Data, "votes"), Restored: n.dataDir.Mark.Previous().Restored, Log: n.log,
	}
	n.replicas, n.retired, n.views, n.migration = n.newReplicas(), n.newRetired(blocked), n.newViews(), n.newMigration()
	n.broadcast = broadcast.New(n.broker, n.settings, n.log)
	n.closeCycles()
	registerFeatures(n)
	held, err := n.queues.Start(ctx)
	if err != nil {
		return err
	}
	n.workers.add(n.plan(held)...)
	n.groups.PauseAll(ctx)
	if n.master != nil {
		return n.master.Open()
	}
	return nil
}

// closeCycles sets the dependencies on components that are created after their users.
func (n *Node) closeCycles() {
	n.store.Placement, n.store.Recovery = n.queues, n.recovery
	n.handover.Readiness = n.status
	if n.master != nil {
		n.master.Queues, n.master.Readiness = n.queues, n.status
	}
}

// openEndpoints opens the gateway, the admin API and gossip.
func (n *Node) openEndpoints(advertised netip.Addr) (err error) {
	if n.gateway, err = n.newGateway(); err != nil {
		return err
	}
	var listed func() *users.Directory
	if n.users != nil {
		listed = n.users.Now
	}
	adminConfig := admin.Config{
		Listen: n.cfg.Listen.Admin, Names: hostNames(n.cfg.Advertise.Admin), Backend: n.backend(), Version: n.opts.Version, Log: n.log, Users: listed, Secrets: n.secrets,
		Insecure: n.cfg.Insecure, Identity: n.identity.Identity, Verify: n.cfg.TLS.RequiresClientCert(), Optional: n.cfg.TLS.Optional, Collectors: gatewayhttp.Collectors(n.gateway),
	}
	if n.gateway != nil {
		adminConfig.Gateway = n.gateway.Status
	}
	if n.admin, err = admin.New(adminConfig); err != nil {
		return err
	}
	n.alerts.Deployment = n.admin
	if adminConfig.Listen = n.cfg.Listen.Monitor; adminConfig.Listen != "" {
		if n.monitor, err = admin.NewMonitor(adminConfig, n.broker.Monitoring()); err != nil {
			return fmt.Errorf("listen.monitor: %w", err)
		}
	}
	keys, err := n.now().Gossip.Keys()
	if err != nil {
		return err
	}
	n.members.Members, err = gossip.Open(gossip.Config{
		Self: gossip.Node{
			Region: n.cfg.Region, Name: n.cfg.Node, Boot: n.boot, Started: n.started,
			NATS: n.NATS(), Admin: n.Admin(), Protocol: mirror.MaxVersion, Version: n.opts.Version,
		},
		Listen: n.cfg.Listen.Gossip, Advertise: n.cfg.Advertise.Gossip, Join: n.cfg.Gossip.Join, Keys: keys,
		PeersFile: filepath.Join(n.cfg.Data, "peers.json"), Log: n.log, Timing: n.opts.Timing,
		AdvertiseIP: advertised, Resolver: n.opts.Resolver,
	})
	return err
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
	if n.status != nil {
		n.status.Close()
	}
	if n.dialer != nil {
		n.dialer.Close()
	}
	if n.broker != nil {
		errs = append(errs, n.broker.Close())
		if len(n.workers.all()) > 0 {
			errs = append(errs, n.dataDir.Close(n.cfg.Data))
		}
	}
	return errors.Join(errs...)
}

// announce closes n.ready once the node's own logs are open.
func (n *Node) announce(ctx context.Context) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		if n.lead.Settled() && n.status.Open() {
			close(n.ready)
			return
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// States returns the region states known to this node. The table is immutable.
func (n *Node) States() states.Table {
	table, _ := n.decisions.Now()
	return table
}

// Gateway returns the host:port of the embedded gateway, or "" if there is none. It is valid once Ready is closed.
func (n *Node) Gateway() string {
	if n.gateway == nil {
		return ""
	}
	return n.gateway.Addr()
}

// Reload applies cfg, the current contents of the configuration file. If loading it failed, the caller passes err and
// the configuration stays unchanged. Settings that cannot change at runtime take effect at the next start, and are
// reported in the log, an event and the status.
func (n *Node) Reload(cfg *configs.Config, err error) { n.settings.Reload(cfg, err) }

// now returns the running configuration, including reloaded changes.
func (n *Node) now() *configs.Config { return n.settings.Current() }

// secrets returns all currently accepted secrets.
func (n *Node) secrets() [][]byte {
	all, _ := secrets(n.now()) // validated
	return all
}

// secret returns the primary secret.
func (n *Node) secret() []byte { return n.secrets()[0] }
