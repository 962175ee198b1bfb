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

// firstAck is after how long, at most, a producer has its first new acknowledgement when
// the master is gone. It is promised for two cores that do nothing else: see overdue.
const firstAck = 6 * time.Second

// pair is region us-east of two nodes with brokers of their own, in mode async, and eu-west
// of one, which may be their witness. Each node is a process.
type pair struct {
	t     testing.TB
	nodes map[string]*site
	gates map[string]string // the gateways of us-east
	// paths lead from a node of us-east to the other one, voices to eu-west, by which they vote.
	paths, voices map[string]*proxy.Proxy
	*History
	sent int
	pad  string // makes messages longer
	js   jetstream.JetStream
	// forgets says that a power cut may have taken what was acknowledged.
	forgets bool
	// order is that of publishing; nil: messages were published side by side.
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

// layPair prepares a pair that is yet to be launched.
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

// through has what is published go through a node's gateway, as any client would. One that
// dies with its node is none to wait for.
func (p *pair) through(node string) {
	p.t.Helper()
	nc, err := nats.Connect(p.gates[node], nats.MaxReconnects(-1), nats.RetryOnFailedConnect(true))
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(nc.Close)
	if p.js != nil {
		p.js.Conn().Close() // what waits in it would come behind what is sent now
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

// ready is what a node's /readyz says: nothing, if it is master.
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

// master waits for one, and says who the slave is.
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

// publish sends one message after the other, each once, until ctx ends or patience is over
// without any acknowledgement. It returns when the first was acknowledged, 0 if none was.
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

// resumes publishes until something is acknowledged, and a little longer, and returns how long
// the first acknowledgement took.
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

// said is what the nodes have written last.
func (p *pair) said() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.nodes)) {
		out := p.nodes[name].process.Output()
		fmt.Fprintf(&b, "--- %s\n%s\n", name, out[max(0, len(out)-6000):])
	}
	return b.String()
}

// settled waits until all copies are equal, and judges them: what was acknowledged is in all
// of them, or in the ledger of a node that was master.
func (p *pair) settled() (lost int) { return p.settledAt(names[:2], names) }

// settledAt is settled for the nodes of a region, and all nodes.
func (p *pair) settledAt(region, all []string) (lost int) {
	p.t.Helper()
	return p.settledLog(p.History, "ORDERS@us-east", region, all)
}

// settledLog is settledAt for one queue, by its history.
func (p *pair) settledLog(history *History, stream string, region, all []string) (lost int) {
	p.t.Helper()
	ledger := map[uint64]string{}
	var holdings []Holding
	geotest.Await(p.t, 2*time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // a question to a node that has just come back may get lost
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
		p.t.Fatalf("I1: %v; nowhere: %v\n%s", err, account.Nowhere, p.said())
	}
	p.t.Logf("%s: %d acknowledged, %d of them in a ledger, %d nowhere, epochs %s", stream, account.Acked, account.Ledger, account.Nowhere.Len(), holdings[0].Epochs)
	return account.Ledger
}

// ledger are the Nats-Msg-Ids of what nodes keep that is in no log any more, by stream and
// offset.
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

// misses wants a node to show that another one's copies are out of reach.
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

// TestAMasterIsKilled under load: its slave takes over, and what only the dead one had is in
// its ledger when it is back.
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

// TestAPromotedMasterIsKilled when a person had made it master without the other node. Both
// come back, and who says that it is ready takes what producers send.
func TestAPromotedMasterIsKilled(t *testing.T) {
	t.Parallel()
	p := startPair(t, false)
	master, slave := p.master()
	p.nodes[slave].process.Kill()
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		if p.ready(ctx, master) == nil {
			return errors.New("the master goes on by itself")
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
		t.Fatalf("%s is ready, and takes nothing: %v\n%s", master, err, p.said())
	}
}
