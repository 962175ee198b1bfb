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
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/node"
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

	w.stops[brokers[1]]()
	w.stops[brokers[2]]()
	answers("/readyz", http.StatusServiceUnavailable)
	answers("/readyz?gateway=true", http.StatusOK)
	_, js := dialGateway(t, survivor.Gateway())
	awaitAck(t, js, startTimeout)

	w.stops["eu-west"]()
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
	cfg := configs.Defaults()
	cfg.Region, cfg.Data, cfg.Listen = "us-east", t.TempDir(), listen(t)
	cfg.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
	_, closedPort, _ := net.SplitHostPort(testkit.FreePort(t)) // so the first address does not reach the node
	cfg.Advertise.Gossip = net.JoinHostPort("broker.test", closedPort)
	cfg.FillDefaults()

	var name changingName
	ctx, stop := context.WithCancel(t.Context())
	ready, ended := make(chan struct{}, 2), make(chan struct{})
	go func() {
		defer close(ended)
		options := node.Options{Log: testkit.Log(t), Timing: gossip.Loopback(), Resolver: &name}
		err := node.Run(ctx, &cfg, options, func(ctx context.Context, n *node.Node) {
			select {
			case <-n.Ready():
				ready <- struct{}{}
			case <-ctx.Done():
			}
		})
		if err != nil {
			t.Error(err)
		}
	}()
	defer func() { stop(); <-ended }()
	testkit.Await(t, startTimeout, func(context.Context) error {
		if n := name.lookups.Load(); n < 2 {
			return fmt.Errorf("the name was looked up %d times", n)
		}
		return nil
	})
	for _, address := range []string{"127.0.0.1", "127.0.0.2"} { // nothing is sent to the second one
		name.address.Store(new(netip.MustParseAddr(address)))
		select {
		case <-ready:
		case <-ended:
			t.Fatal("the node has stopped")
		case <-time.After(startTimeout):
			t.Fatalf("the node did not start with the address %s", address)
		}
	}
}
