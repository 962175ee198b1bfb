package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// testTimeout bounds every wait in the tests.
const testTimeout = 10 * time.Second

// fastTiming declares nodes dead and forgets them quickly enough for a test.
func fastTiming() Timing {
	return Timing{
		Gossip:       20 * time.Millisecond,
		Probe:        100 * time.Millisecond,
		ProbeTimeout: 60 * time.Millisecond,
		Suspect:      300 * time.Millisecond,
		Sync:         300 * time.Millisecond,
		Remember:     200 * time.Millisecond,
		Rejoin:       100 * time.Millisecond,
		Stream:       time.Second,
	}
}

// tolerantTiming never declares a node dead within a test, even on a busy machine.
func tolerantTiming() Timing {
	t := fastTiming()
	t.Suspect = time.Hour
	return t
}

// mortal returns cfg with timings that declare unreachable nodes dead.
func mortal(cfg Config) Config {
	cfg.Timing = fastTiming()
	return cfg
}

var boots struct {
	sync.Mutex
	count int
}

// config returns the configuration for a new incarnation of a region's only node.
func config(region string) Config {
	boots.Lock()
	defer boots.Unlock()
	boots.count++
	return Config{
		Self: Node{
			Region:   geo.Region(region),
			Name:     region + "-1",
			Boot:     fmt.Sprintf("boot-%d", boots.count),
			Started:  time.Unix(1_700_000_000+int64(boots.count), 0),
			NATS:     "nats://127.0.0.1:4222",
			Admin:    "http://127.0.0.1:8300",
			Protocol: 1,
			Version:  "0.1.0",
		},
		Listen: "127.0.0.1:0",
		Timing: tolerantTiming(),
	}
}

// start opens a node that is closed with the test. Its port stays reserved, because other nodes keep dialing it.
func start(t *testing.T, cfg Config) *Members {
	t.Helper()
	if cfg.Listen == "127.0.0.1:0" {
		if err := sys.ReserveAddresses(&cfg.Listen); err != nil {
			t.Fatal(err)
		}
	}
	m, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

// seeded is like config, with seeds.
func seeded(region string, join ...string) Config {
	cfg := config(region)
	cfg.Join = join
	return cfg
}

// await waits until a node's view is as wanted.
func await(t *testing.T, m *Members, what string, wanted func([]Node) bool) {
	t.Helper()
	deadline := time.After(must.Bound(testTimeout))
	for {
		changed := m.Changed()
		nodes := m.Nodes()
		if wanted(nodes) {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			t.Fatalf("%s waited for %s, but sees %s", m.cfg.Self.Name, what, names(nodes))
		}
	}
}

// awaitIncarnations waits until every observer sees exactly the given incarnations.
func awaitIncarnations(t *testing.T, observers []*Members, incarnations ...*Members) {
	t.Helper()
	var want []Node
	for _, l := range incarnations {
		want = append(want, l.cfg.Self)
	}
	slices.SortFunc(want, byRegionAndName)
	for _, m := range observers {
		await(t, m, names(want), func(got []Node) bool { return slices.Equal(got, want) })
	}
}

func names(nodes []Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.member())
	}
	return "[" + strings.Join(all, " ") + "]"
}

func closeAll(t *testing.T, all ...*Members) {
	t.Helper()
	for _, m := range all {
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// logged is a log buffer that is safe for concurrent use.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logged) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

func (l *logged) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func peersFile(t *testing.T) string { return filepath.Join(t.TempDir(), "peers.json") }
