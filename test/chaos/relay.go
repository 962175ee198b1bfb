package chaos

import (
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// maxDatagram is the maximum size of a UDP datagram.
const maxDatagram = 64 << 10

// relay proxies one region's gossip over UDP and TCP. Other regions know only the relay's address.
//
// The source address identifies the sender of a datagram, so UDP faults apply to exactly one pair of regions. The
// initiator of a TCP connection is unknown, so the relay blocks all TCP while its region is cut from any other. This
// leaves the UDP probes of the other regions intact and delays only their full state exchanges.
type relay struct {
	udp    *net.UDPConn
	tcp    *lab.Proxy
	target *net.UDPAddr
	group  sync.WaitGroup
	closed chan struct{}

	mu      sync.Mutex // guards the fields below
	blocked map[string]bool
	delays  map[string]time.Duration
}

// startRelay forwards gossip to target until the test ends.
func startRelay(t testing.TB, target string) *relay {
	t.Helper()
	to, err := net.ResolveUDPAddr("udp", target)
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{tcp: testkit.StartProxy(t, target), target: to, closed: make(chan struct{}), blocked: map[string]bool{}, delays: map[string]time.Duration{}}
	at, err := net.ResolveUDPAddr("udp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	if r.udp, err = net.ListenUDP("udp", at); err != nil {
		t.Fatal(err)
	}
	r.group.Go(r.run)
	t.Cleanup(func() {
		close(r.closed)
		r.udp.Close()
		r.group.Wait()
	})
	return r
}

// Addr returns the host:port that the region advertises.
func (r *relay) Addr() string { return r.tcp.Addr() }

func (r *relay) run() {
	datagram := make([]byte, maxDatagram)
	for {
		n, from, err := r.udp.ReadFromUDP(datagram)
		if err != nil {
			return // closed
		}
		blocked, delay := r.faultsFor(from.String())
		switch {
		case blocked:
		case delay > 0:
			late := slices.Clone(datagram[:n])
			r.group.Go(func() { r.forwardAfter(delay, late) })
		default:
			r.forward(datagram[:n])
		}
	}
}

func (r *relay) forward(datagram []byte) { _, _ = r.udp.WriteToUDP(datagram, r.target) } // best effort

func (r *relay) forwardAfter(delay time.Duration, datagram []byte) {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		r.forward(datagram)
	case <-r.closed:
	}
}

// faultsFor returns the faults that apply to datagrams from sender.
func (r *relay) faultsFor(sender string) (blocked bool, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.blocked[sender], r.delays[sender]
}

// block drops traffic from sender. CutReset also resets existing and new TCP connections.
func (r *relay) block(sender string, how Cut) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked[sender] = true
	if how == CutReset {
		r.tcp.Reset()
	} else {
		r.tcp.Lose(lab.Upward, lab.Downward)
	}
}

// delay delays datagrams from sender by d.
func (r *relay) delay(sender string, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delays[sender] = d
}

func (r *relay) unblock(sender string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.blocked, sender)
	if len(r.blocked) == 0 {
		r.tcp.Heal()
	}
}
