package gate

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

var topics = []geo.Topic{"orders.>"}

// apiPrefixes are the two prefixes at which clients reach JetStream.
var apiPrefixes = []string{jsapi.Prefix, "$JS.us-east.API."}

// gatedServer is a plain server with a Gate, and one client. Its stream ORDERS captures topics.
type gatedServer struct {
	*Gate
	t      *testing.T
	server *server.Server
	app    *server.Account
	nc     *nats.Conn
	js     jetstream.JetStream
}

func newGatedServer(t *testing.T, cfg Config) *gatedServer {
	s := &gatedServer{t: t}
	cfg.Background = t.Context()
	cfg.Cluster = "us-east"
	cfg.SystemAccount = "SYS"
	cfg.Log = slog.New(slog.DiscardHandler)
	cfg.Server = func() *server.Server { return s.server }
	cfg.Token = func(purpose string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(purpose))) }
	cfg.Wire = func() wire.Config { return wire.Config{URL: s.server.ClientURL()} }
	cfg.Closed = func() bool { return t.Context().Err() != nil }
	s.Gate = New(cfg)
	s.start()
	t.Cleanup(s.Close)
	return s
}

// serveGets answers the gets that the Gate redirects to its broker.
func (s *gatedServer) serveGets() {
	system := natstest.Connect(s.t, s.server, nats.UserInfo("system", ""))
	must.Get(system.Subscribe(s.ProtectedAPI()+jsapi.GetEndpoint+"*", func(m *nats.Msg) { _ = m.Respond([]byte("{}")) }))(s.t)
	must.NoError(s.t, system.Flush())
}

// start installs the Gate in a new, empty server.
func (s *gatedServer) start() {
	t := s.t
	account := server.NewAccount(datadir.AppAccount)
	system := server.NewAccount("SYS")
	natstest.Start(t, &server.Options{
		JetStream: true, JetStreamDomain: "us-east",
		Accounts: []*server.Account{account, system}, SystemAccount: "SYS",
		Users: []*server.User{{Username: "app", Account: account}, {Username: "system", Account: system}}, NoAuthUser: "app",
	}, func(next *server.Server) {
		must.NoError(t, s.Install(next, func() { s.server = next }))
	})
	s.app = must.Get(s.server.LookupAccount(datadir.AppAccount))(t)
	must.NoError(t, s.app.EnableJetStream(nil, nil))
	must.NoError(t, s.app.AddMapping(jsapi.RawPrefix+">", jsapi.Prefix+">"))
	s.nc = natstest.Connect(t, s.server)
	s.js = must.Get(testkit.JetStream(s.nc))(t)
	must.NoError(t, s.Serve(s.nc))
	s.createStream("ORDERS", "orders.>")
}

func (s *gatedServer) createStream(name, subject string) {
	s.t.Helper()
	cfg := jetstream.StreamConfig{Name: name, Subjects: []string{subject}, Storage: jetstream.MemoryStorage, AllowDirect: true}
	must.Get(s.js.CreateStream(s.t.Context(), cfg))(s.t)
}

// createQueues creates a stream for each queue, with the queue's number as its name.
func (s *gatedServer) createQueues(spread geo.Spread) {
	for queue := range geo.Queue(spread.Queues) {
		s.createStream(queue.Label(), QueuesPrefix("ORDERS", spread, s.cfg.Token)+queue.Label()+"."+QueueInfix+"orders.>")
	}
}

// noStream stands for "no responders" in wantStoredIn.
const noStream = "no stream"

// wantStoredIn publishes a message, which stream must acknowledge.
func (s *gatedServer) wantStoredIn(stream, subject string, header nats.Header) {
	s.t.Helper()
	got := noStream
	ack, err := s.js.PublishMsg(s.t.Context(), &nats.Msg{Subject: subject, Header: header}, jetstream.WithRetryAttempts(0))
	if !errors.Is(err, jetstream.ErrNoStreamResponse) {
		must.NoError(s.t, err)
		got = ack.Stream
	}
	if got != stream {
		s.t.Errorf("%s %v was stored in %s, want %s", subject, header, got, stream)
	}
}
