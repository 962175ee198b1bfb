package broker

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/appending"
	"geomq/broker/archives"
	"geomq/broker/buckets"
	"geomq/broker/datafolder"
	"geomq/broker/embedded"
	"geomq/broker/gate"
	"geomq/broker/inventory"
	"geomq/broker/isolation"
	"geomq/broker/jsapi"
	"geomq/broker/leads"
	"geomq/broker/logins"
	"geomq/broker/members"
	"geomq/broker/own"
	"geomq/broker/private"
	"geomq/broker/teams"
	"geomq/geo"
)

// Broker is one embedded server of a region's cluster. Its methods may be called
// from any number of goroutines.
type Broker struct {
	cfg    Config
	engine *embedded.Server
	lock   io.Closer
	api    *jsapi.Client

	*holdings // since the first server runs
	reports   *leads.Reports
	gate      *gate.Gate
	isolation *isolation.Isolation
	infos     access.Infos
	// configs is held from reading a stream's configuration to changing it; of a log it covers
	// the streams beside it.
	configs jsapi.Locks
	unsaved sync.Map          // has the logs whose last change failed: the server may go by it, and the disk lack it
	spoilt  datafolder.Spoilt // what the next server starts without
	owners  appending.Owners

	inner   []byte           // what this process connects with to its own server
	logins  *logins.Logins   // nil: everybody may connect
	members *members.Waiting // where members of groups wait
	teams   *teams.Teams
	own     *own.Streams    // of clients; since the first server runs
	buckets buckets.Buckets // that all regions have; since then, too

	courier     courierCache
	stopVirtual func() // nil until the first server runs

	redirects teams.Redirects // for the logs that are broadcast

	closing sync.Once
}

// Open starts the server and returns when JetStream answers: at once where it
// stands alone, else when the cluster has a meta leader. Errors: ErrConfig,
// ErrPortBusy, ErrDataInUse, ErrStart, or ctx's. Until Close the data folder
// belongs to this process.
func Open(ctx context.Context, cfg Config) (*Broker, error) {
	cfg = cfg.withDefaults()
	if err := cfg.embedded().Validate(); err != nil {
		return nil, err
	}
	lock, err := datafolder.Lock(cfg.Data)
	if err != nil {
		return nil, fmt.Errorf("open broker %s: %w", cfg.Name, err)
	}
	b := &Broker{cfg: cfg, lock: lock, inner: cfg.Secret, reports: leads.NewReports(cfg.Name)}
	if len(cfg.Keys) > 0 { // else who has a key that was forgotten could derive it
		b.inner = []byte(rand.Text())
	}
	b.teams = teams.New(b.server, cfg.clustered(), cfg.Users.BrokerTeams())
	b.openLogins()
	b.engine = embedded.New(b.embedded())
	b.openGate()
	b.isolation, err = isolation.New(isolation.Config{
		Name: cfg.Name, Data: cfg.Data, Alone: !cfg.clustered(), Strange: cfg.Strange, Shut: cfg.Shut, Noted: cfg.Noted, Secret: cfg.Secret,
	})
	if err == nil {
		err = b.start(ctx)
	}
	if err != nil {
		b.Close()
		return nil, fmt.Errorf("open broker %s: %w", cfg.Name, err)
	}
	return b, nil
}

// embedded says what each server of the Broker is to be like.
func (b *Broker) embedded() embedded.Config {
	c := b.cfg.embedded()
	if len(b.cfg.Keys) > 0 {
		c.Secret, c.Shown = b.inner, b.cfg.Keys[0]
	}
	c.Teams = b.teams.Accounts
	c.Before = func(opts *server.Options) error {
		if err := b.spoilt.Remove(); err != nil {
			return fmt.Errorf("remove a copy that is to be renewed: %w", err)
		}
		if b.logins != nil {
			b.logins.Before(opts)
		}
		return b.isolation.Hide(opts)
	}
	c.Install = func(s *server.Server, use func()) error {
		err := b.gate.Install(s, func() {
			use()
			b.isolation.Started()
		})
		return errors.Join(err, b.teams.Install(s), b.redirects.Apply(b.teams))
	}
	return c
}

func (b *Broker) start(ctx context.Context) error {
	if err := b.engine.Start(ctx); err != nil {
		return err
	}
	b.api = b.engine.API()
	b.holdings = inventory.Of(b.cfg.Name, b.api, &b.spoilt, b.reports)
	virtual := serveVirtual(b)
	b.own = own.New(b.api, b.infos.For, b.cfg.NoOwn, virtual)
	b.own.Take(b.cfg.Shut)
	b.buckets = buckets.Buckets{API: b.api, Remove: b.removeBeside}
	if err := errors.Join(b.gate.Serve(b.api.Conn), b.own.Serve(), b.own.ServeGroups(b.gate.ProtectedAPI(), b.isGroup), b.teams.Serve(b.api.Conn, b.own)); err != nil {
		return fmt.Errorf("%w: serve clients: %w", ErrStart, err)
	}
	if b.cfg.clustered() {
		if err := b.reports.Exchange(b.api); err != nil {
			return fmt.Errorf("%w: hear what other brokers lead: %w", ErrStart, err)
		}
	} else if err := b.members.Serve(b.api.Conn, virtual.Serves); err != nil {
		return fmt.Errorf("%w: serve members of groups: %w", ErrStart, err)
	}
	if err := b.engine.Ready(ctx); err != nil {
		return err
	}
	again, err := b.isolation.Meet(ctx, b.api, b.holdings)
	if again {
		err = b.engine.Restart(ctx)
	}
	if err == nil {
		b.settleTeams()
	}
	return err
}

// settleTeams gives teams their room. What they lack keeps no log from opening.
func (b *Broker) settleTeams() {
	if err := b.teams.Settle(); err != nil {
		b.cfg.Log.Error("teams lack something at this broker", "error", err)
	}
}

// server is the one that runs now; nil before the first.
func (b *Broker) server() *server.Server { return b.engine.Running() }

// Failing tells why the server's storage refuses writes: an error that wraps
// ErrEngine, or nil if all is well. Such a server gives producers no answer and
// stays as it is until Restart. It costs nothing to ask often.
func (b *Broker) Failing() error { return b.engine.Failing() }

// Await repeats what fails temporarily while brokers start together. A cluster has as long as ctx lets it, and
// the log says what is waited for.
func (b *Broker) Await(ctx context.Context, what string, attempt func() error) error {
	return b.api.Await(ctx, what, func() error {
		err := attempt()
		if failing := b.Failing(); err != nil && failing != nil {
			return failing
		}
		return err
	})
}

// Restart stops the server and starts another one in this process, with the same
// name, ports and data. The Broker's own connections come back by themselves,
// clients' as their libraries do it; Readers and Appenders end with an error;
// ServerID is another. It returns when JetStream answers. After an error, which
// is one of Open's, no server runs: try again once the reason is gone. Close
// ends a Restart (ErrClosed).
func (b *Broker) Restart(ctx context.Context) error {
	if err := b.engine.Restart(ctx); err != nil {
		return err
	}
	b.settleTeams()
	return nil
}

// LocalURL is where this process reaches the server, whatever is advertised: an
// advertised address may be a proxy's, or one that leads in from outside only.
func (b *Broker) LocalURL() string { return b.engine.LocalURL() }

// LocalTLS is how to connect to LocalURL; nil where that takes no TLS.
func (b *Broker) LocalTLS() *tls.Config { return b.engine.LocalTLS() }

// Secure is cfg as an option of a NATS connection, none where cfg is nil.
func Secure(cfg *tls.Config) nats.Option { return embedded.Secure(cfg) }

// URL is where clients connect, e.g. nats://127.0.0.1:4222: what is advertised,
// else where the server listens. Sinks of other regions use the same with
// LinkUser and LinkPassword.
func (b *Broker) URL() string {
	if b.cfg.ClientAdvertise != "" {
		return "nats://" + b.cfg.ClientAdvertise
	}
	return b.LocalURL()
}

// ServerID changes with every start of the server.
func (b *Broker) ServerID() string { return b.server().ID() }

// Name is the server's name in its cluster.
func (b *Broker) Name() string { return b.cfg.Name }

// MaxPayload is the largest message the server takes, in bytes.
func (b *Broker) MaxPayload() int64 { return b.cfg.MaxPayload }

// Stored returns the number of bytes that count against Config.MaxStore: this server's copies of all streams,
// including those of clients and teams.
func (b *Broker) Stored() (uint64, error) {
	return private.StoreUsed(b.server(), datafolder.AppAccount)
}

// Conn is the agent's connection, for services and administration in account
// APP. It belongs to the Broker, which closes it.
func (b *Broker) Conn() *nats.Conn { return b.api.Conn }

// HandOver gives everything that this broker leads to others that fit accepts, and
// tells how many streams are through, of how many. Producers of a log meet a refusal
// or two while it has no leader, some 100 ms. What nobody could take is an error that
// wraps ErrStillLeads, and is tried again by the next call.
func (b *Broker) HandOver(ctx context.Context, fit func(broker string) bool, told func(done, total int)) error {
	return b.leads().HandOver(ctx, fit, told)
}

// EvenOut gives one stream's lead to a broker that leads at least two fewer, and
// tells whether there was one.
func (b *Broker) EvenOut(ctx context.Context, fit func(broker string) bool) (moved bool, err error) {
	return b.leads().EvenOut(ctx, fit)
}

// TakeLead has this broker lead a log of several copies, instead of whoever does.
func (b *Broker) TakeLead(ctx context.Context, id geo.CommitLog) error {
	return b.leads().TakeLead(ctx, id)
}

// Reports are what the cluster's other brokers say of the logs that they lead.
func (b *Broker) Reports() *leads.Reports { return b.reports }

// KnownLeader names the broker of the cluster that leads a log, with a majority of its copies, as far as
// that is known without asking.
func (b *Broker) KnownLeader(id geo.CommitLog) (name string, known bool) {
	if b.api.Leading(id.Stream()) != nil {
		return b.cfg.Name, true
	}
	report := b.reports.Of(id)
	return report.Broker, report.Recent()
}

// Archives are the streams that lie at this broker, as backups take and give them back.
func (b *Broker) Archives() *archives.Archives {
	return &archives.Archives{API: b.api, Server: b.server, Teams: b.teams.Names, Connect: b.engine.Connect, Secret: b.cfg.Secret}
}

func (b *Broker) leads() *leads.Leads { return leads.Of(b.cfg.Name, b.api) }

// Close ends the agent's connection, stops the server, waits until its files are
// closed and gives the data folder back. Readers and Appenders end with an
// error. Calling it again does nothing.
func (b *Broker) Close() error {
	b.closing.Do(func() {
		if b.stopVirtual != nil {
			b.stopVirtual()
		}
		b.members.Close()
		b.reports.Close()
		b.engine.End()
		b.gate.Close()
		b.engine.Close()
		b.lock.Close()
	})
	return nil
}
