package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/admin"
	"geomq/bench/proxy"
	"geomq/configs"
	"geomq/geo"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// maxFailoverTime bounds the time from a master's failure to the next acknowledgement. It assumes two idle cores; see
// timerMonitor.
const firstAck = 6 * time.Second

// pair is a deployment of us-east with a master and a slave (mode async), and eu-west with one node that may be their
// witness. Each node is a process.
type pair struct {
	t     testing.TB
	nodes map[string]*site
	gates map[string]string // the gateways of us-east
	// paths lead from each node of us-east to the other one, and votePaths to the witness in eu-west.
	paths, voices map[string]*proxy.Proxy
	*History
	sent int
	pad  string // makes messages longer
	js   jetstream.JetStream
	// lossAllowed is set once a fault may have lost acknowledged messages.
	forgets bool
	// order gives the publish order of a key. It is nil for concurrent publishers.
	order func(key string) int
}

var names = []string{"us-east-1", "us-east-2", "eu-west-1"}

func startPair(t testing.TB, witness bool) *pair { return startPairOf(t, witness, configs.FlushAsync) }

func startPairOf(t testing.TB, witness bool, flush configs.Flush) *pair {
	t.Helper()
	return startPairWith(t, witness, func(c *configs.Config) { c.Logs[0].Flush = flush })
}

func startPairWith(t testing.TB, witness bool, configure func(*configs.Config)) *pair {
	t.Helper()
	p := layPair(t, witness, configure)
	for _, name := range names {
		p.launch(name)
	}
	return p
}

// preparePair configures a pair without launching it.
func layPair(t testing.TB, witness bool, configure func(*configs.Config)) *pair {
	t.Helper()
	sidebyside.SkipInShort(t)
	p := &pair{t: t, nodes: map[string]*site{}, gates: map[string]string{}, History: NewHistory(), order: placeOf}
	p.paths, p.voices = map[string]*proxy.Proxy{}, map[string]*proxy.Proxy{}
	p.Origin = "us-east"
	plans := map[string]*configs.Config{}
	for _, name := range names {
		c := draft(t, name[:7], []string{"us-east", "eu-west"})
		c.Node, c.Data = name, filepath.Join(sidebyside.OnDisk(t), name)
		c.Logs[0].SlaveReads = true
		configure(c)
		c.Link.Via = map[geo.Region]string{}
		plans[name] = c
	}
	for name, c := range plans {
		for other, o := range plans {
			if other != name {
				c.Gossip.Join = append(c.Gossip.Join, o.Listen.Gossip)
			}
		}
		if name == "eu-west-1" {
			continue
		}
		c.Listen.Gateway = geotest.FreePort(t)
		c.Gateway.Elsewhere = false
		p.gates[name] = "nats://" + c.Listen.Gateway
		c.Broker.Nodes = names[:2]
		p.voices[name] = geotest.StartProxy(t, plans["eu-west-1"].Listen.NATS)
		if witness {
			c.Broker.Witness = "eu-west-1"
			c.Link.Via["eu-west-1"] = p.voices[name].Addr()
		}
		other := names[1-slices.Index(names, name)]
		p.paths[name] = geotest.StartProxy(t, plans[other].Listen.NATS)
		c.Link.Via[geo.Region(other)] = p.paths[name].Addr()
	}
	for _, name := range names {
		p.nodes[name] = write(t, plans[name], name)
	}
	return p
}

// connectVia routes publishes through a node's gateway. The gateway dies with its node, so choose a node that survives.
func (p *pair) through(node string) {
	p.t.Helper()
	nc, err := nats.Connect(p.gates[node], nats.MaxReconnects(-1), nats.RetryOnFailedConnect(true))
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

func (p *pair) launch(name string) {
	s := p.nodes[name]
	if s.recorded && s.recorder == nil {
		s.recorder = startRecorder(s.data)
	}
	s.process = geotest.Start(p.t, "server", "-c", s.config)
}

// ready returns the result of a node's /readyz, which is nil only for the master.
func (p *pair) ready(ctx context.Context, name string) error {
	return p.admin(name).Ready(ctx)
}

func (p *pair) admin(name string) *admin.Client {
	p.t.Helper()
	c, err := admin.NewClient(p.nodes[name].Admin)
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

// master waits for a master, and returns it and the slave.
func (p *pair) master() (master, slave string) {
	p.t.Helper()
	master = p.masterOf(names[:2])
	return master, names[1-slices.Index(names, master)]
}

func (p *pair) masterOf(region []string) (master string) {
	p.t.Helper()
	geotest.Await(p.t, time.Minute, func(ctx context.Context) error {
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
func (p *pair) publish(ctx context.Context, patience time.Duration) (first time.Duration) {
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
			after(p.t, breath)
		case first == 0 && time.Since(began) > patience:
			p.t.Fatalf("nothing is acknowledged for %s: %v\n%s", patience, err, p.said())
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
			p.t.Fatalf("nothing is acknowledged for %s\n%s", before, p.said())
		}
	}
}

// recentOutput returns the end of each node's output.
func (p *pair) said() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.nodes)) {
		out := p.nodes[name].process.Output()
		fmt.Fprintf(&b, "--- %s\n%s\n", name, out[max(0, len(out)-6000):])
	}
	return b.String()
}

// checkConverged waits until all copies are equal, and checks that every acknowledged message is in all of them or in a
// former master's ledger.
func (p *pair) settled() (lost int) { return p.settledAt(names[:2], names) }

// checkConvergedAt is checkConverged for the given nodes of the region and of the deployment.
func (p *pair) settledAt(region, all []string) (lost int) {
	p.t.Helper()
	return p.settledLog(p.History, "ORDERS@us-east", region, all)
}

// checkLogConverged is checkConvergedAt for one queue.
func (p *pair) settledLog(history *History, stream string, region, all []string) (lost int) {
	p.t.Helper()
	ledger := map[uint64]string{}
	var holdings []Holding
	geotest.Await(p.t, 2*time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // a request to a node that just restarted may be lost
		defer cancel()
		holdings = nil
		for _, name := range all {
			h, err := history.Hold(ctx, p.nodes[name].Region, stream)
			if err != nil {
				return err
			}
			if holdings = append(holdings, h); len(h.Entries) != len(holdings[0].Entries) || h.Epochs.String() != holdings[0].Epochs.String() {
				return fmt.Errorf("%s holds %d entries in epochs %s, %s %d in %s", name, len(h.Entries), h.Epochs, all[0], len(holdings[0].Entries), holdings[0].Epochs)
			}
		}
		return nil
	})
	for offset, id := range p.ledger(region)[stream] {
		ledger[offset] = history.name(id)
	}
	account, err := history.Judge(holdings, Terms{Order: p.order, Ledger: ledger, Spare: true})
	if err != nil || account.Nowhere.Len() > 0 && !p.forgets {
		p.t.Fatalf("I1: %v; lost: %v\n%s", err, account.Nowhere, p.said())
	}
	p.t.Logf("%s: %d acknowledged, %d of them in a ledger, %d lost, epochs %s", stream, account.Acked, account.Ledger, account.Nowhere.Len(), holdings[0].Epochs)
	return account.Ledger
}

// ledger returns the Nats-Msg-Ids in the nodes' ledgers, by stream and offset.
func (p *pair) ledger(nodes []string) map[string]map[uint64]string {
	p.t.Helper()
	kept := map[string]map[uint64]string{}
	for _, name := range nodes {
		for q := (admin.LedgerQuery{Limit: 1000}); ; {
			page, err := p.admin(name).Ledger(p.t.Context(), "us-east", q)
			if err != nil {
				p.t.Fatal(err)
			}
			for _, r := range page.Records {
				if kept[r.Log] == nil {
					kept[r.Log] = map[uint64]string{}
				}
				kept[r.Log][uint64(r.Offset)] = r.Key
			}
			if q.After = page.Next; page.Next == "" {
				break
			}
		}
	}
	return kept
}

// checkOffline checks that node shows the copies of dead as offline.
func (p *pair) misses(node, dead string) {
	p.t.Helper()
	status, err := p.admin(node).Status(p.t.Context(), admin.ScopeAll)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, l := range status.Logs {
		if l.Stream == "ORDERS@us-east" && l.Region == "us-east" &&
			!slices.ContainsFunc(l.Copies, func(c admin.Copy) bool { return c.Node == dead && c.Offline }) {
			p.t.Errorf("%s is dead, and the copies are shown as %+v", dead, l.Copies)
		}
	}
}

// A master is killed under load. Its slave takes over, and the unreplicated messages are in the old master's ledger
// after it restarts.
func TestAMasterIsKilled(t *testing.T) {
	sidebyside.Long(t)
	p := startPair(t, true)
	master, slave := p.master()
	p.through(slave)
	p.publishFor(2 * time.Second)
	timers := watchTimers()
	p.nodes[master].process.Kill()
	timers.keeps(t, firstAck, p.resumes())
	p.misses(slave, master)
	p.launch(master)
	p.publishFor(time.Second)
	p.settled()
	if now, _ := p.master(); now != slave {
		t.Errorf("%s is master, though nothing happened to %s", now, slave)
	}
}

// A master is killed after an operator promoted it without the other node. After both restart, the node that reports
// ready accepts publishes.
func TestAPromotedMasterIsKilled(t *testing.T) {
	t.Parallel()
	p := startPair(t, false)
	master, slave := p.master()
	p.nodes[slave].process.Kill()
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		if p.ready(ctx, master) == nil {
			return errors.New("the master is still ready without its slave")
		}
		return nil
	})
	out, code := geotest.Run(t, "region", "promote", "us-east", master, "--without", slave, "--reason", "it is dead", "--yes", "--admin", p.nodes[master].Admin)
	if code != 0 {
		t.Fatalf("promote: exit %d\n%s", code, out)
	}
	p.nodes[master].process.Kill()
	p.launch(master)
	p.launch(slave)
	master, _ = p.master()
	js := connect(t, p.nodes[master].Region)
	if _, err := js.Publish(t.Context(), "orders.created", []byte("the first one")); err != nil {
		t.Fatalf("%s is ready, but rejects publishes: %v\n%s", master, err, p.said())
	}
}
