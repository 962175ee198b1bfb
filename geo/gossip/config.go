package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"strconv"
	"time"

	"geomq/geo"
)

// Config configures Open.
type Config struct {
	// Self is the metadata that this node announces.
	Self Node
	// Listen is the host:port for TCP and UDP. Port 0 selects one that is free for both. An empty host or 0.0.0.0
	// listens on all interfaces.
	Listen string
	// Advertise is the host:port at which other nodes reach this one. It defaults to the listen address, or to the
	// first private address when listening on all interfaces. Port 0 means the listen port.
	Advertise string
	// AdvertiseIP, if valid, is the address of Advertise's host, as AwaitAddress returned it.
	// Otherwise Open looks the host up once.
	AdvertiseIP netip.Addr
	// Resolver looks up host names. It defaults to the system resolver.
	Resolver Resolver
	// Join lists seed members of any region as host:port. It may include this node, and nodes that are not running yet.
	Join []string
	// Keys are AES keys of 16, 24 or 32 bytes. The first encrypts, and all can decrypt; every node must have the keys
	// with which the others encrypt. Without keys, gossip is plaintext and anyone can join. See also UseKeys.
	Keys [][]byte
	// PeersFile persists peer addresses across restarts. If empty, they are kept only in memory.
	PeersFile string
	// Log is optional. If nil, logs are discarded.
	Log *slog.Logger
	// Timing defaults to WAN().
	Timing Timing

	// cut reports whether an address is unreachable. Tests use it to simulate partitions.
	cut func(addr string) bool
}

// Timing holds the intervals and timeouts of gossip.
type Timing struct {
	// Gossip is the interval between gossip rounds.
	Gossip time.Duration
	// Probe is the interval between probes, each of one node. ProbeTimeout is the wait before an indirect probe.
	Probe, ProbeTimeout time.Duration
	// Suspect is how long a node stays in the view after a failed probe.
	Suspect time.Duration
	// Sync is the interval between full state exchanges with a random node, with 25% jitter. Only this tells a running
	// node that it was declared dead.
	Sync time.Duration
	// Remember is how long a dead node is remembered, to reject stale claims that it is alive.
	Remember time.Duration
	// Rejoin is the interval between attempts to reach seeds and remembered peers that are not alive, with 25% jitter.
	Rejoin time.Duration
	// Stream is the timeout for connecting to a node and exchanging state.
	Stream time.Duration
}

// WAN returns timings for multi-site deployments. They are slow and cheap, because gossip is used for discovery and not
// for failure detection.
func WAN() Timing {
	return Timing{
		Gossip:       500 * time.Millisecond,
		Probe:        5 * time.Second,
		ProbeTimeout: 3 * time.Second,
		Suspect:      30 * time.Second,
		Sync:         5 * time.Second,
		Remember:     time.Minute,
		Rejoin:       4 * time.Second,
		Stream:       10 * time.Second,
	}
}

// Loopback returns timings for regions that all run on one machine.
func Loopback() Timing {
	return Timing{
		Gossip:       200 * time.Millisecond,
		Probe:        time.Second,
		ProbeTimeout: 500 * time.Millisecond,
		Suspect:      3 * time.Second,
		Sync:         5 * time.Second,
		Remember:     15 * time.Second,
		Rejoin:       time.Second,
		Stream:       2 * time.Second,
	}
}

// prepare applies defaults and validates c. The error wraps ErrConfig and lists every problem.
func (c *Config) prepare() error {
	if c.Timing == (Timing{}) {
		c.Timing = WAN()
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	// Strip the monotonic reading and the zone, so that nodes can be compared with ==.
	c.Self.Started = c.Self.Started.Round(0).UTC()
	problems := append(c.Self.problems(), c.Timing.problems()...)
	problems = append(problems, c.addressProblems()...)
	for _, key := range c.Keys {
		if n := len(key); n != 16 && n != 24 && n != 32 {
			problems = append(problems, fmt.Errorf("key: it has %d bytes; 16, 24 or 32 are needed", n))
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("%w: %w", ErrConfig, errors.Join(problems...))
	}
	return nil
}

func (c *Config) addressProblems() (problems []error) {
	check := func(field, addr string) {
		if err := checkHostPort(addr); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", field, err))
		}
	}
	check("listen", c.Listen)
	if c.Advertise != "" {
		check("advertise", c.Advertise)
	}
	for i, seed := range c.Join {
		check(fmt.Sprintf("join[%d]", i), seed)
	}
	return problems
}

func checkHostPort(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%q is not host:port", addr)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Errorf("%q: the port is not a number up to 65535", addr)
	}
	return nil
}

func (n Node) problems() (problems []error) {
	add := func(field string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("self.%s: %w", field, err))
		}
	}
	_, err := geo.ParseRegion(string(n.Region))
	add("region", err)
	add("name", checkName(n.Name))
	add("boot", checkName(n.Boot))
	add("nats", checkText(n.NATS))
	add("admin", checkText(n.Admin))
	add("rocketmq", checkText(n.RocketMQ))
	add("version", checkText(n.Version))
	if !n.Started.IsZero() && (n.Started.Year() < 1971 || n.Started.Year() > 2261) {
		add("started", fmt.Errorf("%s is not a plausible start time", n.Started))
	}
	n.Epoch = math.MaxInt64 // reserve space for any epoch
	if n.Protocol < 0 || n.Protocol > 1<<30 {
		add("protocol", fmt.Errorf("%d is not a version", n.Protocol))
	} else if size := len(encodeMeta(n, maxIncarnation)); size > maxMeta {
		problems = append(problems, fmt.Errorf(
			"self: nats, admin, rocketmq and version need %d bytes of the %d that gossip carries; shorten them", size, maxMeta))
	}
	return problems
}

func (t Timing) problems() (problems []error) {
	for _, d := range []time.Duration{t.Gossip, t.Probe, t.ProbeTimeout, t.Suspect, t.Sync, t.Remember, t.Rejoin, t.Stream} {
		if d < time.Millisecond {
			return []error{fmt.Errorf("timing: every duration must be set, beginning with WAN() or Loopback()")}
		}
	}
	if t.ProbeTimeout >= t.Probe {
		problems = append(problems, fmt.Errorf("timing: ProbeTimeout %s must be below Probe %s", t.ProbeTimeout, t.Probe))
	}
	return problems
}

// plainAddr parses ip:port into a canonical, comparable form.
func plainAddr(text string) (netip.AddrPort, bool) {
	addr, err := netip.ParseAddrPort(text)
	if err != nil || addr.Port() == 0 || addr.Addr().IsUnspecified() || addr.Addr().Zone() != "" {
		return netip.AddrPort{}, false
	}
	return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()), true
}
