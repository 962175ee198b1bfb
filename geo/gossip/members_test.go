package gossip

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// Each node has one seed, and all discover each other.
func TestDiscoveryIsTransitive(t *testing.T) {
	a := start(t, config("us-east"))
	b := start(t, seeded("eu-west", a.Addr()))
	c := start(t, seeded("ap-south", b.Addr()))
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)

	got := a.Region("eu-west")
	if !slices.Equal(got, []Node{b.cfg.Self}) {
		t.Errorf("us-east sees %v in eu-west, want %v", got, b.cfg.Self)
	}
	if got := a.Region("sa-east"); len(got) != 0 {
		t.Errorf("us-east sees %v in a region without nodes", got)
	}

	if err := errors.Join(b.Leave(testTimeout), b.Close()); err != nil {
		t.Fatal(err)
	}
	must.WaitFor(t, testTimeout, "the node that is gone to be named", func() bool {
		gone := a.Gone("eu-west")
		return len(gone) == 1 && gone[0].Name == b.cfg.Self.Name && len(a.Gone("ap-south")) == 0
	})
}

// The seed starts after the nodes that list it, and also lists itself.
func TestSeedStartsLate(t *testing.T) {
	seed := freeAddr(t)
	a := start(t, seeded("us-east", seed))
	b := start(t, seeded("eu-west", seed))
	if len(a.Nodes()) != 1 || len(b.Nodes()) != 1 {
		t.Fatal("a node whose seed is down must start with itself alone in view")
	}
	cfg := seeded("ap-south", seed)
	cfg.Listen = seed
	c := start(t, cfg)
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
}

func TestSeedByHostName(t *testing.T) {
	a := start(t, config("us-east"))
	_, port, _ := net.SplitHostPort(a.Addr())
	b := start(t, seeded("eu-west", "localhost:"+port))
	awaitIncarnations(t, []*Members{a, b}, a, b)
}

// A node restarts at another address while its old incarnation is still believed alive. All nodes must show the new
// one, including new members, which learn of both at once.
func TestRestartAtNewAddressSupersedesOldIncarnation(t *testing.T) {
	t.Parallel()
	open := func(cfg Config) *Members { return start(t, withoutProbes(cfg)) }
	a := open(config("us-east"))
	b := open(seeded("eu-west", a.Addr()))
	c := open(seeded("ap-south", a.Addr()))
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)

	closeAll(t, b)
	back := open(seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, c, back}, a, back, c)
	if !isAliveAt(a, b.cfg.Self) || !isAliveAt(c, b.cfg.Self) {
		t.Fatal("the old incarnation was already declared dead; the test proves nothing")
	}

	for _, region := range []string{"r1", "r2", "r3", "r4", "r5", "r6"} {
		newcomer := open(seeded(region, c.Addr()))
		must.WaitFor(t, testTimeout, "the new member to learn of both incarnations", func() bool {
			return isAliveAt(newcomer, b.cfg.Self) && isAliveAt(newcomer, back.cfg.Self)
		})
		await(t, newcomer, "the new incarnation of eu-west", func(nodes []Node) bool {
			return slices.Contains(nodes, back.cfg.Self)
		})
	}
}

// withoutProbes disables probes. They would make a killed node a suspect, and suspects are not passed to new members.
func withoutProbes(cfg Config) Config {
	cfg.Timing.Probe = time.Hour
	return cfg
}

func isAliveAt(m *Members, n Node) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, known := m.view.incarnations[n.member()]
	return known && l.alive
}

func TestOldIncarnationTimesOut(t *testing.T) {
	t.Parallel()
	a := start(t, mortal(config("us-east")))
	b := start(t, mortal(seeded("eu-west", a.Addr())))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	closeAll(t, b)
	back := start(t, mortal(seeded("eu-west", a.Addr())))
	must.WaitFor(t, testTimeout, "the end of the old incarnation", func() bool { return !isAliveAt(a, b.cfg.Self) })
	awaitIncarnations(t, []*Members{a, back}, a, back)
}

func TestKilledNodeDisappears(t *testing.T) {
	t.Parallel()
	a := start(t, mortal(config("us-east")))
	b := start(t, mortal(seeded("eu-west", a.Addr())))
	c := start(t, mortal(seeded("ap-south", a.Addr())))
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
	closeAll(t, c)
	awaitIncarnations(t, []*Members{a, b}, a, b)
}

// A node that leaves disappears at once, although the suspicion timeout is an hour.
func TestLeaveIsSeenAtOnce(t *testing.T) {
	a := start(t, config("us-east"))
	b := start(t, seeded("eu-west", a.Addr()))
	c := start(t, seeded("ap-south", a.Addr()))
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
	if err := c.Leave(testTimeout); err != nil {
		t.Fatal(err)
	}
	awaitIncarnations(t, []*Members{a, b}, a, b)

	if err := c.Leave(testTimeout); err != nil {
		t.Errorf("a second Leave: %v", err)
	}
	closeAll(t, c, c)
	if err := c.Leave(testTimeout); err != nil {
		t.Errorf("a Leave after Close: %v", err)
	}
}

// Leave does not wait for gossip rounds, which take seconds between sites.
func TestLeaveDoesNotWaitForGossipRounds(t *testing.T) {
	a := start(t, config("us-east"))
	quiet := seeded("eu-west", a.Addr())
	quiet.Timing.Gossip = time.Hour
	b := start(t, quiet)
	awaitIncarnations(t, []*Members{a, b}, a, b)
	if err := errors.Join(b.Leave(testTimeout), b.Close()); err != nil {
		t.Fatal(err)
	}
	awaitIncarnations(t, []*Members{a}, a)
}

func TestUnacknowledgedLeaveTimesOut(t *testing.T) {
	a := start(t, config("us-east"))
	b := start(t, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	closeAll(t, a)
	silent, err := net.Listen("tcp", a.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if err := b.Leave(50 * time.Millisecond); !errors.Is(err, ErrLeave) {
		t.Errorf("Leave: %v", err)
	}
}

// Leave does not wait if there are no other members.
func TestLeaveWithoutPeersDoesNotWait(t *testing.T) {
	a := start(t, config("us-east"))
	began := time.Now()
	if err := a.Leave(testTimeout); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took > must.Bound(testTimeout/2) {
		t.Errorf("took %s", took)
	}
}

// A change between Changed and Nodes is not missed.
func TestChangedReportsEveryChange(t *testing.T) {
	a := start(t, config("us-east"))
	changed := a.Changed()
	b := start(t, seeded("eu-west", a.Addr()))
	select {
	case <-changed:
	case <-time.After(testTimeout):
		t.Fatal("a node was found, but Changed did not fire")
	}
	if got := a.Region("eu-west"); len(got) != 1 || got[0] != b.cfg.Self {
		t.Errorf("after the change eu-west is %v", got)
	}
	select {
	case <-a.Changed():
		t.Error("the channel taken after the change is closed already")
	default:
	}
}

// Two processes run under one name. Both detect the duplicate, other nodes show the winner, and the loser replaces it
// when it leaves.
func TestDuplicateNodes(t *testing.T) {
	first := start(t, config("us-east"))
	second := start(t, seeded("us-east", first.Addr()))
	observer := start(t, seeded("eu-west", second.Addr()))
	awaitDuplicates(t, first, Duplicate{Node: second.cfg.Self})
	awaitDuplicates(t, second, Duplicate{Node: first.cfg.Self, Prevails: true})
	awaitIncarnations(t, []*Members{observer}, observer, first)
	if got := second.Region("us-east"); !slices.Equal(got, []Node{second.cfg.Self}) {
		t.Errorf("a node must see itself as itself, it sees %v", got)
	}

	second.Opened(7)
	open := second.cfg.Self
	open.Epoch = 7
	awaitDuplicates(t, first, Duplicate{Node: open, Prevails: true})
	awaitDuplicates(t, second, Duplicate{Node: first.cfg.Self})
	await(t, observer, "the process that has the logs open", func(nodes []Node) bool { return slices.Contains(nodes, open) })

	if err := second.Leave(testTimeout); err != nil {
		t.Fatal(err)
	}
	awaitDuplicates(t, first)
	awaitIncarnations(t, []*Members{observer}, observer, first)
}

// A killed process is not a duplicate of its successor, even while gossip still lists it.
func TestEndedIncarnationIsNotADuplicate(t *testing.T) {
	t.Parallel()
	a := start(t, withoutProbes(config("us-east")))
	b := start(t, withoutProbes(seeded("eu-west", a.Addr())))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	closeAll(t, b)
	elsewhere := start(t, withoutProbes(seeded("eu-west", a.Addr())))
	must.WaitFor(t, testTimeout, "the successor to learn of the old incarnation", func() bool { return isAliveAt(elsewhere, b.cfg.Self) })
	awaitDuplicates(t, elsewhere)
	if !isAliveAt(elsewhere, b.cfg.Self) {
		t.Fatal("the old incarnation was already declared dead; the test proves nothing")
	}
	awaitIncarnations(t, []*Members{a}, a, elsewhere)
}

func awaitDuplicates(t *testing.T, m *Members, want ...Duplicate) {
	t.Helper()
	must.WaitFor(t, testTimeout, fmt.Sprintf("%s to detect its duplicates", m.cfg.Self.Boot), func() bool {
		duplicates, complete, _ := m.Duplicates()
		return complete && slices.Equal(duplicates, want)
	})
}

// freeAddr returns an unused address.
func freeAddr(t *testing.T) (address string) {
	t.Helper()
	if err := sys.ReserveAddresses(&address); err != nil {
		t.Fatal(err)
	}
	return address
}

// A gossip round can miss a node, which would keep naming a stopping node in its RocketMQ routes.
func TestChangedMetadataDoesNotWaitForGossip(t *testing.T) {
	t.Parallel()
	withoutGossip := func(cfg Config) Config {
		cfg.Timing.Gossip = time.Hour
		cfg.Timing.Sync = time.Hour
		cfg.Timing.Probe = time.Hour // a probe carries pending broadcasts
		return cfg
	}
	east := start(t, withoutGossip(config("us-east")))
	west := start(t, withoutGossip(seeded("eu-west", east.Addr())))
	await(t, east, "eu-west", func(nodes []Node) bool { return len(nodes) == 2 })
	for _, address := range []string{"127.0.0.1:9876", ""} {
		east.SetRocketMQ(address)
		await(t, west, "the new address", func(nodes []Node) bool { return len(nodes) == 2 && nodes[1].RocketMQ == address })
	}
}
