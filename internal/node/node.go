package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/states"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiserver"
	"geomq/internal/node/availability/failover"
	"geomq/internal/node/messaging/sequences"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication/confirmations"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/replication/natslink"
	"geomq/internal/node/service"
	"geomq/internal/node/service/diskstall"
	"geomq/internal/node/service/integrity"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/memory"
	"geomq/internal/node/service/peers"
	"geomq/internal/node/service/scrub"
	"geomq/internal/sys"
)

// Node is one node of a region.
type Node struct {
	// cfg is the configuration at the start. Its Regions are nil, because they change: use config.
	cfg         *configs.Config
	initial     *configs.Config // the first result of config
	opts        Options
	log         *slog.Logger
	settings    *settings.File
	agreement   *settings.Agreement
	users       *settings.Users // nil without a users file
	credentials *peers.Credentials

	// shared is passed to the features. It also holds the broker, and the other services that open creates.
	shared       service.Shared
	events       controllog.Recorder
	dialer       *natslink.Dialer
	linkSockets  wan.Sockets
	clients      gateway.Clients // of all gateways
	latency      apiserver.PublishLatency
	scrubLimiter *scrub.RateLimiter // nil if scrubbing is disabled
	failures     *sys.FailureMonitor

	metadata   *metadata
	components *components
	workers    *workerSet
	planner    *planner
	catalog    *catalog

	// opened is when open returned, or nil. A conversion can precede that by hours.
	opened atomic.Pointer[time.Time]

	// open creates these.
	integrity *integrity.Checker
	parts     *integrity.Parts
	endpoints endpoints
	responder *responder

	ready   chan struct{}
	restart restartSignal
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
	opts = opts.withDefaults(cfg)
	fixed := *cfg
	fixed.Regions = nil
	n := &Node{
		cfg:        &fixed,
		opts:       opts,
		log:        opts.Log.With("region", cfg.Region, "node", cfg.Node),
		latency:    apiserver.NewPublishLatency(),
		components: &components{},
		workers:    &workerSet{},
		ready:      make(chan struct{}),
		restart:    restartSignal{done: make(chan struct{})},
	}
	if n.credentials, err = peers.NewCredentials(cfg, n.log); err != nil {
		return nil, err
	}
	if n.users, err = settings.OpenUsers(cfg.UsersFile, n.log); err != nil {
		return nil, err
	}
	if file := membership.File().Regions; !slices.Equal(file, cfg.Regions) {
		n.log.Warn("the configured regions differ from the recorded membership, which takes precedence; change it with geomq region add or geomq region remove", "named", file, "are", cfg.Regions)
	}
	budget, err := planMemory(cfg, n.log)
	if err != nil {
		return nil, err
	}
	n.initServices(membership, budget)
	n.initParts(membership)
	return n, nil
}

// initServices creates the shared services that need neither the data directory nor the broker.
func (n *Node) initServices(membership *failover.Registry, budget memory.Plan) {
	n.components.control = controllog.NewWriter(n.log)
	n.events = controllog.Recorder{Region: n.cfg.Region, Node: n.cfg.Node, Writer: n.components.control}
	disk := n.newDiskMonitor()
	if n.cfg.Scrub.Rate > 0 {
		n.scrubLimiter = scrub.NewRateLimiter(int64(n.cfg.Scrub.Rate))
	}
	deps := settings.Deps{Disk: disk, ScrubLimiter: n.scrubLimiter, Log: n.log, Membership: membership, Events: n.events}
	n.settings = settings.New(deps, membership.File())
	boot := uuid.NewString()
	members := &peers.Gossip{}
	n.dialer = n.newDialer(members)
	n.shared = service.Shared{
		Config:     n.cfg,
		Settings:   n.settings,
		Membership: membership,
		Log:        n.log,
		Boot:       boot,
		Started:    time.Now(),
		Tasks:      &sync.WaitGroup{},
		Workers:    n.workers,
		Gate:       logs.NewGate(),
		Events:     n.events,
		ControlLog: n.components.control,
		Features:   &lifecycle.Registry{Events: n.events},
		Disk:       disk,
		Memory:     budget,
		Stall:      diskstall.New(diskstall.Config{Node: n.cfg.Node, Dir: n.cfg.Data, Log: n.log, Changed: n.recordDiskState}),
		Gossip:     members,
		Peers:      &peers.Peers{Region: n.cfg.Region, Boot: boot, Gossip: members, Credentials: n.credentials, Secret: n.secret},
		Network:    n.dialer,
	}
	n.shared.Role = n.newRole()
	n.agreement = settings.NewAgreement(n.settings, n.shared.Peers)
	n.initial = n.config()
}

// initParts creates the parts of the node that must exist before its broker starts.
func (n *Node) initParts(membership *failover.Registry) {
	c := n.components
	// The registry of order logs is part of the metadata, which the planner reads, and it starts those logs through the planner.
	n.planner = &planner{shared: &n.shared, components: c, workers: n.workers, latency: n.latency}
	n.metadata = newMetadata(&n.shared, membership, sequences.NewRegistry(&n.shared, sequenceNode{n.planner}))
	n.planner.metadata = n.metadata
	n.shared.Configured = n.metadata.logs
	n.shared.Configured.Agreed = n.agreement.MayDelete

	c.control.Transient = n.metadata.isTransient
	c.confirmations = confirmations.New(&n.shared)
	c.pauses = n.newPauseGuard()
	c.definitions = &lifecycle.DefinitionCopier{Region: n.cfg.Region, Node: n.cfg.Node, Log: c.control, Members: membership}
	n.catalog = &catalog{shared: &n.shared, metadata: n.metadata, components: c, workers: n.workers}
	n.failures = sys.NewFailureMonitor(n.log, func(task sys.Task) bool { return c.explains(&n.shared, task) })
}

// Name returns the node's name, which is unique in its region.
func (n *Node) Name() string { return n.cfg.Node }

// Ready returns a channel that is closed once the node's own logs are open and it serves requests.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// NATS returns the client URL. It is valid once Ready is closed.
func (n *Node) NATS() string { return natsURL(n.cfg, n.shared.Broker) }

// Admin returns the URL of the admin API. It is valid once Ready is closed.
func (n *Node) Admin() string { return adminURL(n.cfg, n.endpoints.admin.Addr()) }

// Links describes the links that this node runs.
func (n *Node) Links() []api.Link { return status.Links(n.workers.StatusLogs(), n.cfg.Node) }

// States returns the region states known to this node. The table is immutable.
func (n *Node) States() states.Table { return n.metadata.states() }

// Gateway returns the host:port of the embedded gateway, or "" if there is none. It is valid once Ready is closed.
func (n *Node) Gateway() string {
	if n.endpoints.gateway == nil {
		return ""
	}
	return n.endpoints.gateway.Addr()
}

// RocketMQ returns the host:port for RocketMQ clients, or "" if there is none. It is valid once Ready is closed.
func (n *Node) RocketMQ() string {
	if n.endpoints.rocketMQ == nil {
		return ""
	}
	return n.endpoints.rocketMQ.Addr()
}

// Reload applies cfg, the current contents of the configuration file. If loading it failed, the caller passes err and
// the configuration stays unchanged. Settings that cannot change at runtime take effect at the next start, and are
// reported in the log, an event and the status.
func (n *Node) Reload(cfg *configs.Config, err error) { n.settings.Reload(cfg, err) }

// Refresh is like Reload, for a change to the file or its secrets that no operator has asked to apply.
func (n *Node) Refresh(cfg *configs.Config, err error) { n.settings.Refresh(cfg, err) }

// Ask implements mirror.Querier. Requests for the local region are handled in process.
func (n *Node) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	return n.responder.Ask(ctx, to, request)
}

// config returns the running configuration, including reloads and membership changes.
func (n *Node) config() *configs.Config { return n.settings.Current() }

// secrets returns all currently accepted secrets.
func (n *Node) secrets() [][]byte { return validSecrets(n.config()) }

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
	n.components.ready.Store(true)
	n.opened.Store(new(time.Now()))
	n.shared.Records.Added = n.events.LedgerAdded
	n.events.Started(n.opts.Version, n.shared.DataDir.Marker.Previous(), sequences.Supported)
	n.components.queues.AnnounceAll()

	failed := make(chan error, 1)
	servers := newTaskGroup(ctx, &sync.WaitGroup{}, failed)
	work := newTaskGroup(ctx, n.shared.Tasks, failed)
	n.startServers(servers)
	n.startWork(work)

	err := n.awaitStop(ctx, failed)
	n.handOver(servers.ctx, err)
	work.stop()
	servers.stop()
	return errors.Join(err, n.close())
}

// awaitStop blocks until the node must stop. It returns the reason, or nil if ctx was cancelled.
func (n *Node) awaitStop(ctx context.Context, failed <-chan error) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	case <-n.restart.done:
		return errRestart
	case <-n.shared.Gossip.Moved():
		return errRestart
	}
}

// handOver moves the node's clients and leaderships to other nodes, while all tasks still run. cause is why it stops, or nil.
func (n *Node) handOver(ctx context.Context, cause error) {
	c := n.components
	if c.master != nil {
		c.master.PrepareSuccessor(ctx)
	}
	n.releaseClients(ctx, cause)
	own := n.workers.Find(geo.ControlLog(n.cfg.Region))
	if own != nil && own.IsOrigin() && own.Opened() { // otherwise the event cannot be written
		flushCommits(c.commits)
		n.events.Stopped()
	}
	c.balancer.Leave()
	c.confirmations.Flush()
}

// releaseClients waits until the node's clients have moved to other nodes. cause is why it stops, or nil.
func (n *Node) releaseClients(ctx context.Context, cause error) {
	var rocketMQ sync.WaitGroup
	defer rocketMQ.Wait()
	rocketMQ.Go(func() { shutDownRocketMQ(n.endpoints.rocketMQ, cause) })
	if remaining := n.clients.Leave(ctx); remaining > 0 {
		n.log.Warn("stopping although gateways have not moved all clients; those will reconnect", "clients", remaining, "waited", gateway.MoveTimeout)
	}
}

// signalReady closes n.ready once the node's own logs are open.
func (n *Node) signalReady(ctx context.Context) {
	ticker := time.NewTicker(n.shared.Store.Stretched(20 * time.Millisecond))
	defer ticker.Stop()
	for {
		if n.shared.Role.Settled() && n.components.status.Open() {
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
