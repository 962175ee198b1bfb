package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"geomq/internal/sys"
)

const (
	// label prefixes all gossip, and excludes other memberlist applications even without a key.
	label = "geomq"
	// packetSize fits the MTU of internet paths with a tunnel.
	packetSize = 1200
	// resolveTimeout bounds a host name lookup.
	resolveTimeout = 5 * time.Second
)

// Open listens and starts gossiping. It does not wait for other nodes; joining continues in the background. The error
// wraps ErrConfig or ErrListen. Call Close, preferably after Leave, to stop.
func Open(cfg Config) (*Members, error) {
	cfg.Keys, cfg.Join = slices.Clone(cfg.Keys), slices.Clone(cfg.Join)
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	m := &Members{
		cfg:     cfg,
		logs:    newLogBridge(cfg.Log),
		wake:    sys.NewSignal(),
		view:    newView(cfg.Self),
		reached: make(map[string]netip.AddrPort),
		probing: make(map[string]bool),
		moved:   make(chan struct{}),
	}
	m.number.Store(1)
	m.seeds.Store(&m.cfg.Join)
	m.nodes = m.view.nodes()
	m.openPeers()
	if err := m.connect(); err != nil {
		return nil, err
	}
	announced := nodeAddr(m.list.LocalNode())
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	m.running.Add(4)
	go m.watchName(ctx, announced)
	go m.follow(ctx)
	go m.joinLoop(ctx)
	go m.syncLoop(ctx)
	return m, nil
}

// connect listens and creates the memberlist, with this node as its only member.
func (m *Members) connect() (err error) {
	addrs, err := lookUp(context.Background(), m.cfg.Resolver, m.cfg.Listen)
	if err != nil {
		return fmt.Errorf("%w: listen: %w", ErrConfig, err)
	}
	ip := addrs[0].Addr()
	if m.wire, err = listen(ip, int(addrs[0].Port()), m.cfg.cut, m.logs); err != nil {
		return fmt.Errorf("%w on %s: %w; free it for TCP and UDP or choose another port", ErrListen, m.cfg.Listen, err)
	}
	conf, err := m.listConfig(ip)
	if err != nil {
		m.wire.Shutdown()
		return err
	}
	if m.list, err = memberlist.Create(conf); err != nil {
		m.wire.Shutdown()
		return fmt.Errorf("%w: %w; set an address to advertise", ErrConfig, err)
	}
	return nil
}

// listConfig translates Config for memberlist.
func (m *Members) listConfig(listenIP netip.Addr) (*memberlist.Config, error) {
	conf := memberlist.DefaultWANConfig()
	conf.Name = m.cfg.Self.member()
	conf.Label = label
	conf.Transport = m.wire
	conf.BindAddr, conf.BindPort = listenIP.String(), m.wire.GetAutoBindPort()
	if len(m.cfg.Keys) > 0 {
		var err error
		if m.keys, err = memberlist.NewKeyring(m.cfg.Keys, m.cfg.Keys[0]); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrConfig, err)
		}
		conf.Keyring = m.keys
	}
	conf.Delegate, conf.Events = delegate{m}, delegate{m}
	conf.Logger = m.logs.logger()
	conf.UDPBufferSize = packetSize
	// Messages are small, and compression would dominate the CPU cost.
	conf.EnableCompression = false
	m.cfg.Timing.apply(conf)
	return conf, m.advertise(conf)
}

func (m *Members) advertise(conf *memberlist.Config) error {
	conf.AdvertiseAddr, conf.AdvertisePort = "", conf.BindPort
	if m.cfg.Advertise == "" {
		return nil
	}
	advertise := m.cfg.Advertise
	if m.cfg.AdvertiseIP.IsValid() {
		_, port, _ := net.SplitHostPort(advertise) // prepare has checked it
		advertise = net.JoinHostPort(m.cfg.AdvertiseIP.String(), port)
	}
	addrs, err := lookUp(context.Background(), m.cfg.Resolver, advertise)
	if err != nil {
		return fmt.Errorf("%w: advertise: %w", ErrConfig, err)
	}
	ip, port := addrs[0].Addr(), int(addrs[0].Port())
	if ip.IsUnspecified() {
		return fmt.Errorf("%w: advertise: %q is not an address that other nodes can reach", ErrConfig, m.cfg.Advertise)
	}
	conf.AdvertiseAddr = ip.String()
	if port != 0 {
		conf.AdvertisePort = port
	}
	return nil
}

func (t Timing) apply(conf *memberlist.Config) {
	conf.GossipInterval = t.Gossip
	conf.GossipNodes = 3
	conf.ProbeInterval, conf.ProbeTimeout = t.Probe, t.ProbeTimeout
	conf.SuspicionMult = int((t.Suspect + t.Probe - 1) / t.Probe)
	conf.SuspicionMaxTimeoutMult = 2
	conf.PushPullInterval = 0 // see syncLoop
	conf.GossipToTheDeadTime = t.Remember
	conf.TCPTimeout = t.Stream
}
