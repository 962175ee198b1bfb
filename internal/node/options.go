package node

import (
	"cmp"
	"log/slog"
	"net"
	"net/url"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gossip"
)

// Options holds the dependencies of a node that are not part of its configuration.
type Options struct {
	// Version is the software version to report.
	Version string
	// Log receives the node's log. If nil, it is discarded.
	Log *slog.Logger
	// BrokerLog, if set, receives the embedded NATS server's log instead of Log.
	BrokerLog *slog.Logger
	// Timing is the gossip timing. The default is gossip.WAN(), or gossip.Loopback() if gossip uses only loopback
	// addresses.
	Timing gossip.Timing
	// Resolver resolves gossip host names. If nil, the system resolver is used.
	Resolver gossip.Resolver
}

func (o Options) withDefaults(cfg *configs.Config) Options {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.BrokerLog == nil {
		o.BrokerLog = o.Log
	}
	if o.Timing == (gossip.Timing{}) {
		o.Timing = gossip.WAN()
		if onLoopback(cfg) {
			o.Timing = gossip.Loopback()
		}
	}
	return o
}

func brokerConfig(cfg *configs.Config, storageSecret []byte, keys [][]byte, identity *certs.Identity, blocked []geo.Topic, log *slog.Logger) broker.Config {
	return broker.Config{
		Name: cfg.Node, Cluster: string(cfg.Region), Data: cfg.Data,
		Listen: cfg.Listen.NATS, ClientAdvertise: cfg.Advertise.NATS, NoAdvertise: cfg.Broker.NoAdvertise,
		Brokers: cfg.Broker.Brokers, ClusterListen: cfg.Listen.Cluster, Routes: cfg.Broker.Routes,
		LeafListen: cfg.Listen.Leaf, LeafAdvertise: cfg.Advertise.Leaf,
		MaxPayload: int64(cfg.Broker.MaxPayload), MaxStore: int64(cfg.Broker.MaxStore),
		Secret: storageSecret, Keys: keys, Identity: identity, Verify: cfg.TLS.Verify, Optional: cfg.TLS.Optional, Shut: blocked, Log: log,
	}
}

// natsURL returns the broker's URL for clients and other regions.
func natsURL(cfg *configs.Config, b *broker.Broker) string {
	if cfg.Advertise.NATS != "" {
		return "nats://" + cfg.Advertise.NATS
	}
	return b.URL()
}

// adminURL returns the advertised URL of the admin API that listens on address.
func adminURL(cfg *configs.Config, address string) string {
	scheme := "http"
	if cfg.TLS.On() && !cfg.TLS.Optional { // with optional TLS, plaintext nodes must be able to connect
		scheme = "https"
	}
	return (&url.URL{Scheme: scheme, Host: cmp.Or(cfg.Advertise.Admin, address)}).String()
}

// hostNames returns the host of an advertised address.
func hostNames(address string) []string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	return []string{host}
}

// onLoopback reports whether gossip uses only loopback addresses, which allows shorter timeouts.
func onLoopback(cfg *configs.Config) bool {
	for _, address := range []string{cfg.Listen.Gossip, cfg.Advertise.Gossip} {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			continue
		}
		if ip := net.ParseIP(host); host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return false
		}
	}
	return true
}
