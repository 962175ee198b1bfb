package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/access/tenants"
	"geomq/broker/cluster"
	"geomq/broker/consume/consumers"
	"geomq/broker/consume/partapi"
	"geomq/broker/consume/virtual"
	"geomq/broker/log/gate"
	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/broker/log/snapshot"
	"geomq/broker/server/backpressure"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/publish"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/internal/sys/membudget"
)

// Broker is one embedded server of a region's cluster. It is safe for concurrent use.
type Broker struct {
	cfg    Config
	engine *embedded.Server
	lock   io.Closer
	api    *jsapi.Client

	*cluster.Inventory // set when the first server starts
	reports            *cluster.Reports
	gate               *gate.Gate
	infos              access.Infos
	// configs serializes this broker's changes to a log's definition, and the removals of a stream.
	configs jsapi.Locks
	// opening has an element for each log that is being opened.
	opening chan struct{}
	store   *logstore.Store
	roster  *cluster.Roster // nil without a cluster
	memory  *backpressure.Controller

	joined      atomic.Bool           // it has been a member of its cluster with this data directory
	localSecret []byte                // the secret for connections to this process's own server
	logins      *access.Authenticator // nil if anyone may connect
	consumers   *consumers.Manager
	earlyAPI    gate.EarlyRequests // requests to jsapi.ConsumerEndpoints
	serveAPI    nats.MsgHandler    // serves those; set when the first server starts
	earlyPulls  gate.EarlyRequests
	teams       *tenants.Teams
	own         *tenants.ClientStreams // clients' streams; set when the first server starts

	// These are set when the first server starts.
	reader     *partapi.Reader
	directGets *partapi.DirectGets
	buckets    *tenants.Buckets

	virtual    *virtual.Server // set when the first server starts
	hasVirtual atomic.Bool     // virtual has been set

	deposed atomic.Bool // see SetDeposed

	redirects tenants.Redirects // redirects for broadcast logs

	localParts *publish.LocalParts
	// publishBacklog is the size of the publishes that have left the server, and not yet reached a shard.
	publishBacklog atomic.Int64
	splitter       *publish.Splitter
	stopSplitter   func() // set when the first server starts

	// See runUntilClose.
	tasks       sync.WaitGroup
	cancelTasks []context.CancelFunc

	closing sync.Once
}

// Open starts the server and the storage engine, and waits until JetStream responds; see Config.SkipElection. It locks the
// data directory until Close. The error is ErrConfig, ErrPortBusy, ErrDataInUse, ErrStart or that of ctx.
func Open(ctx context.Context, cfg Config) (*Broker, error) {
	cfg = cfg.withDefaults()
	if err := cfg.embedded().Validate(); err != nil {
		return nil, err
	}
	lock, err := datadir.Lock(cfg.Data)
	if err != nil {
		return nil, fmt.Errorf("open broker %s: %w", cfg.Name, err)
	}
	b := &Broker{cfg: cfg, lock: lock, localSecret: cfg.Secret, reports: cluster.NewReports(cfg.Name)}
	b.opening = make(chan struct{}, maxOpening)
	if len(cfg.Keys) > 0 { // otherwise the holder of a revoked key could derive it
		b.localSecret = []byte(rand.Text())
	}
	b.joined.Store(datadir.HasStreams(cfg.Data))
	if cfg.clustered() {
		if b.roster, err = cluster.OpenRoster(cfg.Name, cfg.Data, cfg.Brokers, cfg.Log); err != nil {
			return nil, fmt.Errorf("open broker %s: %w", cfg.Name, errors.Join(err, lock.Close()))
		}
	}
	b.teams = tenants.NewTeams(b.server, cfg.Cluster, cfg.clustered(), cfg.Users.BrokerTeams())
	b.openLogins()
	if err := b.convert(ctx); err != nil {
		return nil, fmt.Errorf("open broker %s: %w", cfg.Name, errors.Join(err, lock.Close()))
	}
	b.localParts = publish.NewLocalParts()
	b.store = logstore.New(storeConfig(b))
	b.memory = backpressure.New(backpressure.Config{
		Name: cfg.Name, Budget: cfg.Memory, Server: b.server, Locate: tenants.Locate, Stalled: cfg.Stalled, Log: cfg.Log,
		Queued: func() int64 { return b.publishBacklog.Load() + b.store.Queued() },
	})
	b.consumers = newConsumers(ctx, b)
	b.engine = embedded.New(b.embedded(ctx))
	b.openGate(ctx)
	b.splitter = newSplitter(b)
	if err := b.start(ctx); err != nil {
		b.Close()
		if errors.Is(err, errRegionConverts) {
			return Open(ctx, cfg)
		}
		if failure := b.engine.Failing(); errors.Is(failure, datadir.ErrSyncFailed) {
			err = errors.Join(err, failure)
		}
		return nil, fmt.Errorf("open broker %s: %w", cfg.Name, err)
	}
	return b, nil
}

// embedded returns the configuration for each server that the Broker starts. Lasting failures are reported through ctx.
func (b *Broker) embedded(ctx context.Context) embedded.Config {
	c := b.cfg.embedded()
	if len(b.cfg.Keys) > 0 {
		c.Secret, c.PresentedKey = b.localSecret, b.cfg.Keys[0]
		c.Keys = b.logins.Keys
		c.SharingKey = func() []byte {
			if !b.joined.Load() {
				return nil // its own secret may be wrong
			}
			return b.logins.Keys()[0]
		}
	}
	c.Teams = b.teams.Accounts
	// Logs do not need JetStream. A new cluster elects its meta leader at once.
	c.CanSkipElection = func() bool { return b.cfg.SkipElection && b.roster != nil && b.roster.Check() == nil }
	c.Parts = b.store
	c.Failing = b.store.Failing
	c.Recovered = func() {
		if !b.cfg.clustered() {
			b.consumers.Cursors().Discover()
		}
	}
	c.Leading = b.protectStream
	c.Before = func(opts *server.Options) error {
		if err := b.startStore(ctx); err != nil {
			return err
		}
		if b.cfg.Memory != nil {
			opts.JetStreamMaxCatchup = min(b.cfg.Memory.Publishes()/2, 64<<20) // at most the server's default
		}
		if b.logins != nil {
			b.logins.Before(opts)
		}
		return nil
	}
	c.Install = func(s *server.Server, use func()) error {
		if !b.cfg.clustered() && b.cfg.LeafListen == "" {
			shortcutAcks(s, b.cfg.Log) // before the gate, because the server tries the mappings in order
		}
		err := b.gate.Install(s, use)
		return errors.Join(err, b.mapBatches(s), b.teams.Install(s), b.redirects.Apply(b.teams), virtualBroker{b}.holdPulls(s))
	}
	return c
}

func (b *Broker) start(ctx context.Context) error {
	if err := b.engine.Start(ctx); err != nil {
		return err
	}
	b.startSplitter(ctx)
	b.api = b.engine.API()
	b.Inventory = cluster.NewInventory(b.cfg.Name, b.api, b.store, b.roster, b.reports)
	if err := b.memory.Start(ctx, b.api.System); err != nil {
		return fmt.Errorf("%w: apply the memory budget: %w", embedded.ErrStart, err)
	}
	b.reader = partapi.NewReader(b.api, b, b.store, holeReasons{b})
	b.directGets = partapi.NewDirectGets(b.reader, partClients{b}, b.memory)
	b.virtual = newVirtual(b)
	b.hasVirtual.Store(true)
	if err := errors.Join(b.serveParts(), b.serveBuckets()); err != nil {
		return fmt.Errorf("%w: serve the readers of logs: %w", embedded.ErrStart, err)
	}
	b.consumers.Start(b.api)
	b.own = tenants.NewClientStreams(b.api, &partapi.API{Reader: b.reader, Annotations: partAnnotations{b}}, b.buckets, b.cfg.NoOwn, b.virtual)
	b.own.Reserve(b.cfg.Shut)
	var err error
	b.serveAPI, err = b.own.ServeGroups(b.gate.ProtectedAPI(), b.consumers, b.isGroup)
	if err := errors.Join(err, b.gate.Serve(b.api.Conn), b.own.Serve(), b.teams.Serve(b.api.Conn, b.own)); err != nil {
		return fmt.Errorf("%w: serve clients: %w", embedded.ErrStart, err)
	}
	b.earlyAPI.Release(b.serveAPI)
	if b.cfg.clustered() {
		b.reports.Exchange(b.api, b.cfg.Stalled)
		reads := logreader.Server{Store: b.store, Sender: b.Sender}
		if err := reads.Serve(b.api.Conn, b.cfg.Name); err != nil {
			return fmt.Errorf("%w: serve the other brokers: %w", embedded.ErrStart, err)
		}
	}
	b.runUntilClose(ctx, b.virtual.Run) // last, because it releases the pull requests for all subscribers
	if err := b.awaitJetStream(ctx); err != nil {
		return err
	}
	if err := b.joinCluster(ctx); err != nil {
		return fmt.Errorf("%w: %w", embedded.ErrStart, err)
	}
	if err := upgrade.Finish(ctx, b.cfg.Data, b.api); err != nil {
		return fmt.Errorf("%w: %w", embedded.ErrStart, err)
	}
	b.joined.Store(true)
	b.applyTeamLimits()
	b.awaitProducers(ctx)
	return nil
}

// runUntilClose starts a task with the values of ctx. Close cancels it, and waits for it. It may be called only by Open.
func (b *Broker) runUntilClose(ctx context.Context, task func(context.Context)) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	b.cancelTasks = append(b.cancelTasks, cancel)
	b.tasks.Go(func() { task(ctx) })
}

// applyTeamLimits applies the teams' storage limits. A failure does not keep logs from opening.
func (b *Broker) applyTeamLimits() {
	if err := b.teams.ApplyLimits(); err != nil {
		b.cfg.Log.Error("could not fully configure teams on this broker", "error", err)
	}
}

// server returns the running server, or nil before the first start.
func (b *Broker) server() *server.Server { return b.engine.Running() }

// Engine returns the embedded server, which outlives restarts.
func (b *Broker) Engine() *embedded.Server { return b.engine }

// Gate returns the gate, which decides where clients may publish and what they may read.
func (b *Broker) Gate() *gate.Gate { return b.gate }

// Teams returns the accounts of teams.
func (b *Broker) Teams() *tenants.Teams { return b.teams }

// ClientStreams returns the streams that clients have created, and the topics that they may not capture.
func (b *Broker) ClientStreams() *tenants.ClientStreams { return b.own }

// Infos returns the source of further metadata in the stream infos that clients receive.
func (b *Broker) Infos() *access.Infos { return &b.infos }

// Virtual returns the server that presents each log as one stream.
func (b *Broker) Virtual() *virtual.Server { return b.virtual }

// Await retries attempt on temporary errors, as occur while brokers start together. In a cluster it retries until ctx
// is cancelled, and logs what it is waiting for.
func (b *Broker) Await(ctx context.Context, what string, attempt func() error) error {
	return b.api.Await(ctx, what, func() error {
		err := attempt()
		if failing := b.engine.Failing(); err != nil && failing != nil {
			return failing
		}
		return err
	})
}

// Restart replaces the server with a new one that has the same name, ports and data, and waits until JetStream
// responds. The Broker's connections reconnect automatically, Readers and Appenders fail, and ServerID changes. Restart
// returns the same errors as Open. After an error no server is running; retry once the cause is fixed. Close cancels a
// Restart with ErrClosed.
//
// After a failed fsync, the first call only stops the server and returns an error that wraps ErrEngine. Unsynced messages may
// then be lost, as after a power failure.
func (b *Broker) Restart(ctx context.Context) error {
	if b.engine.Failing() == nil {
		b.consumers.Cursors().Flush(ctx)
	}
	b.stopStore()
	if err := b.engine.Restart(ctx); err != nil {
		return err
	}
	b.applyTeamLimits()
	b.awaitProducers(ctx)
	return nil
}

// stopStore stops the storage engine. It needs the server, to hand over its leaderships and to send its last acknowledgements.
func (b *Broker) stopStore() {
	if err := b.store.Stop(); err != nil {
		b.cfg.Log.Warn("the storage has stopped without a checkpoint, so the next start replays its WAL", "error", err)
	}
	b.flushBatches()
}

// URL returns the client URL, such as nats://127.0.0.1:4222: the advertised address if there is one, otherwise the
// listen address. Sinks in other regions use it with LinkUser and LinkPassword.
func (b *Broker) URL() string {
	if b.cfg.ClientAdvertise != "" {
		return "nats://" + b.cfg.ClientAdvertise
	}
	return b.engine.LocalURL()
}

// ServerID returns the server's ID, which changes with every start.
func (b *Broker) ServerID() string { return b.server().ID() }

// Name returns the server's name in its cluster.
func (b *Broker) Name() string { return b.cfg.Name }

// Memory returns the memory budget, or nil if there is no limit.
func (b *Broker) Memory() *membudget.Budget { return b.cfg.Memory }

// MaxPayload returns the maximum message size in bytes.
func (b *Broker) MaxPayload() int64 { return b.cfg.MaxPayload }

// Stored returns the number of bytes that count against Config.MaxStore: this broker's copies of all logs, before
// compression, and of the streams of clients and teams.
func (b *Broker) Stored() (uint64, error) {
	stored, err := embedded.Stored(b.server())
	return stored + b.store.Stored(), err
}

// Conn returns the agent's connection in account APP, for services and administration. The Broker owns and closes it.
func (b *Broker) Conn() *nats.Conn { return b.api.Conn }

// HandOver transfers all of this broker's leaderships to brokers that fit accepts, and reports the number of streams
// done to progress. Producers get "no responders" while their log changes its leader. If some
// streams could not be transferred, the error wraps ErrStillLeads and the next call retries them.
func (b *Broker) HandOver(ctx context.Context, fit func(broker string) bool, progress func(done, total int)) error {
	return b.handOverShards(ctx, fit, progress)
}

// Rebalance transfers leaderships of shards or streams to brokers that lead clearly fewer, and reports whether it did.
func (b *Broker) Rebalance(ctx context.Context, fit func(broker string) bool) (moved bool, err error) {
	if moved, err := b.store.Rebalance(ctx, fit); moved || err != nil {
		return moved, err
	}
	return b.leads().Rebalance(ctx, fit)
}

// TakeLead makes this broker the leader of a replicated log.
func (b *Broker) TakeLead(ctx context.Context, id geo.CommitLog) error {
	return b.store.TakeLead(ctx, id)
}

// Reports returns the other brokers' reports about the logs that they lead.
func (b *Broker) Reports() *cluster.Reports { return b.reports }

// KnownLeader returns the broker that leads a log with a quorum, from local knowledge only.
func (b *Broker) KnownLeader(id geo.CommitLog) (name string, known bool) {
	if b.cfg.clustered() && b.store.Leads(id) {
		return b.cfg.Name, true
	}
	report := b.reports.Of(id)
	return report.Broker, report.Recent()
}

// Archives returns the backup and restore interface for this broker's streams.
func (b *Broker) Archives() *snapshot.Archives {
	return &snapshot.Archives{
		API: b.api, Server: b.server, Teams: b.teams.Names, Connect: b.engine.Connect,
		Cursors: b.consumers.Export, Store: b.store,
	}
}

func (b *Broker) leads() *cluster.Leaderships { return cluster.NewLeaderships(b.cfg.Name, b.api) }

// Close closes the agent's connection, stops the server, waits until its files are closed and unlocks the data
// directory. Readers and Appenders fail. Close is idempotent.
func (b *Broker) Close() error {
	b.closing.Do(func() {
		for _, cancel := range b.cancelTasks {
			cancel()
		}
		b.tasks.Wait()
		b.consumers.Close()
		b.reports.Close()
		b.engine.End()
		b.stopStore()
		if b.stopSplitter != nil {
			b.stopSplitter()
		}
		b.memory.Close()
		b.gate.Close()
		b.engine.Close()
		b.lock.Close()
	})
	return nil
}
