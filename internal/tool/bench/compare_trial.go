package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/lab"
)

// Clients publish to trialStream in sourceRegion. Plain NATS uses the same names as geomq.
const (
	sourceRegion geo.Region = "us-east"
	sinkRegion   geo.Region = "eu-west"
	trialStream             = lab.Log + "@" + string(sourceRegion)
)

// A name and units of metrics.
const (
	catchingUp = "catching up"
	perSecond  = "msg/s"
	wireBytes  = "wire B/msg"
)

// system is what differs between the sides of a comparison.
type system interface {
	// start returns once each region replicates the other's logs.
	start(context.Context) error
	// replicate stops or starts the replication of trialStream. It may be stopped only while the log is empty.
	replicate(ctx context.Context, on bool) error
	createGroup(ctx context.Context, name string) error
}

// trial is one round of one side.
type trial struct {
	*lab.Deployment
	cfg    *Config
	side   string
	events []event
	result *Comparison
	system system
	conns  []*nats.Conn
	paths  []*lab.Path // of the proxies between the regions
}

func (t *trial) start(ctx context.Context) (err error) {
	t.Deployment, err = lab.NewDeployment(lab.Options{
		Topology: lab.Topology{Regions: []geo.Region{sourceRegion, sinkRegion}, Brokers: t.cfg.Brokers},
		Program:  t.cfg.Program, Dir: t.cfg.Dir, TLS: true, Proxy: t.cfg.Network != nil && t.side != Native,
		Configure: func(c *configs.Config) {
			if change := t.cfg.links[t.side]; change != nil {
				change(&c.Link)
			}
			if t.cfg.Sync {
				c.Logs[0].Flush = configs.FlushSync
			}
			for i := 1; i < t.cfg.Logs; i++ {
				c.Logs = append(c.Logs, configs.Log{Name: geo.LogName(fmt.Sprint("LOG", i)), Topics: []geo.Topic{geo.Topic(growTopic(i) + ">")}})
			}
		},
	})
	if err != nil {
		return err
	}
	for _, proxy := range t.Proxies {
		t.shape(proxy)
	}
	t.system = geomqSystem{t}
	if t.side == Native {
		t.system = nativeSystem{t}
	}
	return t.system.start(ctx)
}

// shape gives a proxy between the regions the configured latency and bandwidth.
func (t *trial) shape(proxy *lab.Proxy) {
	t.paths = append(t.paths, proxy.Open(t.cfg.Network.RoundTrip))
	proxy.Rate(t.cfg.Network.Bandwidth)
}

// transferred returns the bytes that have passed the proxies, in both directions.
func (t *trial) transferred() (bytes uint64) {
	for _, path := range t.paths {
		bytes += path.Bytes()
	}
	return bytes
}

func (t *trial) close() error {
	for _, conn := range t.conns {
		conn.Close()
	}
	if t.Deployment == nil {
		return nil
	}
	return t.Close()
}

func (t *trial) record(name, unit string, value float64) {
	t.cfg.logf("  %s: %.2f %s", name, value, unit)
	m := t.result.metric(name, unit)
	m.Values[t.side] = append(m.Values[t.side], value)
}

// nodesOf returns the nodes of a region.
func (t *trial) nodesOf(region geo.Region) []*lab.Node {
	if region == sourceRegion {
		return t.Nodes[:t.cfg.Brokers]
	}
	return t.Nodes[t.cfg.Brokers:]
}

// connect returns a client of a node, which stays open until the end of the trial.
func (t *trial) connect(ctx context.Context, n *lab.Node) (js jetstream.JetStream, err error) {
	err = lab.Within(ctx, "connect to "+n.Name, func(context.Context) error {
		conn, err := nats.Connect(n.NATS, nats.Secure(t.ClientTLS))
		if err != nil {
			return fmt.Errorf("%w; last output:\n%s", err, n.ShortOutput())
		}
		t.conns = append(t.conns, conn)
		js, err = jetstream.New(conn)
		return err
	})
	return js, err
}

// connectLeader returns a client of the broker that leads trialStream in a region.
func (t *trial) connectLeader(ctx context.Context, region geo.Region) (jetstream.JetStream, error) {
	nodes, leader := t.nodesOf(region), 0
	js, err := t.connect(ctx, nodes[0])
	if err != nil || len(nodes) == 1 {
		return js, err
	}
	err = lab.Within(ctx, "find the leader in "+string(region), func(ctx context.Context) error {
		stream, err := js.Stream(ctx, trialStream)
		if err != nil {
			return err
		}
		cluster := stream.CachedInfo().Cluster
		if leader = slices.IndexFunc(nodes, func(n *lab.Node) bool { return cluster != nil && n.Name == cluster.Leader }); leader < 0 {
			return errors.New("the stream has no leader")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return t.connect(ctx, nodes[leader])
}

// hasUsage reports whether the resource use of other processes can be read.
const hasUsage = runtime.GOOS == "linux"

// usage returns the combined resource use of all brokers, or zero without hasUsage.
func (t *trial) usage() (sum lab.Usage, err error) {
	if !hasUsage {
		return sum, nil
	}
	for _, n := range t.Nodes {
		u, err := n.Process.Usage()
		if err != nil {
			return sum, fmt.Errorf("broker %s: %w; last output:\n%s", n.Name, err, n.ShortOutput())
		}
		sum.CPU += u.CPU
		sum.Memory += u.Memory
		sum.PeakMemory += u.PeakMemory
		sum.Writes += u.Writes
	}
	return sum, nil
}

// memoryPerMessage is a generous estimate of the heap and page cache that a measurement needs for each message and broker.
const memoryPerMessage = 5 << 10

// measure records the rate of the messages that work handles, and the brokers' CPU time for each.
func (t *trial) measure(name string, work func() (messages int, took time.Duration, err error)) error {
	if err := warmMemory(t.cfg.Brokers * len(t.events) * memoryPerMessage); err != nil {
		return err
	}
	before, err := t.usage()
	if err != nil {
		return err
	}
	messages, took, err := work()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	after, err := t.usage()
	t.record(name, perSecond, float64(messages)/took.Seconds())
	if hasUsage {
		t.record(name, "CPU µs/msg", float64((after.CPU-before.CPU).Microseconds())/float64(messages))
	}
	return err
}

// geomqSystem runs geomq.
type geomqSystem struct{ t *trial }

func (s geomqSystem) start(ctx context.Context) error {
	if err := s.t.Start(ctx); err != nil {
		return err
	}
	return lab.Until(ctx, lab.Timeout, func(ctx context.Context) error { return healthy(ctx, s.t.Deployment) })
}

func (s geomqSystem) replicate(ctx context.Context, on bool) error {
	link := string(sourceRegion + ":" + sinkRegion)
	if on {
		return s.command(ctx, "link", "resume", link)
	}
	return s.command(ctx, "link", "pause", link, "--anyway")
}

func (s geomqSystem) createGroup(ctx context.Context, name string) error {
	return s.command(ctx, "group", "create", name, "--topic", lab.Topic)
}

// command runs an operation through the command line, which finds the node that must execute it.
func (s geomqSystem) command(ctx context.Context, args ...string) error {
	n := s.t.Nodes[0]
	cmd := exec.CommandContext(ctx, s.t.cfg.Program, append(args, "--yes", "--admin", n.Admin)...)
	files := s.t.ClientFiles
	cmd.Env = []string{"HOME=" + filepath.Dir(n.Config.Data), "GEOMQ_CERT=" + files.Cert, "GEOMQ_KEY=" + files.Key, "GEOMQ_CA=" + files.CA}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("geomq %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
