package bench

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/native"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// NativeCommand is the subcommand of `geomq bench` that calls ServeNative.
const NativeCommand = "nats-server"

// ServeNative runs a plain NATS server with a configuration file until ctx is cancelled.
func ServeNative(ctx context.Context, file string) error { return native.Serve(ctx, file) }

// nativeSystem runs plain NATS servers on the ports and certificates of a deployment's nodes. Each region is a JetStream
// domain, and mirrors the other's streams over leaf node connections with s2.
type nativeSystem struct{ t *trial }

func (s nativeSystem) start(ctx context.Context) error {
	for i, n := range s.t.Nodes {
		hub := s.t.Nodes[i%s.t.cfg.Brokers]
		hubAddress, err := s.pathTo(hub.Config)
		if err != nil {
			return err
		}
		if err := s.t.launchNative(n, s.serverConfig(n.Config, hub.Config, hubAddress)); err != nil {
			return err
		}
	}
	for _, at := range [][2]geo.Region{{sourceRegion, sourceRegion}, {sinkRegion, sinkRegion}, {sourceRegion, sinkRegion}, {sinkRegion, sourceRegion}} {
		if err := s.createStreams(ctx, at[0], at[1], s.t.Nodes[0].Config.Logs); err != nil {
			return err
		}
	}
	return nil
}

// pathTo returns the address at which a leaf node of the other region reaches hub.
func (s nativeSystem) pathTo(hub *configs.Config) (string, error) {
	if s.t.cfg.Network == nil {
		return hub.Listen.Admin, nil
	}
	route := lab.Route{Sink: sinkRegion, Source: geo.Region(hub.Node)} // each hub has a proxy, which the deployment closes
	if s.t.Proxies[route] == nil {
		proxy, err := lab.NewProxy(hub.Listen.Admin)
		if err != nil {
			return "", err
		}
		s.t.shape(proxy)
		s.t.Proxies[route] = proxy
	}
	return s.t.Proxies[route].Addr(), nil
}

// launchNative runs a plain NATS server in place of a node.
func (t *trial) launchNative(n *lab.Node, config string) (err error) {
	file := n.Config.Data + ".conf"
	if err := sys.ReplaceFile(file, []byte(config)); err != nil {
		return err
	}
	// Setting GOGC to its default disables geomq's heap pacer.
	n.Process, err = lab.Start("env", "GOGC=100", t.cfg.Program, "bench", NativeCommand, file)
	return err
}

// nativeTLS returns the tls block of a server that uses a node's certificate.
func nativeTLS(c *configs.Config) string {
	return fmt.Sprintf("tls {cert_file: %q, key_file: %q, ca_file: %q, verify: true, timeout: 20}", c.TLS.Cert, c.TLS.Key, c.TLS.CA)
}

// serverConfig returns the configuration of a server. hub accepts leaf nodes on its unused admin port.
func (s nativeSystem) serverConfig(c, hub *configs.Config, hubAddress string) string {
	tls := nativeTLS(c)
	sync := ""
	if s.t.cfg.Sync {
		sync = ", sync_interval: always"
	}
	text := fmt.Sprintf("server_name: %q\nlisten: %q\n%s\njetstream {store_dir: %q, domain: %q%s}\n", c.Node, c.Listen.NATS, tls, c.Data, c.Region, sync)
	if c.Broker.Clustered() {
		routes := `"nats-route://` + strings.Join(c.Broker.Routes, `", "nats-route://`) + `"`
		text += fmt.Sprintf("cluster {name: %q, listen: %q, routes: [%s], %s}\n", c.Region, c.Listen.Cluster, routes, tls)
	}
	if c == hub {
		return text + fmt.Sprintf("leafnodes {listen: %q, no_advertise: true, compression: s2_fast, %s}\n", hub.Listen.Admin, tls)
	}
	// Without the deny lists, both regions' streams would store each message.
	return text + fmt.Sprintf("leafnodes {remotes: [{url: %q, compression: s2_fast, deny_imports: [%[2]q], deny_exports: [%[2]q], %s}]}\n",
		"nats-leaf://"+hubAddress, lab.Topic, tls)
}

// createStreams creates the streams of origin in region, as mirrors if the two differ.
func (s nativeSystem) createStreams(ctx context.Context, region, origin geo.Region, logs []configs.Log) error {
	js, err := s.t.connect(ctx, s.t.nodesOf(region)[0])
	if err != nil {
		return err
	}
	for _, log := range logs {
		cfg := jetstream.StreamConfig{Name: fmt.Sprint(log.Name, "@", origin), Replicas: s.t.cfg.Brokers, Subjects: []string{string(log.Topics[0])}}
		if region != origin {
			cfg.Subjects, cfg.Mirror = nil, &jetstream.StreamSource{Name: cfg.Name, Domain: string(origin)}
		}
		err := lab.Within(ctx, "create "+cfg.Name, func(ctx context.Context) error {
			// A mirror that cannot reach its origin yet would retry only after many seconds.
			_, err := js.Conn().RequestWithContext(ctx, "$JS."+string(origin)+".API.INFO", nil)
			if err == nil {
				_, err = js.CreateStream(ctx, cfg)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// replicate deletes or creates the mirror, which cannot be paused.
func (s nativeSystem) replicate(ctx context.Context, on bool) error {
	if on {
		return s.createStreams(ctx, sinkRegion, sourceRegion, s.t.Nodes[0].Config.Logs[:1])
	}
	js, err := s.t.connectLeader(ctx, sinkRegion)
	if err != nil {
		return err
	}
	return js.DeleteStream(ctx, trialStream)
}

// createGroup creates a durable consumer with the settings of a group.
func (s nativeSystem) createGroup(ctx context.Context, name string) error {
	js, err := s.t.connectLeader(ctx, sourceRegion)
	if err == nil {
		_, err = js.CreateConsumer(ctx, trialStream, jetstream.ConsumerConfig{Durable: name, FilterSubject: lab.Topic, MaxAckPending: 1000})
	}
	return err
}
