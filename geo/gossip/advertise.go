package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"geomq/internal/sys"
)

const (
	// nameTimeout is how long AwaitAddress waits for a name to appear in DNS, and nameRetry the pause between lookups.
	nameTimeout = 5 * time.Minute
	nameRetry   = time.Second
	// nameWarning is the interval between its warnings.
	nameWarning = 30 * time.Second
)

// Resolver looks up host names. *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// AwaitAddress resolves the host of advertise, a host:port, for Config.AdvertiseIP. It retries for five minutes,
// because an orchestrator may publish a node's name only after starting the node. It returns the zero address if
// advertise is empty. A nil resolver is the system's.
func AwaitAddress(ctx context.Context, resolver Resolver, advertise string, log *slog.Logger) (netip.Addr, error) {
	if advertise == "" {
		return netip.Addr{}, nil
	}
	var warned time.Time
	for deadline := time.Now().Add(nameTimeout); ; {
		addrs, err := lookUp(ctx, resolver, advertise)
		if err == nil {
			return addrs[0].Addr(), nil
		}
		if time.Now().After(deadline) {
			return netip.Addr{}, fmt.Errorf("%w: advertise: %s has not resolved for %v: %w; create the DNS record, or correct the name", ErrConfig, advertise, nameTimeout, err)
		}
		if time.Since(warned) >= nameWarning {
			warned = time.Now()
			log.Warn("this node's advertised name does not resolve; retrying", "advertise", advertise, "error", err)
		}
		if !sys.Sleep(ctx, nameRetry) {
			return netip.Addr{}, ctx.Err()
		}
	}
}

// Moved is closed when the advertised name resolves to another address and the announced one no longer reaches this
// node. A member cannot change its address, so the caller has to Close and Open again with a new Node.Boot.
func (m *Members) Moved() <-chan struct{} { return m.moved }

// watchName closes m.moved. A name may rotate among working addresses, and DNS caches may disagree for a while, so
// the announced address must be both missing and unreachable for all of Timing.Suspect.
func (m *Members) watchName(ctx context.Context, announced netip.AddrPort) {
	defer m.running.Done()
	host, _, _ := net.SplitHostPort(m.cfg.Advertise) // empty without Advertise
	if _, err := netip.ParseAddr(host); host == "" || err == nil {
		return
	}
	for failures := 0; sys.Sleep(ctx, m.cfg.Timing.Probe); {
		addrs, err := lookUp(ctx, m.cfg.Resolver, m.cfg.Advertise)
		listed := slices.ContainsFunc(addrs, func(a netip.AddrPort) bool { return a.Addr() == announced.Addr() })
		if err != nil || listed || m.answers(ctx, incarnation{node: m.cfg.Self, addr: announced}) {
			failures = 0
			continue
		}
		failures++
		if ctx.Err() == nil && time.Duration(failures)*m.cfg.Timing.Probe >= m.cfg.Timing.Suspect {
			m.cfg.Log.Warn("this node's advertised name has a new address", "advertise", m.cfg.Advertise, "old", announced.Addr(), "new", addrs[0].Addr())
			close(m.moved)
			return
		}
	}
}

// lookUp resolves a host:port to at least one address, IPv4 first. An empty host is 0.0.0.0.
func lookUp(ctx context.Context, resolver Resolver, hostPort string) ([]netip.AddrPort, error) {
	host, portText, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, err
	}
	if ip, err := netip.ParseAddr(cmp.Or(host, "0.0.0.0")); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), uint16(port))}, nil
	}
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("%q has no address", host)
	}
	addrs := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		addrs[i] = netip.AddrPortFrom(ip.Unmap(), uint16(port))
	}
	slices.SortStableFunc(addrs, func(a, b netip.AddrPort) int { return a.Addr().BitLen() - b.Addr().BitLen() })
	return addrs, nil
}
