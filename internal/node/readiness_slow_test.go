//go:build slow

package node_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/node"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
)

// TestSlowGatewayStaysReadyWithoutQuorum checks the readiness probe of the Helm chart.
func TestSlowGatewayStaysReadyWithoutQuorum(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, func(c *configs.Config) { c.Listen.Gateway = testkit.FreePort(t) })
	survivor := w.nodes[brokers[0]]
	answers := func(path string, want int) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			response, err := http.Get(survivor.Admin() + path)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != want {
				return fmt.Errorf("%s answers %d, want %d", path, response.StatusCode, want)
			}
			return nil
		})
	}
	answers("/readyz?gateway=true", http.StatusOK)

	w.stop(brokers[1])
	w.stop(brokers[2])
	answers("/readyz", http.StatusServiceUnavailable)
	answers("/readyz?gateway=true", http.StatusOK)
	_, js := dialGateway(t, survivor.Gateway())
	awaitAck(t, js, startTimeout)

	w.stop("eu-west")
	answers("/readyz?gateway=true", http.StatusServiceUnavailable)
}

// changingName resolves every name to the address that it holds, and fails while it holds none.
type changingName struct {
	address atomic.Pointer[netip.Addr]
	lookups atomic.Int32
}

func (c *changingName) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	defer c.lookups.Add(1)
	if address := c.address.Load(); address != nil {
		return []netip.Addr{*address}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// A node starts before its advertised name resolves, and the name's address then changes.
func TestSlowNodeFollowsAdvertisedName(t *testing.T) {
	t.Parallel()
	parallel.Deploy(t, 1)
	cfg := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east"}})[0]
	_, closedPort, _ := net.SplitHostPort(testkit.FreePort(t)) // so the first address does not reach the node
	cfg.Advertise.Gossip = net.JoinHostPort("broker.test", closedPort)
	cfg.FillDefaults()

	var name changingName
	w := emptyDeployment(t)
	w.runners["us-east"] = dev.Start(t.Context(), cfg, node.Options{Log: w.logger, Timing: gossip.Loopback(), Resolver: &name})
	defer w.stopAll()
	testkit.Await(t, startTimeout, func(context.Context) error {
		if n := name.lookups.Load(); n < 2 {
			return fmt.Errorf("the name was looked up %d times", n)
		}
		return nil
	})
	for _, address := range []string{"127.0.0.1", "127.0.0.2"} { // nothing is sent to the second one
		name.address.Store(new(netip.MustParseAddr(address)))
		w.awaitRestart("us-east")
	}
}
