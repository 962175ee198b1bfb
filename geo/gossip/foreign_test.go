package gossip

import (
	"bytes"
	"errors"
	"log"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"geomq/internal/testkit/must"
)

// rawMember is a plain memberlist instance that talks to our nodes.
type rawMember struct {
	list *memberlist.Memberlist
	meta []byte
	to   string

	mu    sync.Mutex
	known []string // the members that the other side knows, dead or alive
}

func newRawMember(t *testing.T, name string, meta []byte, change func(*memberlist.Config)) *rawMember {
	t.Helper()
	s := &rawMember{meta: meta}
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.Label = name, label
	conf.BindAddr, conf.BindPort = "127.0.0.1", 0
	conf.Delegate, conf.Merge = s, s
	conf.TCPTimeout = testTimeout
	conf.Logger = log.New(&bytes.Buffer{}, "", 0)
	if change != nil {
		change(conf)
	}
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { list.Shutdown() })
	s.list = list
	return s
}

func (*rawMember) NotifyMsg([]byte)                {}
func (*rawMember) GetBroadcasts(_, _ int) [][]byte { return nil }
func (*rawMember) LocalState(bool) []byte          { return nil }
func (*rawMember) MergeRemoteState([]byte, bool)   {}

func (r *rawMember) NodeMeta(int) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.meta
}

// NotifyMerge records the other side's members, and cancels the merge.
func (r *rawMember) NotifyMerge(peers []*memberlist.Node) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known = nil
	for _, p := range peers {
		r.known = append(r.known, p.Name)
	}
	return errors.New("only looking")
}

// onlyMember ignores gossip about all other members. A spy that learned of one would relay it across a partition.
type onlyMember string

func (name onlyMember) NotifyAlive(peer *memberlist.Node) error {
	if peer.Name != string(name) {
		return errors.New("only looking")
	}
	return nil
}

// spyOn returns a rawMember that reads a node's member list.
func spyOn(t *testing.T, m *Members) *rawMember {
	t.Helper()
	name := "spy on " + m.cfg.Self.Name
	s := newRawMember(t, name, nil, func(c *memberlist.Config) { c.Alive = onlyMember(name) })
	s.to = m.Addr()
	return s
}

func (r *rawMember) remembered() []string {
	r.list.Join([]string{r.to})
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known
}

func (r *rawMember) awaitForgotten(t *testing.T, gone ...*Members) {
	t.Helper()
	must.WaitFor(t, testTimeout, r.to+" to forget the dead", func() bool {
		known := r.remembered()
		return len(known) > 0 && !slices.ContainsFunc(gone, func(m *Members) bool {
			return slices.Contains(known, m.cfg.Self.member())
		})
	})
}

var keyA, keyB = []byte("0123456789abcdef"), []byte("fedcba9876543210")

func keyed(cfg Config, key []byte) Config {
	if key != nil {
		cfg.Keys = [][]byte{key}
	}
	return cfg
}

// Nodes with a wrong or missing key are excluded without disturbing the others, and are logged once rather than per
// packet.
func TestWrongGossipKeyIsRejected(t *testing.T) {
	var log logged
	cfg := keyed(config("us-east"), keyA)
	cfg.Log = log.logger()
	a := start(t, cfg)
	wrong := start(t, keyed(seeded("ap-south", a.Addr()), keyB))
	open := start(t, seeded("sa-east", a.Addr()))
	must.WaitFor(t, testTimeout, "a warning about the key", func() bool { return log.count("not encrypted with our key") == 1 })
	if host, at := a.OtherKey(); host != "127.0.0.1" || time.Since(at) > time.Minute {
		t.Errorf("the status would name %q, %v", host, at)
	}

	before := refusals(a)
	flood(t, a.Addr(), append([]byte{244, byte(len(label))}, label+"\x01noise that nobody can decrypt, however hard they try"...))
	must.WaitFor(t, testTimeout, "the noise to be refused", func() bool { return refusals(a) >= before+50 })

	b := start(t, keyed(seeded("eu-west", a.Addr()), keyA))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	awaitIncarnations(t, []*Members{wrong}, wrong)
	awaitIncarnations(t, []*Members{open}, open)
	if n := log.count("not encrypted with our key"); n != 1 {
		t.Errorf("the warning was logged %d times, want once", n)
	}
}

// refusals counts the suppressed log lines about wrong keys.
func refusals(m *Members) int {
	m.logs.limit.mu.Lock()
	defer m.logs.limit.mu.Unlock()
	return m.logs.limit.of("key").suppressed
}

func flood(t *testing.T, addr string, packet []byte) {
	t.Helper()
	conn, err := net.Dial("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for range 200 {
		if _, err := conn.Write(packet); err != nil {
			t.Fatal(err)
		}
	}
}

// Gossip without our label, and noise over UDP and TCP, is rejected.
func TestForeignGossipIsRejected(t *testing.T) {
	var log logged
	cfg := config("us-east")
	cfg.Log = log.logger()
	a := start(t, cfg)
	other := newRawMember(t, "us-east/other/boot", nil, func(c *memberlist.Config) { c.Label = "" })
	if _, err := other.list.Join([]string{a.Addr()}); err == nil {
		t.Error("a system without our label could join")
	}
	for _, noise := range []string{"\x00", "GET / HTTP/1.1\r\n\r\n", "\xf4\x05geomq", "\xf4\x05geomq\x07\xff\xff", "\xf4\xff"} {
		flood(t, a.Addr(), []byte(noise))
		conn, err := net.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte(noise))
		conn.Close()
	}
	b := start(t, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	if n := log.count("not a geomq node"); n != 1 {
		t.Errorf("the foreign sender was logged %d times, want once", n)
	}
}

// Members with the key but an unreadable name or metadata take part in gossip, but are not in any view.
func TestUnreadableMembersAreLeftOut(t *testing.T) {
	a := start(t, config("us-east"))
	good := encodeMeta(Node{NATS: "nats://127.0.0.1:4222"}, 1)
	for name, meta := range map[string][]byte{
		"eu-west/no-meta/x":             nil,
		"eu-west/later-version/x":       append([]byte{metaVersion + 1}, good[1:]...),
		"eu-west/cut-off/x":             good[:len(good)-1],
		"eu-west/noise/x":               bytes.Repeat([]byte{0xff}, maxMeta),
		"eu-west/two-parts":             good,
		"EU_WEST/not-a-region/x":        good,
		"eu-west//x":                    good,
		"eu-west/bell\a/x":              good,
		"eu-west/unprintable/x":         encodeMeta(Node{Version: "\x1b[2J"}, 1),
		"eu-west/not-utf8/x":            encodeMeta(Node{Admin: "\xff"}, 1),
		strings.Repeat("a", 200) + "/b": good,
	} {
		s := newRawMember(t, name, meta, func(c *memberlist.Config) { c.Merge = nil })
		if _, err := s.list.Join([]string{a.Addr()}); err != nil {
			t.Fatal(err)
		}
	}
	must.WaitFor(t, testTimeout, "all unreadable members to join", func() bool { return a.list.NumMembers() == 12 })
	b := start(t, seeded("ap-south", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
}

// A member whose metadata becomes unreadable, as in an upgrade, leaves the view until it is readable again.
func TestMemberWithInvalidMetadataIsExcluded(t *testing.T) {
	t.Parallel()
	a := start(t, config("us-east"))
	n := config("eu-west").Self
	n.Started = n.Started.UTC()
	readable := encodeMeta(n, 1)
	s := newRawMember(t, n.member(), readable, func(c *memberlist.Config) { c.Merge = nil })
	if _, err := s.list.Join([]string{a.Addr()}); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		meta []byte
		want int
	}{{readable, 1}, {[]byte("?"), 0}, {readable, 1}} {
		s.setMeta(t, tt.meta)
		await(t, a, "the member as it now is", func([]Node) bool { return len(a.Region("eu-west")) == tt.want })
	}
}

// setMeta announces new metadata.
func (r *rawMember) setMeta(t *testing.T, meta []byte) {
	t.Helper()
	r.mu.Lock()
	r.meta = meta
	r.mu.Unlock()
	if err := r.list.UpdateNode(testTimeout); err != nil {
		t.Fatal(err)
	}
}

// Neither an idle incoming connection nor a hanging join delays Close.
func TestCloseDoesNotWaitForIdleConnections(t *testing.T) {
	deadEnd, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer deadEnd.Close()
	cfg := seeded("us-east", deadEnd.Addr().String())
	cfg.Timing.Stream = time.Hour
	a := start(t, cfg)
	hanging, err := deadEnd.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer hanging.Close()
	silent, err := net.Dial("tcp", a.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	must.WaitFor(t, testTimeout, "the idle connection to be accepted", func() bool {
		a.wire.mu.Lock()
		defer a.wire.mu.Unlock()
		return len(a.wire.conns) == 2
	})
	done := make(chan error)
	go func() { done <- a.Close() }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(testTimeout):
		t.Fatal("Close hangs")
	}
}
