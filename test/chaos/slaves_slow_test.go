//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// startTrio starts a single region with a master and two slaves. us-east-2 reaches us-east-1 through a proxy. The
// opposite direction and votes are direct.
func startTrio(t *testing.T) (p *pair, region []string, path *lab.Proxy) {
	t.Helper()
	p = &pair{t: t, nodes: map[string]*site{}, gateways: map[string]string{}, History: NewHistory(), order: positionOf}
	p.Origin = "us-east"
	region = []string{"us-east-1", "us-east-2", "us-east-3"}
	cfgs := nodeConfigs(t, lab.Topology{Regions: []geo.Region{"us-east"}, Brokers: 3, MasterSlave: true})
	path = testkit.StartProxy(t, cfgs[0].Listen.NATS)
	cfgs[1].Link.Via["us-east-1"] = path.Addr()
	for _, c := range cfgs {
		c.Logs[0].SlaveReads = true
		p.addGateway(c)
		c.FillDefaults()
		p.nodes[c.Node] = writeConfig(t, c, c.Node)
		p.launch(c.Node)
	}
	return p, region, path
}

// end returns the last offset of a node's copy.
func (p *pair) end(ctx context.Context, node string) (uint64, error) {
	s, err := connect(p.t, p.nodes[node].Region).Stream(ctx, stream(p.Origin))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", node, err)
	}
	return s.CachedInfo().State.LastSeq, nil
}

// The master dies while one slave is complete and the preferred one lags. The new master has every acknowledged
// message, and no ledger is needed.
func TestSlowFailoverUsesMostCompleteSlave(t *testing.T) {
	p, region, path := startTrio(t)
	if master := p.masterOf(region); master != region[0] {
		t.Fatalf("%s is master, and not the first", master)
	}
	p.connectVia(region[2])
	p.publishFor(2 * time.Second)
	path.Lose(lab.Upward, lab.Downward)
	p.publishFor(3 * time.Second)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return p.caughtUp(ctx, region[0], region[2]) })
	last, err := p.end(t.Context(), region[0])
	if err != nil {
		t.Fatal(err)
	}
	behind, err := p.end(t.Context(), region[1])
	if err != nil || behind+100 > last {
		t.Fatalf("%s ends at %d, but should lag far behind %d: %v", region[1], behind, last, err)
	}
	timers := watchTimers()
	p.nodes[region[0]].process.Kill()
	timers.checkWithin(t, maxFailoverTime, p.resumes())
	t.Logf("%s lagged by %d entries; now %s is master", region[1], last-behind, p.masterOf(region[1:]))
	path.Heal()
	p.launch(region[0])
	p.publishFor(time.Second)
	if lost := p.checkConvergedAt(region, region); lost > 0 {
		t.Errorf("I1: %d entries that a slave had are in a ledger", lost)
	}
}
