//go:build slow && linux

package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"geomq/configs"
	"geomq/internal/testkit"
)

// lan is a bridge that connects the test to hosts in separate network namespaces. A host can be disconnected: its
// packets are dropped silently while its processes keep running.
type lan struct {
	t     testing.TB
	name  string
	count int
}

// host is a network namespace on a lan.
type host struct {
	lan *lan
	// name is the namespace, and port its interface on the bridge.
	name, port string
	// address is the IP address.
	address string
}

var lans atomic.Int32

func newLAN(t testing.TB) *lan {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("SKIPPED: only root can create network namespaces")
	}
	// Use a new name, because a deleted interface may linger.
	l := &lan{t: t, name: fmt.Sprintf("gq%dn%d", os.Getpid(), lans.Add(1))}
	if out, err := exec.Command("ip", "link", "add", l.name, "type", "bridge").CombinedOutput(); err != nil {
		t.Skipf("SKIPPED: no network can be made here: %v\n%s", err, out)
	}
	t.Cleanup(func() { l.ip("link", "delete", l.name) })
	l.ip("link", "set", l.name, "address", mac(0), "up")
	l.ip("address", "add", l.address(0)+"/24", "dev", l.name)
	return l
}

// address and mac belong to host number i; 0 is the test.
func (l *lan) address(i int) string {
	return fmt.Sprintf("10.%d.%d.%d", 200+os.Getpid()>>8%50, os.Getpid()%250, i+1)
}
func mac(i int) string { return fmt.Sprintf("02:00:00:00:00:%02x", i+1) }

// maxHosts limits the hosts on a lan. All have static neighbour entries, so that ARP does not reveal a disconnected
// host.
const maxHosts = 9

func (l *lan) host() *host {
	l.t.Helper()
	l.count++
	h := &host{lan: l, name: fmt.Sprintf("%s-%d", l.name, l.count), port: fmt.Sprintf("%sp%d", l.name, l.count), address: l.address(l.count)}
	l.ip("netns", "add", h.name)
	l.t.Cleanup(func() { l.ip("netns", "delete", h.name) })
	l.ip("link", "add", h.port, "type", "veth", "peer", "name", "eth0", "address", mac(l.count), "netns", h.name)
	l.ip("link", "set", h.port, "master", l.name, "up")
	l.ip("neighbour", "replace", h.address, "lladdr", mac(l.count), "dev", l.name, "nud", "permanent")
	inside := func(args ...string) { l.ip(append([]string{"-n", h.name}, args...)...) }
	inside("link", "set", "lo", "up")
	inside("link", "set", "eth0", "up")
	inside("address", "add", h.address+"/24", "dev", "eth0")
	for i := range maxHosts {
		if i != l.count {
			inside("neighbour", "replace", l.address(i), "lladdr", mac(i), "dev", "eth0", "nud", "permanent")
		}
	}
	return h
}

func (l *lan) ip(args ...string) {
	l.t.Helper()
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		l.t.Fatalf("ip %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// start runs geomq on the host.
func (h *host) start(t testing.TB, args ...string) *testkit.Process {
	t.Helper()
	return testkit.StartCommand(t, exec.Command("ip", append([]string{"netns", "exec", h.name, testkit.Binary(t)}, args...)...))
}

func (h *host) disconnect() { h.lan.ip("link", "set", h.port, "nomaster") }
func (h *host) reconnect()  { h.lan.ip("link", "set", h.port, "master", h.lan.name) }

// configure makes a node listen on the host's default ports.
func (h *host) configure(c *configs.Config) {
	at := func(port int) string { return fmt.Sprintf("%s:%d", h.address, port) }
	c.Listen = configs.Listen{NATS: at(4222), Cluster: at(6222), Gossip: at(7946), Admin: at(8300)}
	c.Insecure, c.Gossip.Key = true, "MDEyMzQ1Njc4OWFiY2RlZg=="
}
