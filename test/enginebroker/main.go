// Command enginebroker serves logs from the storage engine, so that test/peers can measure that engine.
//
//	enginebroker server -c node.yaml
//
// It takes geomq's configuration file, and uses its addresses, TLS, users and logs, whose keys must not be headers. It runs geomq's
// embedded server, gate, sealer and consumer engine. Clients can publish to every log. Only the first part of the first log is
// sealed, and clients can get its info, and create, read, inspect and delete its consumers. Publishes that expect a stream must name
// the part, such as ORDERS@us-east. It has no links, gossip, retention, offset reservations, whole batches, memory budget or metrics.
// Nor does it have recovery, so an unclean part stays closed to producers.
package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	_ "net/http/pprof" // for the flag -profiles of test/peers
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/consume/cursors"
	"geomq/broker/log/gate"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/wire"
	"geomq/broker/store/engine"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

// secret replaces the one that geomq's nodes share, so this program is fit only for tests on loopback.
var secret = []byte("a secret for tests")

func token(purpose string) string { return access.Token(secret, purpose) }

type broker struct {
	cfg      *configs.Config
	parts    map[geo.CommitLog]*configs.Log
	id       geo.CommitLog // the first part
	log      *slog.Logger
	identity *certs.Identity // nil without TLS

	server  *embedded.Server
	gate    *gate.Gate
	engine  *engine.Engine
	cursors *cursors.Service
	senders embedded.Senders
}

func main() {
	membudget.StartPacer()
	membudget.LimitHeap(0)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "enginebroker:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) != 3 || !slices.Equal(args[:2], []string{"server", "-c"}) {
		return errors.New("usage: enginebroker server -c FILE")
	}
	cfg, err := configs.Load(args[2])
	if err != nil {
		return err
	}
	b := &broker{cfg: cfg, parts: map[geo.CommitLog]*configs.Log{}, log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	for i, log := range cfg.Logs {
		if log.Spread().Header != "" {
			return fmt.Errorf("the key of %s is a header", log.Name)
		}
		for _, id := range log.CommitLogs(cfg.Region) {
			b.parts[id] = &cfg.Logs[i]
			b.id = cmp.Or(b.id, id)
		}
	}
	if len(b.parts) == 0 {
		return errors.New("the configuration has no log")
	}
	lock, err := datadir.Lock(cfg.Data)
	if err != nil {
		return err
	}
	defer lock.Close()
	ctx = sys.NewFailureMonitor(b.log, func(sys.Task) bool { return false }).Context(ctx)
	if err := b.startServer(ctx); err != nil {
		return err
	}
	defer b.server.Close()
	defer b.server.End()
	if err := b.openEngine(ctx); err != nil {
		return err
	}
	return errors.Join(b.serve(ctx), b.engine.Close())
}

// startServer starts the server as package broker does.
func (b *broker) startServer(ctx context.Context) (err error) {
	cfg := b.cfg
	if cfg.TLS.On() {
		if b.identity, err = certs.Load(certs.Files{Cert: cfg.TLS.Cert, Key: cfg.TLS.Key, CA: cfg.TLS.CA}); err != nil {
			return err
		}
	}
	running := func() *server.Server { return b.server.Running() }
	var listed *users.Directory
	if cfg.UsersFile != "" {
		if listed, err = configs.LoadUsers(cfg.UsersFile); err != nil {
			return err
		}
	}
	logins := access.NewAuthenticator(access.AuthConfig{
		Server: running, Plain: access.Password(secret, access.Client), LocalSecret: secret, Keys: [][]byte{secret},
		RequireCertificate: cfg.TLS.RequiresClientCert(), Log: b.log,
	}, listed)
	var topics []geo.Topic
	for _, log := range cfg.Logs {
		topics = append(topics, log.Topics...)
	}
	b.gate = gate.New(gate.Config{
		Name: cfg.Node, Cluster: string(cfg.Region), Server: running, Shut: topics, SystemAccount: access.SystemAccount,
		Token: token, Clustered: cfg.Broker.Clustered(), Log: b.log,
	})
	b.server = embedded.New(embedded.Config{
		Name: cfg.Node, Cluster: string(cfg.Region), Data: cfg.Data, Listen: cfg.Listen.NATS, MaxPayload: int64(cfg.Broker.MaxPayload),
		Brokers: cfg.Broker.Brokers, ClusterListen: cfg.Listen.Cluster, Routes: cfg.Broker.Routes, SyncAlways: true,
		Secret: secret, Shared: secret, PresentedKey: secret, Identity: b.identity, Verify: cfg.TLS.Verify, Users: listed != nil, Log: b.log,
		Teams: func() []string { return nil },
		Before: func(opts *server.Options) error {
			logins.Before(opts)
			return nil
		},
		Install: b.install,
	})
	if err := os.MkdirAll(b.storeDir(), 0o700); err != nil {
		return err
	}
	if err := b.server.Start(ctx); err != nil {
		return err
	}
	return b.server.Ready(ctx)
}

// install adds the mappings that geomq has for one log. The server tries them for every message.
func (b *broker) install(s *server.Server, use func()) error {
	if !b.cfg.Broker.Clustered() {
		if err := embedded.ShortcutAcks(s, access.AckSubject); err != nil {
			return err
		}
	}
	if err := b.gate.Install(s, use); err != nil {
		return err
	}
	return b.gate.Intercept(string(b.id.Log))
}

func (b *broker) storeDir() string { return filepath.Join(b.cfg.Data, "store") }

func (b *broker) openEngine(ctx context.Context) (err error) {
	var region []string
	if b.cfg.Broker.Clustered() {
		for i := range b.cfg.Broker.Brokers {
			region = append(region, fmt.Sprintf("%s-%d", b.cfg.Region, i+1)) // as package lab names them
		}
	}
	b.engine, err = engine.Open(ctx, engine.Config{
		Broker: b.cfg.Node, Region: region, FS: vfs.OS(b.storeDir()), System: b.systemWire,
		App: publish.Broker{Wire: b.server.Wire, Token: token, SendQueue: b.sendQueue}, Producers: producers{b},
		Publish: publish.Config{Domain: string(b.cfg.Region)}, Log: b.log,
	})
	return err
}

func (b *broker) sendQueue() (publish.SendQueue, error) { return host{b}.Sender() }

// systemWire connects within the process, which is cheaper than a socket for Raft's few, large messages.
func (b *broker) systemWire() wire.Config {
	dial := func(context.Context) (net.Conn, error) { return b.server.Running().InProcessConn() }
	return wire.Config{Dial: dial, User: access.System, Password: access.Password(secret, access.System), Log: b.log}
}

// serve creates the parts, and serves clients until ctx is cancelled.
func (b *broker) serve(ctx context.Context) error {
	if err := b.createParts(ctx); err != nil {
		return err
	}
	if err := b.serveConsumers(ctx); err != nil {
		return err
	}
	defer b.cursors.Close()

	admin, err := net.Listen("tcp", b.cfg.Listen.Admin)
	if err != nil {
		return err
	}
	defer admin.Close()
	if b.identity != nil {
		admin = tls.NewListener(admin, b.identity.Server(certs.RequireClientCert))
	}
	http.HandleFunc("/readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := b.checkCopy(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	go http.Serve(admin, nil) // it fails when the listener is closed
	if !b.cfg.Broker.Clustered() {
		go b.watchLoad(ctx)
	}
	b.sealWhileLeading(ctx)
	return nil
}

func (b *broker) createParts(ctx context.Context) error {
	copies := engine.Placement{Copies: max(b.cfg.Broker.Brokers, 1)}
	for i, log := range b.cfg.Logs {
		for _, id := range log.CommitLogs(b.cfg.Region) {
			if err := b.engine.Create(ctx, id, copies, shard.Config{DedupeWindow: log.EffectiveDedupeWindow()}); err != nil {
				return err
			}
		}
		if err := b.admit(&b.cfg.Logs[i]); err != nil {
			return err
		}
	}
	return b.engine.Create(ctx, sealsOf(b.id), engine.Placement{Copies: engine.Everywhere}, shard.Config{})
}

func (b *broker) admit(log *configs.Log) error {
	if log.Spread().Several() {
		return b.gate.Spread(log.Name, log.Topics, log.Spread())
	}
	return b.gate.Admit(log.Topics)
}

// checkCopy returns an error unless this broker's copy has all entries.
func (b *broker) checkCopy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	state, err := b.engine.State(ctx, b.id)
	if err != nil {
		return err
	}
	store, err := b.engine.Open(b.id)
	if err == nil && store.Extent().Last < state.Extent.Last {
		err = fmt.Errorf("the copy ends at %d, and the leader's at %d", store.Extent().Last, state.Extent.Last)
	}
	return err
}

// producers implements engine.Producers.
type producers struct{ *broker }

func (p producers) Part(info shard.Info) publish.Part {
	log := p.parts[info.ID]
	if log == nil {
		return publish.Part{}
	}
	return publish.Part{Topics: log.Topics, Spread: log.Spread(), MaxMessageSize: int(p.cfg.Broker.MaxPayload)}
}

func (producers) Changed() <-chan struct{} { return nil }

func (p producers) Block(topics geo.Topics) (unblock func(), err error) {
	return p.gate.Suspend(topics)
}
