package gossip

import (
	"context"
	"math/rand/v2"
	"net/netip"

	"geomq/geo/sleep"
)

// keepSyncing exchanges everything with a random node, again and again. memberlist would leave
// out those that it suspects. A machine that was cut off and replaced suspects all others, and
// they have forgotten it: neither side would hear of the other until it has given them up.
func (m *Members) keepSyncing(ctx context.Context) {
	defer m.running.Done()
	for sleep.For(ctx, jitter(m.cfg.Timing.Sync, rand.Float64())) {
		for _, addr := range m.some(1) {
			_, _ = m.list.Join([]string{addr.String()}) // probes find out who is silent
		}
	}
}

// some are where at most n of the other members are that haven't been given up, drawn by chance.
func (m *Members) some(n int) []netip.AddrPort {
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
