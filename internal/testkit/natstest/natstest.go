// Package natstest runs a plain nats-server in a test's process.
//
//	s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true})
//	nc := natstest.Connect(t, s)
//
// Servers and connections are closed when the test ends. The package imports no part of the product, so the internal tests of
// any package can use it.
package natstest

import (
	"cmp"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/must"
)

// timeout limits the start of a server, and a connection's handshake.
const timeout = time.Minute

// Start starts a server and waits until it accepts connections. By default, it listens on a free loopback port and stores
// its streams in a temporary directory. The functions in prepare are called before it starts.
func Start(t testing.TB, opts *server.Options, prepare ...func(*server.Server)) *server.Server {
	t.Helper()
	opts.NoLog = true
	opts.NoSigs = true
	opts.Host = cmp.Or(opts.Host, "127.0.0.1")
	opts.Port = cmp.Or(opts.Port, server.RANDOM_PORT)
	if opts.JetStream && opts.StoreDir == "" {
		opts.StoreDir = t.TempDir()
	}
	s := must.Get(server.NewServer(opts))(t)
	for _, f := range prepare {
		f(s)
	}
	s.Start()
	t.Cleanup(func() { Stop(s) })
	if !s.ReadyForConnections(timeout) {
		t.Fatalf("nats-server has not started within %s", timeout)
	}
	return s
}

// Stop shuts a server down and waits until its files are closed. It is idempotent.
func Stop(s *server.Server) {
	s.Shutdown()
	s.WaitForShutdown()
}

// Connect connects to s without a socket.
func Connect(t testing.TB, s *server.Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	options = append([]nats.Option{nats.InProcessServer(s), nats.Timeout(timeout)}, options...)
	nc := must.Get(nats.Connect("", options...))(t)
	t.Cleanup(nc.Close)
	return nc
}
