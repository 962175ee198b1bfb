package netlab

import (
	"bytes"
	"net/netip"
	"os"
	"sync"
	"testing"
)

// Network routes packets between hosts until its test ends. It is safe for concurrent use.
type Network struct {
	// Sites has the hosts of each site.
	Sites [][]*Host

	byAddress map[netip.Addr]*Host
	wires     map[[2]int]*wire // by the sites at their start and end
}

// New creates a site for each number of hosts. It skips the test without root.
func New(t testing.TB, seed uint64, hosts ...int) *Network {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	n := &Network{Sites: make([][]*Host, len(hosts)), byAddress: map[netip.Addr]*Host{}, wires: map[[2]int]*wire{}}
	var routers sync.WaitGroup
	t.Cleanup(routers.Wait) // runs after the hosts have closed their devices
	for site, count := range hosts {
		for i := range count {
			h := newHost(t, site, netip.AddrFrom4([4]byte{198, 19, byte(site + 1), byte(i + 1)}))
			n.Sites[site] = append(n.Sites[site], h)
			n.byAddress[h.Address] = h
		}
		for to := range hosts {
			w := newWire(seed, uint64(len(n.wires)))
			n.wires[[2]int{site, to}] = w
			routers.Go(func() { w.run(t.Context()) })
		}
	}
	for _, h := range n.byAddress {
		routers.Go(func() { n.route(h) })
	}
	return n
}

// route forwards the IPv4 packets of a host until its device is closed.
func (n *Network) route(from *Host) {
	buffer := make([]byte, 64<<10)
	for {
		size, err := from.device.Read(buffer)
		if err != nil {
			return
		}
		to := n.byAddress[netip.AddrFrom4([4]byte(buffer[16:20]))]
		if version := buffer[0] >> 4; version != 4 || to == nil {
			continue
		}
		packet := bytes.Clone(buffer[:size])
		n.wires[[2]int{from.site, to.site}].transmit(size, func() {
			_, _ = to.device.Write(packet) // the packet is lost, as on a real network
		})
	}
}

// Set changes the path between two sites.
func (n *Network) Set(a, b int, p Path) {
	n.wires[[2]int{a, b}].set(p)
	n.wires[[2]int{b, a}].set(p)
}

// SetAll changes the paths between all sites.
func (n *Network) SetAll(p Path) {
	for a := range n.Sites {
		for b := range a {
			n.Set(a, b, p)
		}
	}
}

// Carried returns the bytes of all packets from one site to another that were not dropped.
func (n *Network) Carried(from, to int) uint64 {
	w := n.wires[[2]int{from, to}]
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.carried
}
