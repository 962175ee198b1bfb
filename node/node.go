package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/base/sys"
	"geomq/internal/base/wan"
	"geomq/internal/feature/alerts"
	"geomq/internal/feature/broadcast"
	"geomq/internal/feature/confirmations"
	"geomq/internal/feature/controllog"
	"geomq/internal/feature/delayed"
	"geomq/internal/feature/failover"
	"geomq/internal/feature/groups"
	"geomq/internal/feature/groups/deadletters"
	"geomq/internal/feature/ha/master"
	"geomq/internal/feature/ha/placement"
	"geomq/internal/feature/kv"
	"geomq/internal/feature/logadmin"
	"geomq/internal/feature/migrate"
	"geomq/internal/feature/natslink"
	"geomq/internal/feature/queues"
	"geomq/internal/feature/recovery"
	"geomq/internal/feature/replication"
	"geomq/internal/feature/rocketmq"
	"geomq/internal/feature/sequences"
	"geomq/internal/feature/settings"
	"geomq/internal/feature/status"
	"geomq/internal/feature/view"
	"geomq/internal/service"
	"geomq/internal/service/diskspace"
	"geomq/internal/service/diskstall"
	"geomq/internal/service/integrity"
	"geomq/internal/service/lifecycle"
	"geomq/internal/service/logs"
	"geomq/internal/service/peers"
	"geomq/internal/service/scrub"
	"geomq/mirror"
)

// Node is one node of a region.
type Node struct {
	// cfg is the configuration at the start. Its Regions are nil, because they change: use config.
	cfg         *configs.Config
	initial     *configs.Config // the first result of config
	logs        logs.Configured
	opts        Options
	log         *slog.Logger
	credentials *peers.Credentials
	boot        string
	started     time.Time

	// shared is passed to the features. It also holds the broker, and the other services that open creates.
	shared service.Shared

	members        peers.Gossip
	admin          *admin.Server
	monitor        *admin.Server // serves NATS monitoring; may be nil
	latency        admin.PublishLatency
	gateway        *gateway.Gateway // may be nil
	clients        gateway.Clients  // of all gateways
	rocketMQ       *rocketmq.Server // may be nil
	commits        *rocketmq.Commits
	ready          chan struct{}
	restart        restartSignal
	dialer         *natslink.Dialer
	linkSockets    wan.Sockets
	admission      mirror.Admission
	control        *controllog.Writer
	recent         *controllog.Recent
	events         controllog.Recorder
	peers          peers.Peers
	disk           *diskspace.Monitor
	stall          *diskstall.Detector
	unloaded       recovery.Unloaded
	integrity      *integrity.Checker
	recovery       *recovery.Manager
	retired        *logadmin.RetiredLogs
	retiredWorkers retiredWorkers
	formerOrigins  *logadmin.FormerOrigins
	pendingPurges  logadmin.PendingPurges
	declarations   logadmin.Declarations
	scrubLimiter   *scrub.RateLimiter // nil if scrubbing is disabled
	master         *master.Member     // nil unless the region uses master/slave replication
	witness        *master.Witness
	workers        workerSet
	starting       sync.Mutex // serialises startLog; locked before configuring
	configuring    sync.Mutex // serialises the creation and reconfiguration of workers
	queues         *queues.Manager
	replicas       *replication.Manager
	confirmations  *confirmations.Service
	views          *view.Manager
	broadcast      *broadcast.Service
	migration      *migrate.Migrator
	logAdmin       *logadmin.Service
	status         *status.Collector
	decisions      failover.Decisions
	failover       *failover.Controller
	membership     *failover.Registry
	settings       *settings.File
	users          *settings.Users // nil without a users file
	balancer       *placement.Balancer
	placement      *placement.Reconciler
	gate           *logs.Gate
	duplicates     *recovery.DuplicateGuard
	alerts         *alerts.Watcher
	clientStreams  *status.ClientStreams
	bucketDefs     *kv.Definitions
	buckets        *kv.Manager
	leafs          *status.LeafMonitor
	tasks          sync.WaitGroup

	positions      *groups.Positions // consumer group positions
	deadLetterLogs *deadletters.Logs
	groups         *groups.Coordinator
	catalog        catalog
	sequences      *sequences.Registry
	delayed        *delayed.Scheduler

	failures    *sys.FailureMonitor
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
	cfg = membership.With(cfg)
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
	fixed := *cfg
	fixed.Regions = nil
	n := &Node{
		cfg: &fixed, opts: opts, boot: uuid.NewString(), started: time.Now(),
		log:   opts.Log.With("region", cfg.Region, "node", cfg.Node),
		ready: make(chan struct{}), restart: restartSignal{done: make(chan struct{})}, recent: controllog.NewRecent(controllog.MaxRecent),
		positions: groups.NewPositions(cfg.Region), gate: logs.NewGate(),
		control:    controllog.NewWriter(opts.Log.With("region", cfg.Region, "node", cfg.Node)),
		membership: membership,
	}
	if n.credentials, err = peers.NewCredentials(cfg, n.log); err != nil {
		return nil, err
	}
	if n.users, err = settings.OpenUsers(cfg.UsersFile, n.log); err != nil {
		return nil, err
	}
	n.events = controllog.Recorder{Region: cfg.Region, Node: cfg.Node, Writer: n.control}
	n.peers = peers.Peers{Region: cfg.Region, Boot: n.boot, Gossip: &n.members, Credentials: n.credentials, Secret: n.secret}
	if file := membership.File().Regions; !slices.Equal(file, cfg.Regions) {
		n.log.Warn("the configured regions differ from the recorded membership, which takes precedence; change it with geomq region add or geomq region remove", "named", file, "are", cfg.Regions)
	}
	n.deadLetterLogs = deadletters.NewLogs(n.config, n.log)
	n.bucketDefs = kv.NewDefinitions(n.config, n.log)
	n.sequences = sequences.NewRegistry(&n.shared, sequenceNode{n})
	n.workers.sequences = n.sequences
	n.control.Transient = func(r control.Record) bool { return isTransient(n, r) }
	n.logs = logs.Configured{Config: n.cfg, Logs: func() []configs.Log { return n.config().Logs }, Implicit: func() []configs.Log {
		return slices.Concat(n.deadLetterLogs.All(), n.config().DelayedLogs(), n.bucketDefs.Logs(), n.sequences.OrderLogs())
	}}
	n.formerOrigins = &logadmin.FormerOrigins{Region: cfg.Region, Configured: n.logs}
	n.disk = n.newDiskMonitor()
	n.stall = diskstall.New(diskstall.Config{Node: cfg.Node, Dir: cfg.Data, Log: n.log, Changed: n.recordDiskState})
	if n.cfg.Scrub.Rate > 0 {
		n.scrubLimiter = scrub.NewRateLimiter(int64(n.cfg.Scrub.Rate))
	}
	n.settings = settings.New(settings.Deps{Disk: n.disk, ScrubLimiter: n.scrubLimiter, Log: n.log, Membership: membership, Events: n.events}, membership.File())
	n.failures = sys.NewFailureMonitor(n.log, statusNode{n}.explains)
	n.initial = n.config()
	n.shared = n.newShared()
	if n.shared.Memory, err = planMemory(cfg, n.log); err != nil {
		return nil, err
	}
	n.confirmations = confirmations.New(&n.shared)
	return n, nil
}

// Name returns the node's name, which is unique in its region.
func (n *Node) Name() string { return n.cfg.Node }

// Ready returns a channel that is closed once the node's own logs are open and it serves requests.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// NATS returns the client URL. It is valid once Ready is closed.
func (n *Node) NATS() string { return natsURL(n.cfg, n.shared.Broker) }

// Admin returns the URL of the admin API. It is valid once Ready is closed.
func (n *Node) Admin() string { return adminURL(n.cfg, n.admin.Addr()) }

// Links describes the links that this node runs.
func (n *Node) Links() []admin.Link { return status.Links(n.workers.StatusLogs(), n.cfg.Node) }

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

// RocketMQ returns the host:port for RocketMQ clients, or "" if there is none. It is valid once Ready is closed.
func (n *Node) RocketMQ() string {
	if n.rocketMQ == nil {
		return ""
	}
	return n.rocketMQ.Addr()
}

// Reload applies cfg, the current contents of the configuration file. If loading it failed, the caller passes err and
// the configuration stays unchanged. Settings that cannot change at runtime take effect at the next start, and are
// reported in the log, an event and the status.
func (n *Node) Reload(cfg *configs.Config, err error) { n.settings.Reload(cfg, err) }

// config returns the running configuration, including reloads and membership changes.
func (n *Node) config() *configs.Config { return n.settings.Current() }

// secrets returns all currently accepted secrets.
func (n *Node) secrets() [][]byte {
	all, _ := secrets(n.config()) // validated
	return all
}

// secret returns the primary secret.
func (n *Node) secret() []byte { return n.secrets()[0] }

// Run serves until ctx is cancelled, shuts down and returns nil. It must be called only once. It returns an error if a
// component fails, or if an operation requires a restart, which the package-level Run handles.
func (n *Node) Run(ctx context.Context) error {
	ctx = n.failures.Context(ctx)
	if err := n.open(ctx); err != nil {
		if ctx.Err() != nil {
			err = nil // startup was cancelled
		}
		return errors.Join(err, n.close())
	}
	n.catalog.ready.Store(true)
	n.shared.Records.Added = n.events.LedgerAdded
	n.events.Started(n.opts.Version, n.shared.DataDir.Marker.Previous(), sequences.Supported)
	n.queues.AnnounceAll()
	workCtx, stopWork := context.WithCancel(context.WithoutCancel(ctx))
	serveCtx, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	defer stopWork()
	failed := make(chan error, 9) // one slot for each caller of report
	var serving sync.WaitGroup
	// A broker with a stalled disk leaves links and client requests to the other brokers of its region.
	if n.master == nil {
		serving.Go(func() { report(failed, n.stall.WhileWorking(serveCtx, n.listener().Run)) })
	} else {
		serving.Go(func() { n.master.Elect(serveCtx) })
	}
	serving.Go(func() { report(failed, n.ownListener().Run(serveCtx)) })
	serving.Go(func() { n.stall.Run(serveCtx) })
	serving.Go(func() { n.confirmations.RunCatchUps(serveCtx, n.groups) })
	serving.Go(func() { report(failed, n.confirmations.Run(serveCtx, n.shared.Broker.Conn())) })
	serving.Go(func() { report(failed, n.admin.Run(serveCtx)) })
	if n.monitor != nil {
		serving.Go(func() { report(failed, n.monitor.Run(serveCtx)) })
	}
	if n.gateway != nil {
		n.tasks.Go(func() { report(failed, n.gateway.Run(workCtx)) })
	}
	if n.rocketMQ != nil {
		n.tasks.Go(func() { n.rocketMQ.Run(workCtx) })
	}
	n.tasks.Go(func() { report(failed, n.stall.WhileWorking(workCtx, n.serveConfirms)) })
	n.tasks.Go(func() { report(failed, n.stall.WhileWorking(workCtx, n.serveFetches)) })
	n.tasks.Go(func() { report(failed, n.stall.WhileWorking(workCtx, n.status.ServeFailbackChecks)) })
	n.tasks.Go(func() { supervisor{n}.runWorkers(workCtx) })
	n.tasks.Go(func() { n.failover.Run(workCtx) })
	n.tasks.Go(func() { report(failed, n.status.Availability.Run(workCtx)) })
	n.tasks.Go(func() { n.signalReady(workCtx) })
	n.tasks.Go(func() { n.logAdmin.RunLedgerRetention(workCtx) })
	n.tasks.Go(func() { n.replicas.WatchLag(workCtx) })
	n.tasks.Go(func() { sys.Supervise(workCtx, n.otherSites, n.dialer.Monitor) })
	n.tasks.Go(func() { n.linkSockets.Run(workCtx) })
	n.tasks.Go(func() { n.duplicates.Watch(workCtx) })
	n.tasks.Go(func() { n.credentials.Watch(workCtx, n.members.Members, n.events) })
	n.tasks.Go(func() { n.alerts.Run(workCtx) })
	n.tasks.Go(func() { n.definitions.Run(workCtx) })
	n.tasks.Go(func() { n.sequences.Run(workCtx) })
	n.tasks.Go(func() { n.commits.Run(workCtx) })
	n.tasks.Go(func() { n.clientStreams.Run(workCtx) })
	n.tasks.Go(func() { n.users.Watch(workCtx, reloader{n}.setUsers) })
	n.tasks.Go(func() { n.broadcast.Run(workCtx) })
	n.tasks.Go(func() { n.leafs.Run(workCtx) })
	n.tasks.Go(func() { n.integrity.Run(workCtx, n.restart.Request) })
	n.tasks.Go(func() { reloader{n}.follow(workCtx) })
	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	case <-n.restart.done:
		err = errRestart
	case <-n.members.Moved():
		err = errRestart
	}
	if n.master != nil {
		n.master.PrepareSuccessor(serveCtx)
	}
	n.releaseClients(serveCtx, err)
	if own := n.workers.Find(geo.ControlLog(n.cfg.Region)); own != nil && own.IsOrigin() && own.Opened() { // otherwise the event cannot be written
		flushCommits(n.commits)
		n.events.Stopped()
	}
	n.balancer.Leave()
	n.confirmations.Flush()
	stopWork()
	n.tasks.Wait()
	stopServing()
	serving.Wait()
	return errors.Join(err, n.close())
}

// releaseClients waits until the node's clients have moved to other nodes. cause is why it stops, or nil.
func (n *Node) releaseClients(ctx context.Context, cause error) {
	var rocketMQ sync.WaitGroup
	defer rocketMQ.Wait()
	rocketMQ.Go(func() { shutDownRocketMQ(n.rocketMQ, cause) })
	if remaining := n.clients.Leave(ctx); remaining > 0 {
		n.log.Warn("stopping although gateways have not moved all clients; those will reconnect", "clients", remaining, "waited", gateway.MoveTimeout)
	}
}

func report(failed chan<- error, err error) {
	if err != nil {
		failed <- err
	}
}

// signalReady closes n.ready once the node's own logs are open.
func (n *Node) signalReady(ctx context.Context) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		if n.shared.Role.Settled() && n.status.Open() {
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
