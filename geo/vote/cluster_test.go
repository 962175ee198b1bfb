package vote

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/lease"
)

// pair is a set of machines whose records, requests and grants are delivered instantly, unless they are partitioned.
type pair struct {
	t        *testing.T
	now      time.Duration
	machines map[PeerID]*Machine
	disks    map[PeerID][]Record
	away     map[PeerID]bool
	done     []Action
}

func newPair(t *testing.T, target Target, voters Voters, peerIDs ...PeerID) *pair {
	p := &pair{t: t, now: time.Hour, machines: map[PeerID]*Machine{}, disks: map[PeerID][]Record{}, away: map[PeerID]bool{}}
	for _, self := range peerIDs {
		cfg := Config{
			Self: self, Target: target, Voters: voters, Lease: terms, Started: 0, Incarnation: 1,
			PeerTimeout: time.Second, ElectionTimeout: time.Second, Holders: peerIDs, Logs: []string{theLog},
		}
		if strings.HasPrefix(string(target), "down/") {
			cfg.Lease, cfg.Holders, cfg.Logs = lease.Options{}, nil, nil
		}
		m, err := New(cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		p.machines[self] = m
	}
	return p
}

// step sends an event to one machine, and executes the resulting actions.
func (p *pair) step(to PeerID, e Event) {
	for _, a := range p.machines[to].Step(p.now, e) {
		p.done = append(p.done, a)
		switch a := a.(type) {
		case Write:
			p.disks[to] = append(p.disks[to], a.Record)
			p.step(to, Written{a.ID})
			p.others(to, Read{From: to, Record: a.Record})
		case SendRequest:
			p.send(to, a.To, Requested{From: to, Request: a.Request})
		case SendGrant:
			p.send(to, a.To, Granted{From: to, Grant: a.Grant})
		case Freeze:
			p.step(to, Frozen{Term: a.Term, Positions: []Position{{Log: theLog, Epochs: geo.FirstEpochs(), Offset: 40}}})
		case Opening:
			ready := Ready{Term: a.Term}
			for _, plan := range a.Plans {
				ready.Positions = append(ready.Positions, Position{Log: plan.Log, Epochs: plan.Table, Offset: plan.Table.Latest().First + 500})
			}
			p.step(to, ready)
		}
	}
}

func (p *pair) send(from, to PeerID, e Event) {
	if !p.away[from] && !p.away[to] && p.machines[to] != nil {
		p.step(to, e)
	}
}

func (p *pair) others(from PeerID, e Event) {
	for _, to := range sortedPeerIDs(p.machines) {
		if to != from {
			p.send(from, to, e)
		}
	}
}

func sortedPeerIDs(machines map[PeerID]*Machine) (all []PeerID) {
	for p := range machines {
		all = append(all, p)
	}
	slices.Sort(all)
	return all
}

// back ends a peer's partition, and replicates the compacted control logs.
func (p *pair) back(peerID PeerID) {
	p.away[peerID] = false
	for _, other := range sortedPeerIDs(p.machines) {
		for _, r := range p.compacted(other) {
			p.send(other, peerID, Read{From: other, Record: r})
		}
		for _, r := range p.compacted(peerID) {
			p.send(peerID, other, Read{From: peerID, Record: r})
		}
	}
}

func (p *pair) compacted(peerID PeerID) (records []Record) {
	disk := p.disks[peerID]
	for i, r := range disk {
		if !slices.ContainsFunc(disk[i+1:], func(later Record) bool { return later.Kind == r.Kind }) {
			records = append(records, r)
		}
	}
	return records
}

// restart replaces a peer's process, keeping its disk.
func (p *pair) restart(self PeerID) {
	cfg := p.machines[self].cfg
	cfg.Started, cfg.Incarnation = p.now, cfg.Incarnation+1
	m, err := New(cfg, p.disks[self])
	if err != nil {
		p.t.Fatal(err)
	}
	p.machines[self] = m
}

// pass advances the time, with heartbeats.
func (p *pair) pass(d time.Duration) {
	for end := p.now + d; p.now < end; {
		p.now += 100 * time.Millisecond
		for _, self := range sortedPeerIDs(p.machines) {
			p.others(self, Heartbeat{From: self})
			p.step(self, Tick{})
		}
	}
}

func (p *pair) wantServing(self PeerID, want bool) {
	p.t.Helper()
	if s := p.machines[self].Status(); s.Serving != want {
		p.t.Fatalf("%s serves: %v; %s", self, s.Serving, s.Text)
	}
}

func (p *pair) wantText(self PeerID, words ...string) {
	p.t.Helper()
	for _, w := range words {
		if text := p.machines[self].Status().Text; !strings.Contains(text, w) {
			p.t.Errorf("%s reports %q, want %q", self, text, w)
		}
	}
}

func (p *pair) refusal() (text string) {
	for _, a := range p.done {
		if r, ok := a.(Refused); ok {
			text = r.Why
		}
	}
	return text
}

// TestTermNumbersSurviveReconfiguration checks that a number is not reused by voters that never saw the winner from two
// versions ago.
func TestTermNumbersSurviveReconfiguration(t *testing.T) {
	first := FirstVoters("a", "b", "c", "d", "e")
	p := newPair(t, "down/x", first, "a", "b", "c", "d", "e", "f", "g")
	p.away = map[PeerID]bool{"d": true, "e": true, "f": true, "g": true}
	p.pass(time.Second)
	p.step("a", Claim{})
	p.pass(time.Second)
	before := p.machines["a"].Status().Claim
	if before == nil || before.Stage != Open {
		t.Fatalf("a has not won: %v", before)
	}
	p.back("d")
	second, _ := first.With("f")
	third, _ := second.With("g")
	for _, next := range []Voters{second, third} {
		for _, peerID := range []PeerID{"a", "b", "c", "d"} {
			p.step(peerID, Reconfigure{next})
		}
		p.pass(time.Second)
	}
	p.away = map[PeerID]bool{"a": true, "b": true, "c": true}
	for _, peerID := range []PeerID{"e", "f", "g"} { // they see only d's last vote
		p.step(peerID, Read{From: "d", Record: *p.machines["d"].own().vote})
	}
	p.pass(time.Second)
	p.step("g", Claim{})
	p.pass(time.Second)
	p.step("g", Read{From: "a", Record: *p.machines["a"].own().vote})
	p.pass(time.Second)
	if after := p.machines["g"].Status().Claim; after == nil || after.Stage != Open || after.Term.N <= before.Term.N || after.Epoch <= before.Epoch {
		t.Errorf("%s, and then %s", before, after)
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	good := Config{Self: "a", Target: "t", Voters: FirstVoters("a"), PeerTimeout: 1, ElectionTimeout: 1}
	for name, corrupt := range map[string]func(*Config){
		"no name":                  func(c *Config) { c.Self = "" },
		"nobody votes":             func(c *Config) { c.Voters = Voters{} },
		"odd voters":               func(c *Config) { c.Voters.Version = 0 },
		"many logs":                func(c *Config) { c.Logs = make([]string, MaxLogs+1) },
		"a nameless log":           func(c *Config) { c.Logs = []string{""} },
		"no ElectionTimeout":       func(c *Config) { c.ElectionTimeout = 0 },
		"a broken clock":           func(c *Config) { c.Lease.Drift = 1 },
		"Incarnation out of range": func(c *Config) { c.Incarnation = maxNumber },
	} {
		c := good
		corrupt(&c)
		if _, err := New(c, nil); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := New(good, nil); err != nil {
		t.Error(err)
	}
}

func TestVotersAreAddedAndRemovedOnce(t *testing.T) {
	first := FirstVoters("c", "a", "b")
	if four, err := first.With("d"); err != nil || four.String() != "version 2 of the voters (a, b, c, d)" || four.Needed() != 3 {
		t.Errorf("%s: %v", four, err)
	}
	if _, err := first.Without("x"); !errors.Is(err, ErrVoters) {
		t.Errorf("no voter was removed: %v", err)
	}
	if _, err := first.With("a"); !errors.Is(err, ErrVoters) {
		t.Errorf("no voter was added: %v", err)
	}
}
