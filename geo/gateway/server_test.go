package gateway_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/gateway"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
	"geomq/internal/testkit/parallel"
)

// serverEnv makes the test binary run as a NATS server with the named configuration, so that tests can kill and pause a
// real process.
const serverEnv = "GEOMQ_GATEWAY_TEST_SERVER"

// gatewayEnv makes the test binary run as a gateway to the named backend.
const gatewayEnv = "GEOMQ_GATEWAY_TEST_GATEWAY"

func TestMain(m *testing.M) {
	if file := os.Getenv(serverEnv); file != "" {
		os.Exit(runServer(file))
	}
	if address := os.Getenv(gatewayEnv); address != "" {
		os.Exit(runGateway(address))
	}
	parallel.Run(m, 16)
}

func runServer(file string) int {
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	opts.NoLog = true
	s, err := server.NewServer(opts)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	s.Start() // also makes SIGUSR2 start lame duck mode
	if !s.ReadyForConnections(20 * time.Second) {
		return 1
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin) // exit with the parent
	return 0
}

func runGateway(address string) int {
	g, err := gateway.New(gateway.Config{
		Listen: "127.0.0.1:0", Directory: gateway.Static{{Name: "a", Region: "us-east", NATS: address}},
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	fmt.Println(g.Addr())
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // exit with the parent
		cancel()
	}()
	if err := g.Run(ctx); err != nil {
		return 1
	}
	return 0
}

// backendProcess is a NATS server in a process of its own.
type backendProcess struct {
	cmd     *exec.Cmd
	file    string
	address string
}

// startProcess starts a NATS server with JetStream and the extra configuration conf.
func startProcess(t testing.TB, conf string) *backendProcess {
	t.Helper()
	dir := t.TempDir()
	port, err := sys.ReserveAnyPort()
	if err != nil {
		t.Fatal(err)
	}
	b := &backendProcess{file: filepath.Join(dir, "server.conf"), address: fmt.Sprintf("127.0.0.1:%d", port)}
	text := fmt.Sprintf("host: 127.0.0.1\nport: %d\nserver_name: s%d\njetstream {store_dir: %q}\n%s", port, port, dir, conf)
	if err := os.WriteFile(b.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	b.launch(t)
	return b
}

func (b *backendProcess) launch(t testing.TB) {
	t.Helper()
	var firstLine string
	if b.cmd, firstLine = launch(t, serverEnv+"="+b.file); firstLine != "ready" {
		t.Fatalf("the server replied %q", firstLine)
	}
}

// launch runs the test binary as a helper process until the test ends, and returns its first line of output.
func launch(t testing.TB, as string) (cmd *exec.Cmd, firstLine string) {
	t.Helper()
	cmd = exec.Command(os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), as)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return cmd, strings.TrimSpace(line)
}

func (b *backendProcess) kill()   { _ = b.cmd.Process.Kill(); _ = b.cmd.Wait() }
func (b *backendProcess) pause()  { _ = b.cmd.Process.Signal(syscall.SIGSTOP) }
func (b *backendProcess) leave()  { _ = b.cmd.Process.Signal(syscall.SIGUSR2) }
func (b *backendProcess) resume() { _ = b.cmd.Process.Signal(syscall.SIGCONT) }

func (b *backendProcess) backend(name string) gateway.Backend {
	return gateway.Backend{Name: name, Region: "us-east", NATS: b.address}
}

// startServer starts a NATS server in the test's own process.
func startServer(t testing.TB, conf string) *server.Server {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(file, []byte("host: 127.0.0.1\nport: -1\n"+conf), 0o600); err != nil {
		t.Fatal(err)
	}
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return natstest.Start(t, opts)
}

func backendOf(name string, s *server.Server) gateway.Backend {
	return gateway.Backend{Name: name, Region: "us-east", NATS: s.Addr().String()}
}

// running is a Gateway that runs until the test ends.
type running struct {
	*gateway.Gateway
	stop func()
}

func startGateway(t testing.TB, cfg gateway.Config, backends ...gateway.Backend) running {
	t.Helper()
	if cfg.Listen == "" {
		cfg.Listen = "127.0.0.1:0"
	}
	if cfg.Directory == nil {
		cfg.Directory = gateway.Static(backends)
	}
	cfg.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	if cfg.DrainTime == 0 {
		cfg.DrainTime = 20 * time.Millisecond
	}
	g, err := gateway.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := g.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	stop := func() { cancel(); <-done }
	t.Cleanup(stop)
	r := running{g, stop}
	if len(backends) > 0 {
		must.Eventually(t, 10*time.Second, func() error { return r.are(gateway.StateUp, names(backends)...) })
	}
	return r
}

func names(backends []gateway.Backend) []string {
	var all []string
	for _, b := range backends {
		all = append(all, b.Name)
	}
	return all
}

func (r running) row(name string) gateway.BackendStatus {
	for _, b := range r.Status().Backends {
		if b.Name == name {
			return b
		}
	}
	return gateway.BackendStatus{}
}

// awaitOneClosed waits until exactly one connection to a backend was closed for cause. The gateway counts a connection when
// its goroutines have returned, which may be after the client has reconnected.
func (r running) awaitOneClosed(t *testing.T, backend string, cause gateway.Cause) {
	t.Helper()
	must.Eventually(t, 5*time.Second, func() error {
		if closed := r.row(backend).Closed; closed[cause] != 1 {
			return fmt.Errorf("the closed connections of %s are %v, want one with the cause %s", backend, closed, cause)
		}
		return nil
	})
}

func (r running) are(state gateway.State, names ...string) error {
	for _, name := range names {
		if b := r.row(name); b.State != state {
			return fmt.Errorf("%s is %s (%s), not %s", name, b.State, b.Why, state)
		}
	}
	return nil
}

// connect returns a client that reconnects indefinitely.
func connect(t testing.TB, address string, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect("nats://"+address, append([]nats.Option{nats.MaxReconnects(-1)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// addStream creates a stream for orders.> directly on a server.
func addStream(t testing.TB, address string) jetstream.Stream {
	t.Helper()
	js, err := jetstream.New(connect(t, address))
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// serverOf returns the name of the server to which nc is connected.
func serverOf(nc *nats.Conn) string { return nc.ConnectedServerName() }

// publisher publishes 2,000 messages per second, and records the times of the acks.
type publisher struct {
	acks   chan time.Time
	failed chan error
	stop   chan struct{}
	done   chan struct{}
}

func startPublishing(t testing.TB, address string) *publisher {
	t.Helper()
	nc := connect(t, address)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	p := &publisher{acks: make(chan time.Time, 1<<20), failed: make(chan error, 1<<20), stop: make(chan struct{}), done: make(chan struct{})}
	go p.run(js)
	t.Cleanup(p.end)
	return p
}

func (p *publisher) run(js jetstream.JetStream) {
	defer close(p.done)
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for n := 0; ; {
		select {
		case <-p.stop:
			return
		case <-ticker.C:
		}
		for range 20 {
			n++
			ack, err := js.PublishAsync("orders.created", fmt.Appendf(nil, "%d", n), jetstream.WithRetryAttempts(0))
			if err != nil {
				p.failed <- err
				continue
			}
			go func() {
				select {
				case <-ack.Ok():
					p.acks <- time.Now()
				case err := <-ack.Err():
					p.failed <- err
				case <-p.stop:
				}
			}()
		}
	}
}

func (p *publisher) end() {
	select {
	case <-p.stop:
	default:
		close(p.stop)
	}
	<-p.done
}

// firstAckAfter returns the delay from at to the next ack.
func (p *publisher) firstAckAfter(t testing.TB, at time.Time, timeout time.Duration) time.Duration {
	t.Helper()
	deadline := time.After(must.Bound(timeout))
	for {
		select {
		case ack := <-p.acks:
			if ack.After(at) {
				return ack.Sub(at)
			}
		case <-deadline:
			t.Fatalf("no ack within %s", timeout)
		}
	}
}

// dialRaw opens a raw TCP connection.
func dialRaw(t testing.TB, address string) (net.Conn, *bufio.Reader) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return conn, bufio.NewReader(conn)
}

func line(t testing.TB, r *bufio.Reader) string {
	t.Helper()
	text, err := r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(text)
}

// ended waits until the other side closes the connection.
func ended(t testing.TB, r *bufio.Reader) {
	t.Helper()
	if _, err := io.Copy(io.Discard, r); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection was not closed")
	}
}
