package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/tool/lab"
)

const (
	originRegion  geo.Region = "us-east"
	replicaRegion geo.Region = "eu-west"
	thirdRegion   geo.Region = "ap-south"

	// maxInFlight is the limit of PublishAsync. It equals the default of client.ProduceAsync.
	maxInFlight = 4000
)

// A binary is a version of geomq.
type binary struct {
	name    string
	role    role
	program string
	// syncsAlways makes plain NATS sync each write.
	syncsAlways bool
	// oneRegion makes startStreamServer leave out geomq's other regions.
	oneRegion bool
}

func (o options) binaries() []binary {
	all := []binary{{name: "geomq", role: subject, program: o.geomq}}
	if o.baseline != "" {
		all = append(all, binary{name: "Baseline", role: baseline, program: o.baseline})
	}
	return all
}

// A deployment is geomq, with one process for each broker.
type deployment struct {
	*system
	nodes   []*lab.Node
	program string
	home    string
	// clientTLS is nil without TLS.
	clientTLS   *tls.Config
	clientFiles certs.Files
}

// deploy starts a deployment and waits until it is healthy. configure may be nil.
func (s *session) deploy(ctx context.Context, b binary, topology lab.Topology, configure func(*configs.Config) error) (*deployment, error) {
	d, err := s.launch(ctx, b, lab.Options{Topology: topology}, configure)
	if err != nil {
		return nil, err
	}
	return d, lab.Until(ctx, lab.Timeout, func(ctx context.Context) error { return d.command(ctx, "status") })
}

// launch is like deploy, but waits only until the nodes are ready.
func (s *session) launch(ctx context.Context, b binary, o lab.Options, configure func(*configs.Config) error) (*deployment, error) {
	var configureErr error
	o.Program = b.program
	o.Dir = s.dir
	o.Configure = func(c *configs.Config) {
		if configure != nil && configureErr == nil {
			configureErr = configure(c)
		}
	}
	started, err := lab.NewDeployment(o)
	if err != nil {
		return nil, err
	}
	s.onClose(func() { started.Close() })
	if configureErr != nil {
		return nil, configureErr
	}
	if err := started.Start(ctx); err != nil {
		return nil, err
	}

	var processes []*lab.Process
	var dirs []string
	for _, node := range started.Nodes {
		processes = append(processes, node.Process)
		dirs = append(dirs, node.Config.Data)
	}
	d := &deployment{nodes: started.Nodes, program: b.program, home: s.dir, clientTLS: started.ClientTLS, clientFiles: started.ClientFiles}
	d.system = s.addSystem(b.name, b.role, s.watch(processes, dirs))
	d.pause = s.pause
	if b.role == subject {
		d.profiled = d.nodes
		d.adminTLS = d.clientTLS
	}
	return d, nil
}

// command runs the command line against the deployment, without the user's settings.
func (d *deployment) command(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, d.program, append(args, "--admin", d.nodes[0].Admin)...)
	cmd.Env = []string{"HOME=" + d.home}
	return execute(cmd)
}

// A natsClient is an unmodified nats.go connection.
type natsClient struct {
	jetstream.JetStream
	publishErr atomic.Pointer[error]
}

// connect returns a client that stays connected until the session ends. address may list several servers, in order of preference.
func (s *session) connect(ctx context.Context, address string, options ...nats.Option) (*natsClient, error) {
	options = append(options, nats.DontRandomize(), nats.MaxReconnects(-1), nats.ReconnectWait(200*time.Millisecond))
	var conn *nats.Conn
	err := lab.Within(ctx, "connect to "+address, func(context.Context) (err error) {
		conn, err = nats.Connect(address, options...)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.onClose(conn.Close)

	c := new(natsClient)
	keepError := func(_ jetstream.JetStream, _ *nats.Msg, err error) { c.publishErr.CompareAndSwap(nil, &err) }
	c.JetStream, err = jetstream.New(conn, jetstream.WithPublishAsyncMaxPending(maxInFlight), jetstream.WithPublishAsyncErrHandler(keepError))
	return c, err
}

// publishAll publishes without message IDs to the subjects in rotation, and waits for the acknowledgements.
func (c *natsClient) publishAll(ctx context.Context, bodies [][]byte, subjects ...string) error {
	block := jetstream.WithStallWait(time.Minute)
	for i, body := range bodies {
		if _, err := c.PublishAsync(subjects[i%len(subjects)], body, block); err != nil {
			return err
		}
	}
	return c.awaitAcks(ctx)
}

func (c *natsClient) awaitAcks(ctx context.Context) error {
	select {
	case <-c.PublishAsyncComplete():
	case <-ctx.Done():
		return fmt.Errorf("%d messages are not acknowledged: %w", c.PublishAsyncPending(), ctx.Err())
	}
	if err := c.publishErr.Load(); err != nil {
		return *err
	}
	return nil
}

// stored returns the number of messages in a stream.
func (c *natsClient) stored(ctx context.Context, name string) (int, error) {
	stream, err := c.Stream(ctx, name)
	if err != nil {
		return 0, err
	}
	return int(stream.CachedInfo().State.Msgs), nil
}
