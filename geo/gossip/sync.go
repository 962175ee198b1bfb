package gossip

import (
	"context"
	"math/rand/v2"
	"net/netip"

	"geomq/internal/sys"
)

// syncLoop periodically exchanges state with a random node. memberlist's own exchange skips suspected nodes. A machine
// that was partitioned and replaced suspects all others, and they have forgotten it, so neither side would learn of the
// other until it had declared them dead.
func (m *Members) syncLoop(ctx context.Context) {
	defer m.running.Done()
	for sys.Sleep(ctx, jitter(m.cfg.Timing.Sync, rand.Float64())) {
		for _, addr := range m.randomPeers(1) {
			_, _ = m.list.Join([]string{addr.String()}) // probes detect unreachable nodes
		}
	}
}

// exchangeState starts a state exchange with each address. The channel receives a value whenever one has ended.
func (m *Members) exchangeState(addrs []netip.AddrPort) <-chan struct{} {
	ended := make(chan struct{}, len(addrs))
	for _, addr := range addrs {
		m.running.Go(func() {
			_, _ = m.list.Join([]string{addr.String()}) // probes detect unreachable nodes
			ended <- struct{}{}
		})
	}
	return ended
}

// randomPeers returns the addresses of up to n random other members that have not been declared dead.
func (m *Members) randomPeers(n int) []netip.AddrPort {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []netip.AddrPort
	for member, addr := range m.reached {
		if member != m.cfg.Self.member() {
			all = append(all, addr)
		}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(len(all), n)]
}
