package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"

	"geomq/internal/testkit/must"
)

// maxFailoverTime bounds the time from a master's failure to the next acknowledgement. It assumes two idle cores; see
// timerMonitor.
const maxFailoverTime = 6 * time.Second

// pair is a deployment of us-east with a master and a slave, and eu-west with one node that may be their
// witness. Each node is a process.
type pair struct {
	t        testing.TB
	nodes    map[string]*site
	gateways map[string]string // the gateways of us-east
	// paths lead from each node of us-east to the other one, and votePaths to the witness in eu-west.
	paths, votePaths map[string]*lab.Proxy
	*History
	sent int
	pad  string // makes messages longer
	js   jetstream.JetStream
	// lossAllowed is set once a fault may have lost acknowledged messages.
	lossAllowed bool
	// order gives the publish order of a key. It is nil for concurrent publishers.
	order func(key string) int
}

var pairNodes = []string{"us-east-1", "us-east-2", "eu-west-1"}

func startPair(t testing.TB, witness bool) *pair {
	t.Helper()
	return startPairWith(t, witness, func(c *configs.Config) { c.Logs[0].Flush = configs.FlushAsync })
}

func startPairWith(t testing.TB, witness bool, configure func(*configs.Config)) *pair {
	t.Helper()
	p := preparePair(t, witness, configure)
	for _, name := range pairNodes {
		p.launch(name)
	}
	return p
}

// preparePair configures a pair without launching it.
func preparePair(t testing.TB, witness bool, configure func(*configs.Config)) *pair {
	t.Helper()
	parallel.SkipInShort(t)
	parallel.SkipUnlessSampled(t)
	p := &pair{t: t, nodes: map[string]*site{}, gateways: map[string]string{}, History: NewHistory(), order: positionOf}
	p.paths, p.votePaths = map[string]*lab.Proxy{}, map[string]*lab.Proxy{}
	p.Origin = "us-east"
	cfgs := nodeConfigs(t, eastAndWest(2))
	for i, c := range cfgs {
		storeOnDisk(t, c, c.Node)
		c.Logs[0].SlaveReads = true
		configure(c)
		if c.Region == "us-east" {
			p.addGateway(c)
			p.votePaths[c.Node] = testkit.StartProxy(t, cfgs[2].Listen.NATS)
			if witness {
				c.Link.Via["eu-west-1"] = p.votePaths[c.Node].Addr()
			} else {
				c.Broker.Witness = ""
			}
			other := cfgs[1-i]
			p.paths[c.Node] = testkit.StartProxy(t, other.Listen.NATS)
			c.Link.Via[geo.Region(other.Node)] = p.paths[c.Node].Addr()
		}
		p.nodes[c.Node] = writeConfig(t, c, c.Node)
	}
	return p
}

// eastAndWest returns a topology with the given number of nodes in us-east, and one in eu-west.
func eastAndWest(brokers int) lab.Topology {
	return lab.Topology{Regions: []geo.Region{"us-east", "eu-west"}, BrokersIn: map[geo.Region]int{"us-east": brokers}}
}

// addGateway gives a node a gateway that routes only within its region.
func (p *pair) addGateway(c *configs.Config) {
	c.Listen.Gateway, c.Gateway.Elsewhere = testkit.FreePort(p.t), false
	p.gateways[c.Node] = "nats://" + c.Listen.Gateway
}

// connectVia routes publishes through a node's gateway. The gateway dies with its node, so choose a node that survives.
func (p *pair) connectVia(node string) {
	p.t.Helper()
	nc, err := nats.Connect(p.gateways[node], nats.MaxReconnects(-1), nats.RetryOnFailedConnect(true))
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(nc.Close)
	if p.js != nil {
		p.js.Conn().Close() // its buffered messages would arrive out of order
	}
	if p.js, err = jetstream.New(nc); err != nil {
		p.t.Fatal(err)
	}
}

func (p *pair) launch(name string) { p.nodes[name].launch(p.t) }

// ready returns the result of a node's /readyz, which is nil only for the master.
func (p *pair) ready(ctx context.Context, name string) error {
	return p.admin(name).Ready(ctx)
}

func (p *pair) admin(name string) *apiclient.Client {
	p.t.Helper()
	c, err := apiclient.NewClient(p.nodes[name].Admin)
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

// master waits for a master, and returns it and the slave.
func (p *pair) master() (master, slave string) {
	p.t.Helper()
	master = p.masterOf(pairNodes[:2])
	return master, pairNodes[1-slices.Index(pairNodes, master)]
}

func (p *pair) masterOf(region []string) (master string) {
	p.t.Helper()
	testkit.Await(p.t, time.Minute, func(ctx context.Context) error {
		var why []error
		for _, name := range region {
			err := p.ready(ctx, name)
			if err == nil {
				master = name
				return nil
			}
			why = append(why, err)
		}
		return errors.Join(why...)
	})
	return master
}

// publish sends messages sequentially without retries until ctx is cancelled. The test fails if none is acknowledged
// within timeout. It returns the time to the first acknowledgement, or 0 if there was none.
func (p *pair) publish(ctx context.Context, timeout time.Duration) (first time.Duration) {
	p.t.Helper()
	began := time.Now()
	for ctx.Err() == nil {
		p.sent++
		key := strconv.Itoa(p.sent)
		p.Sent(key)
		trying, cancel := context.WithTimeout(p.t.Context(), 500*time.Millisecond)
		ack, err := p.js.PublishMsg(trying, p.message(key), jetstream.WithRetryAttempts(0))
		cancel()
		switch {
		case err == nil:
			p.Acked(key, ack.Sequence)
			if first == 0 {
				first = time.Since(began)
			}
			after(p.t, publishDelay)
		case first == 0 && time.Since(began) > must.Bound(timeout):
			p.t.Fatalf("nothing is acknowledged for %s: %v\n%s", timeout, err, p.recentOutput())
		default:
			after(p.t, 10*time.Millisecond)
		}
	}
	return first
}

func (p *pair) message(key string) *nats.Msg {
	return &nats.Msg{Subject: "orders.created", Data: []byte("order " + key + p.pad), Header: nats.Header{nats.MsgIdHdr: {key}}}
}

func (p *pair) publishFor(d time.Duration) (first time.Duration) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()
	return p.publish(ctx, time.Minute)
}

// resumes publishes until shortly after the first acknowledgement, and returns how long that acknowledgement took.
func (p *pair) resumes() time.Duration {
	p.t.Helper()
	for began := time.Now(); ; {
		before := time.Since(began)
		if first := p.publishFor(time.Second); first > 0 {
			return before + first
		}
		if before > time.Minute {
			p.t.Fatalf("nothing is acknowledged for %s\n%s", before, p.recentOutput())
		}
	}
}

// recentOutput returns the end of each node's output.
func (p *pair) recentOutput() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.nodes)) {
		out := p.nodes[name].process.Output()
		fmt.Fprintf(&b, "--- %s\n%s\n", name, out[max(0, len(out)-6000):])
	}
	return b.String()
}

// checkConverged waits until all copies are equal, and checks that every acknowledged message is in all of them, or was
// republished from a former master's ledger.
func (p *pair) checkConverged() (lost int) { return p.checkConvergedAt(pairNodes[:2], pairNodes) }

// checkConvergedAt is checkConverged for the given nodes of the region and of the deployment.
func (p *pair) checkConvergedAt(region, all []string) (lost int) {
	p.t.Helper()
	return p.checkLogConverged(p.History, "ORDERS@us-east", region, all)
}

// checkLogConverged is checkConvergedAt for one queue.
func (p *pair) checkLogConverged(history *History, stream string, region, all []string) (lost int) {
	p.t.Helper()
	ledger := map[uint64]string{}
	var logCopies []LogCopy
	testkit.Await(p.t, republishTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // a request to a node that just restarted may be lost
		defer cancel()
		if err := checkRepublished(p.ledgerRecords(region)); err != nil {
			return err
		}
		logCopies = nil
		for _, name := range all {
			h, err := history.ReadCopy(ctx, p.nodes[name].Region, stream)
			if err != nil {
				return err
			}
			if logCopies = append(logCopies, h); len(h.Entries) != len(logCopies[0].Entries) || h.Epochs.String() != logCopies[0].Epochs.String() {
				return fmt.Errorf("%s holds %d entries in epochs %s, %s %d in %s", name, len(h.Entries), h.Epochs, all[0], len(logCopies[0].Entries), logCopies[0].Epochs)
			}
		}
		return checkRepublished(p.ledgerRecords(region)) // a former master may have filled its ledger meanwhile
	})
	for offset, id := range p.ledger(region)[stream] {
		ledger[offset] = history.name(id)
	}
	account, err := history.Evaluate(logCopies, CheckOptions{Order: p.order, Ledger: ledger, ExactLedger: true})
	if err != nil || account.Lost.Len() > 0 && !p.lossAllowed {
		p.t.Fatalf("I1: %v; lost: %v\n%s", err, account.Lost, p.recentOutput())
	}
	p.t.Logf("%s: %d acknowledged, %d of them in a ledger, %d lost, epochs %s", stream, account.Acked, account.Ledger, account.Lost.Len(), logCopies[0].Epochs)
	return account.Ledger
}

// ledger returns the Nats-Msg-Ids in the nodes' ledgers, by stream and offset.
func (p *pair) ledger(nodes []string) map[string]map[uint64]string {
	p.t.Helper()
	kept := map[string]map[uint64]string{}
	for _, r := range p.ledgerRecords(nodes) {
		if kept[r.Log] == nil {
			kept[r.Log] = map[uint64]string{}
		}
		kept[r.Log][uint64(r.Offset)] = r.Key
	}
	return kept
}

func (p *pair) ledgerRecords(nodes []string) (all []api.LedgerRecord) {
	p.t.Helper()
	for _, name := range nodes {
		for q := (api.LedgerQuery{Limit: 1000}); ; {
			var page api.LedgerPage
			testkit.Await(p.t, time.Minute, func(ctx context.Context) (err error) { // the node may still be starting
				page, err = p.admin(name).Ledger(ctx, "us-east", q)
				return err
			})
			all = append(all, page.Records...)
			if q.After = page.Next; page.Next == "" {
				break
			}
		}
	}
	return all
}

// checkOffline checks that node shows the copies of dead as offline.
func (p *pair) checkOffline(node, dead string) {
	p.t.Helper()
	status, err := p.admin(node).Status(p.t.Context(), api.ScopeAll)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, l := range status.Logs {
		if l.Stream == "ORDERS@us-east" && l.Region == "us-east" &&
			!slices.ContainsFunc(l.Copies, func(c api.Copy) bool { return c.Node == dead && c.Offline }) {
			p.t.Errorf("%s is dead, and the copies are shown as %+v", dead, l.Copies)
		}
	}
}

// A master is killed under load. Its slave takes over, and the unreplicated messages are in the old master's ledger
// after it restarts.
func TestSlaveTakesOverFromKilledMaster(t *testing.T) {
	parallel.Long(t)
	p := startPair(t, true)
	master, slave := p.master()
	p.connectVia(slave)
	p.publishFor(2 * time.Second)
	timers := watchTimers()
	p.nodes[master].process.Kill()
	timers.checkWithin(t, maxFailoverTime, p.resumes())
	p.checkOffline(slave, master)
	p.launch(master)
	p.publishFor(time.Second)
	p.checkConverged()
	if now, _ := p.master(); now != slave {
		t.Errorf("%s is master, though nothing happened to %s", now, slave)
	}
}

// A master is killed after an operator promoted it without the other node. After both restart, the node that reports
// ready accepts publishes.
func TestPromotedMasterIsKilled(t *testing.T) {
	t.Parallel()
	p := startPair(t, false)
	master, slave := p.master()
	p.nodes[slave].process.Kill()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if p.ready(ctx, master) == nil {
			return errors.New("the master is still ready without its slave")
		}
		return nil
	})
	out, code := testkit.Run(t, "region", "promote", "us-east", master, "--without", slave, "--reason", "it is dead", "--yes", "--admin", p.nodes[master].Admin)
	if code != 0 {
		t.Fatalf("promote: exit %d\n%s", code, out)
	}
	p.nodes[master].process.Kill()
	p.launch(master)
	p.launch(slave)
	master, _ = p.master()
	js := connect(t, p.nodes[master].Region)
	if _, err := js.Publish(t.Context(), "orders.created", []byte("the first one")); err != nil {
		t.Fatalf("%s is ready, but rejects publishes: %v\n%s", master, err, p.recentOutput())
	}
}
