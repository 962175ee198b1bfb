package native

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// hubDomain and leafDomain are the servers' JetStream domains.
	hubDomain  = "hub"
	leafDomain = "leaf"
	loopback   = "127.0.0.1"
	// startTimeout limits a server's startup.
	startTimeout = 30 * time.Second
)

// Server is one of the two servers.
type Server struct {
	opts    *server.Options
	server  *server.Server
	conn    *nats.Conn
	js      jetstream.JetStream
	closing sync.Once
}

// OpenHub starts a server with its store in data, and waits until it accepts connections.
func OpenHub(data string) (*Server, error) {
	return open(options(data, hubDomain))
}

// OpenLeaf starts a server with a leaf node connection to each host:port in hubs, and waits until it accepts
// connections.
func OpenLeaf(data string, hubs ...string) (*Server, error) {
	opts := options(data, leafDomain)
	for _, hub := range hubs {
		opts.LeafNode.Remotes = append(opts.LeafNode.Remotes, &server.RemoteLeafOpts{
			URLs:        []*url.URL{{Scheme: "nats-leaf", Host: hub}},
			Compression: server.CompressionOpts{Mode: server.CompressionS2Fast},
		})
	}
	return open(opts)
}

// Serve runs a server with a configuration file until ctx is cancelled.
func Serve(ctx context.Context, file string) error {
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	opts.NoSigs = true
	s, err := server.NewServer(opts)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	s.ConfigureLogger()
	s.Start()
	defer context.AfterFunc(ctx, s.Shutdown)()
	s.WaitForShutdown()
	return nil
}

func options(data, domain string) *server.Options {
	return &server.Options{
		ServerName: domain, Host: loopback, Port: server.RANDOM_PORT, NoSigs: true, NoLog: true,
		JetStream: true, JetStreamDomain: domain, StoreDir: data,
	}
}

func open(opts *server.Options) (*Server, error) {
	s, err := server.NewServer(opts)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStart, err)
	}
	s.Start()
	opened := &Server{opts: opts, server: s}
	if !s.ReadyForConnections(startTimeout) {
		opened.Close()
		return nil, fmt.Errorf("%w: no connections after %s with its store in %s", ErrStart, startTimeout, opts.StoreDir)
	}
	if err := opened.connect(); err != nil {
		opened.Close()
		return nil, fmt.Errorf("%w: %w", ErrStart, err)
	}
	return opened, nil
}

func (s *Server) connect() (err error) {
	if s.conn, err = nats.Connect(s.URL()); err != nil {
		return err
	}
	s.js, err = jetstream.New(s.conn)
	return err
}

// URL returns the client URL.
func (s *Server) URL() string { return s.server.ClientURL() }

// CreateOrigin creates a file-backed stream that captures subjects.
func (s *Server) CreateOrigin(ctx context.Context, name string, subjects ...string) error {
	_, err := s.js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: subjects, Storage: jetstream.FileStorage})
	if err != nil {
		return fmt.Errorf("create the origin %s: %w", name, err)
	}
	return nil
}

// Close stops the server and waits until its files are closed. It is idempotent.
func (s *Server) Close() error {
	s.closing.Do(func() {
		if s.conn != nil {
			s.conn.Close()
		}
		s.server.Shutdown()
		s.server.WaitForShutdown()
	})
	return nil
}
