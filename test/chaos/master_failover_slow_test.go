//go:build slow && load && linux

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// masterFault describes how a master fails and recovers.
type masterFault struct {
	name       string
	lose, back func(*pair, *host, string)
}

var masterFaults = []masterFault{
	{"killed", func(p *pair, _ *host, master string) { p.nodes[master].process.Kill() },
		func(p *pair, h *host, master string) {
			p.nodes[master].process = h.start(p.t, "server", "-c", p.nodes[master].config)
		}},
	{"vanished", func(_ *pair, h *host, _ string) { h.disconnect() }, func(_ *pair, h *host, _ string) { h.reconnect() }},
	{"is paused", func(p *pair, _ *host, master string) { p.nodes[master].process.Pause() },
		func(p *pair, _ *host, master string) { p.nodes[master].process.Resume() }},
}

// A master fails behind a gateway at 2,000 messages per second. Acknowledgements resume within 3 s with three brokers,
// and within 6 s with a slave. The master returns after 30 s, and every acknowledged message is in the log or its
// ledger.
func TestSlowMasterFailoverLatency(t *testing.T) {
	for _, m := range masterFaults {
		t.Run("sync, "+m.name, func(t *testing.T) { masterFailover(t, m, 3, 3*time.Second) })
		t.Run("async, "+m.name, func(t *testing.T) { masterFailover(t, m, 2, 6*time.Second) })
	}
}

func masterFailover(t *testing.T, m masterFault, nodes int, bound time.Duration) {
	l := newLAN(t)
	p := &pair{t: t, nodes: map[string]*site{}, History: NewHistory()}
	p.Origin = "us-east"
	hosts, topology := map[string]*host{}, eastAndWest(nodes)
	topology.Listen = func(c *configs.Config) error {
		hosts[c.Node] = l.host()
		hosts[c.Node].configure(c)
		return nil
	}
	var region []string
	gatewayAddr := testkit.FreePort(t)
	gatewayArgs := []string{"gateway", "--listen", gatewayAddr, "--admin", testkit.FreePort(t)}
	for _, c := range nodeConfigs(t, topology) {
		name := c.Node
		if c.Region == "us-east" {
			region = append(region, name)
			gatewayArgs = append(gatewayArgs, "--backend", fmt.Sprintf("us-east=nats://%s,admin=http://%s,name=%s", c.Listen.NATS, c.Listen.Admin, c.Node))
		}
		c.Logs[0].SlaveReads = c.Broker.Elects()
		c.FillDefaults()
		p.nodes[name] = writeConfig(t, c, name)
		p.nodes[name].process = hosts[name].start(t, "server", "-c", p.nodes[name].config)
	}
	testkit.Start(t, gatewayArgs...)
	load := &steadyLoad{histories: map[string]*History{p.Origin: p.History}}
	load.start(t, gatewayAddr, 2000)
	master := p.leader(nodes)
	rate := load.rate(t)
	m.lose(p, hosts[master], master)
	took := load.next(t)
	t.Logf("%s %s at %.0f messages a second, and the first new acknowledgement arrived after %s", master, m.name, rate, took)
	if took > bound || rate < 1900 {
		t.Errorf("more than %s, or less than 1,900 a second", bound)
	}
	after(t, 5*time.Second)
	load.stop()
	after(t, 25*time.Second)
	m.back(p, hosts[master], master)
	p.checkConvergedAt(region, append(region, "eu-west-1"))
}

// leader returns the node that writes the log, in a region of two or three brokers.
func (p *pair) leader(nodes int) (master string) {
	p.t.Helper()
	if nodes == 2 {
		master, _ = p.master()
		return master
	}
	testkit.Await(p.t, time.Minute, func(ctx context.Context) (err error) {
		master, err = leaderAt(ctx, p.nodes["us-east-1"].Region, "us-east")
		return err
	})
	return master
}
