package engine

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/access"
	"geomq/broker/log/gate"
	"geomq/broker/log/part"
	"geomq/broker/server/embedded"
	"geomq/broker/server/wire"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
	"geomq/internal/testkit/parallel"
)

const (
	testTimeout    = time.Minute
	testMaxPayload = 8 << 20
	// routesPerPeer counts a pool of one route, and the route of the system account.
	routesPerPeer = 2
)

var (
	testSecret = []byte("secret")
	orders     = partID("ORDERS")
)

// The tests mostly wait for the ticks of shards.
func TestMain(m *testing.M) { parallel.Run(m, 6) }

func partID(log string) geo.CommitLog {
	return geo.CommitLog{Log: geo.LogName(log), Queue: geo.SoleQueue, Origin: "east"}
}

func subjectOf(id geo.CommitLog) string { return strings.ToLower(string(id.Log)) + ".new" }

// cluster has embedded servers with geomq's accounts, and an engine on a fake disk for each.
type cluster struct {
	t    *testing.T
	ctx  context.Context
	name string
	// region is empty for a standalone broker.
	region    []string
	configure func(*Config)
	brokers   map[string]*broker
}

type broker struct {
	*Engine // nil while the broker is down
	name    string
	port    int
	disk    *vfstest.Disk
	server  *server.Server
	gate    *gate.Gate
}

// newCluster returns a cluster in which no broker runs. A single name is a standalone broker.
func newCluster(t *testing.T, names ...string) *cluster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), must.Bound(testTimeout))
	c := &cluster{t: t, ctx: ctx, name: rand.Text(), configure: func(*Config) {}, brokers: map[string]*broker{}}
	if len(names) > 1 {
		c.region = names
	}
	t.Cleanup(func() {
		defer cancel()
		for _, b := range c.running() {
			if t.Failed() {
				t.Logf("%s has the shards %+v and the directory %v", b.name, b.Shards(), b.directory.Load().info.Metadata)
			}
			c.kill(b.name)
		}
	})
	return c
}

func startCluster(t *testing.T, names ...string) *cluster {
	c := newCluster(t, names...)
	c.start(names...)
	return c
}

func (c *cluster) running() (brokers []*broker) {
	for _, name := range slices.Sorted(maps.Keys(c.brokers)) {
		if b := c.brokers[name]; b.Engine != nil {
			brokers = append(brokers, b)
		}
	}
	return brokers
}

func (c *cluster) start(names ...string) {
	c.t.Helper()
	for _, name := range names {
		b := c.startServer(name)
		cfg := Config{
			Broker: name, Region: c.region, FS: b.disk, System: wireOf(b.server, access.System), Producers: b,
			HasInterest:     b.server.SystemAccount().SubscriptionInterest,
			App:             c.appOf(b.server),
			CheckpointBytes: 128 << 10, MinFree: 256 << 10,
			Log: slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})).With("broker", name),
		}
		c.configure(&cfg)
		b.Engine = must.Get(Open(c.ctx, cfg))(c.t)
		for _, other := range c.running() {
			must.WaitFor(c.t, testTimeout, "the subscriptions for calls", func() bool { return other.isConnected(name) && b.isConnected(other.name) })
		}
	}
}

func (c *cluster) appOf(s *server.Server) publish.Broker {
	sender := must.Get(embedded.NewSender(s))(c.t)
	return publish.Broker{
		Wire:      wireOf(s, access.Agent),
		Token:     func(purpose string) string { return access.Token(testSecret, purpose) },
		SendQueue: func() (publish.SendQueue, error) { return sender, nil },
	}
}

// startServer starts a broker's server, and waits for its routes.
func (c *cluster) startServer(name string) *broker {
	t := c.t
	t.Helper()
	b := c.brokers[name]
	if b == nil {
		b = &broker{name: name, port: must.Get(sys.ReserveAnyPort())(t), disk: vfstest.New(1)}
		t.Cleanup(func() { sys.ReleasePort(b.port) })
		c.brokers[name] = b
	}
	file := filepath.Join(t.TempDir(), "server.conf")
	must.NoError(t, os.WriteFile(file, []byte(access.Accounts(testSecret, "east", nil)), 0o600))
	opts := must.Get(server.ProcessConfigFile(file))(t)
	opts.ServerName = name
	opts.MaxPayload = testMaxPayload
	var peers []*server.Server
	if len(c.region) > 0 {
		opts.Cluster = server.ClusterOpts{Name: c.name, Host: "127.0.0.1", Port: b.port, PoolSize: 1}
		for _, other := range c.brokers {
			if other.server != nil && other.server.Running() {
				opts.Routes = append(opts.Routes, &url.URL{Scheme: "nats-route", Host: fmt.Sprintf("127.0.0.1:%d", other.port)})
				peers = append(peers, other.server)
			}
		}
	}
	s := natstest.Start(t, opts)
	for _, each := range append(peers, s) {
		must.WaitFor(t, testTimeout, "all routes", func() bool { return each.NumRoutes() == routesPerPeer*len(peers) })
	}
	b.server = s
	b.gate = gate.New(gate.Config{Server: func() *server.Server { return s }, Closed: func() bool { return !s.Running() }})
	return b
}

func wireOf(s *server.Server, user string) func() wire.Config {
	dial := func(context.Context) (net.Conn, error) { return s.InProcessConn() }
	return func() wire.Config {
		return wire.Config{Dial: dial, User: user, Password: access.Password(testSecret, user)}
	}
}

// kill stops a broker without notice, and keeps its disk as a power failure would.
func (c *cluster) kill(name string) {
	b := c.brokers[name]
	natstest.Stop(b.server)
	b.disk = b.disk.Clone()
	b.disk.PowerCut()
	_ = b.stop() // it writes to the old disk
	b.Engine = nil
}

func (c *cluster) wipe(name string) {
	c.kill(name)
	c.brokers[name].disk = vfstest.New(1)
}

// shutDown stops a broker as planned.
func (c *cluster) shutDown(name string) {
	c.t.Helper()
	must.NoError(c.t, c.brokers[name].Close())
	c.kill(name)
}

func (c *cluster) setRegion(names ...string) {
	c.region = names
	for _, b := range c.running() {
		b.SetRegion(names)
	}
}

func (b *broker) Part(info shard.Info) publish.Part {
	return publish.Part{Topics: geo.Topics{geo.Topic(subjectOf(info.ID))}, MaxMessageSize: testMaxPayload}
}

func (b *broker) Changed() <-chan struct{} { return nil }

func (b *broker) Block(topics geo.Topics) (func(), error) { return b.gate.Suspend(topics) }

// create creates a part at the first running broker.
func (c *cluster) create(id geo.CommitLog, p Placement) State {
	c.t.Helper()
	must.NoError(c.t, c.running()[0].Create(c.ctx, id, p, shard.Config{DedupeWindow: time.Hour}))
	return c.state(id)
}

func (c *cluster) state(id geo.CommitLog) State {
	c.t.Helper()
	return must.Get(c.running()[0].State(c.ctx, id))(c.t)
}

// others returns the running brokers except one.
func (c *cluster) others(name string) []*broker {
	return slices.DeleteFunc(c.running(), func(b *broker) bool { return b.name == name })
}

// connect connects a client without credentials.
func (c *cluster) connect(b *broker) *nats.Conn {
	return natstest.Connect(c.t, b.server, nats.NoReconnect())
}

// publish publishes the bodies in order, and retries each under its message ID.
func (c *cluster) publish(b *broker, id geo.CommitLog, bodies ...[]byte) {
	c.t.Helper()
	js := must.Get(jetstream.New(c.connect(b)))(c.t)
	for _, body := range bodies {
		options := []jetstream.PublishOpt{jetstream.WithMsgID(rand.Text()), jetstream.WithRetryAttempts(0)}
		must.Eventually(c.t, testTimeout, func() error {
			// With the race detector, a large message takes seconds, and retries would only add to the load.
			ctx, cancel := context.WithTimeout(c.ctx, 2*time.Second+time.Duration(len(body))*3*time.Microsecond)
			defer cancel()
			_, err := js.Publish(ctx, subjectOf(id), body, options...)
			return err
		})
	}
}

func numbered(first, last int) (bodies [][]byte) {
	for i := first; i <= last; i++ {
		bodies = append(bodies, fmt.Appendf(nil, "message %d", i))
	}
	return bodies
}

func randomBodies(count, size int) (bodies [][]byte) {
	for range count {
		body := make([]byte, size)
		rand.Read(body)
		bodies = append(bodies, body)
	}
	return bodies
}

// awaitCopies waits until the copy of each broker has exactly these bodies.
func (c *cluster) awaitCopies(brokers []*broker, id geo.CommitLog, want [][]byte) {
	c.t.Helper()
	for _, b := range brokers {
		must.Eventually(c.t, testTimeout, func() error {
			store, err := b.Open(id)
			if err != nil {
				return fmt.Errorf("%s: %w", b.name, err)
			}
			if n := store.Extent().Entries; n != uint64(len(want)) {
				return fmt.Errorf("%s has %d entries, want %d", b.name, n, len(want))
			}
			var got [][]byte
			err = store.Read(store.Extent().Range, part.Canonical, func(e *entry.Entry) bool {
				got = append(got, bytes.Clone(e.Body))
				return true
			})
			if err == nil && !slices.EqualFunc(got, want, bytes.Equal) {
				c.t.Fatalf("%s has other entries than were acknowledged", b.name)
			}
			return err
		})
	}
}

// status returns the status of a broker's copy of a shard, which is zero if there is none.
func (b *broker) status(name string) Status {
	for _, s := range b.Shards() {
		if s.Shard == name {
			return s
		}
	}
	return Status{}
}

// awaitMembers waits until a shard has exactly the current members of these brokers, as voters.
func (c *cluster) awaitMembers(name string, brokers ...string) {
	c.t.Helper()
	must.Eventually(c.t, testTimeout, func() error {
		for _, observer := range brokers {
			members := c.brokers[observer].status(name).Members
			isMissing := func(broker string) bool {
				return !slices.Contains(members, shard.Member{ID: c.brokers[broker].status(name).ID, Broker: broker})
			}
			if len(members) != len(brokers) || slices.ContainsFunc(brokers, isMissing) {
				return fmt.Errorf("%s knows the members %v of %s, want those of %q", observer, members, name, brokers)
			}
		}
		return nil
	})
}

// shardsWith returns the shards whose leaders have a part, whatever the directory says.
func (c *cluster) shardsWith(id geo.CommitLog) (names []string) {
	c.t.Helper()
	for _, b := range c.running() {
		for _, s := range b.Shards() {
			names = distinct(names, []string{s.Shard})
		}
	}
	e := c.running()[0].Engine
	return slices.DeleteFunc(names, func(name string) bool {
		err := e.retry(c.ctx, func() error {
			_, err := e.forward(c.ctx, &call{Op: opRead, Shard: name, Query: Query{Part: id}})
			return err
		}, ErrUnavailable)
		if err != nil {
			wantError(c.t, err, ErrNoPart)
		}
		return err != nil
	})
}
