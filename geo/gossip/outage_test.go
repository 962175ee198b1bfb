package gossip

import (
	"os"
	"sync"
	"testing"

	"geomq/internal/testkit/must"
)

// fault simulates a network partition.
type fault struct {
	mu    sync.Mutex
	split bool
	side  map[string]int // keyed by gossip address
}

func (f *fault) cutFrom(side int) func(addr string) bool {
	return func(addr string) bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		there, known := f.side[addr]
		return f.split && known && there != side
	}
}

func (f *fault) set(split bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.split = split
}

func (f *fault) open(t *testing.T, side int, cfg Config) *Members {
	t.Helper()
	cfg.cut = f.cutFrom(side)
	m := start(t, mortal(cfg))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.side[m.Addr()] = side
	return m
}

// A partition lasts until both sides have forgotten each other. They reconnect afterwards, although only one side has
// seeds, and those are its own.
func TestPartitionLongerThanMemory(t *testing.T) {
	t.Parallel()
	f := &fault{side: make(map[string]int)}
	a := f.open(t, 0, config("us-east"))
	b := f.open(t, 0, seeded("us-west", a.Addr()))
	c := f.open(t, 1, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)

	f.set(true)
	awaitIncarnations(t, []*Members{a, b}, a, b)
	awaitIncarnations(t, []*Members{c}, c)
	for _, m := range []*Members{a, b} {
		spyOn(t, m).awaitForgotten(t, c)
	}
	spyOn(t, c).awaitForgotten(t, a, b)

	f.set(false)
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
}

// All nodes stop. They restart without seeds, and all but one on new ports. The one remembered address that is still
// valid reconnects them.
func TestRestartOfAllFromPeersFiles(t *testing.T) {
	configs := map[string]*Config{}
	for _, region := range []string{"us-east", "eu-west", "ap-south"} {
		cfg := config(region)
		cfg.PeersFile = peersFile(t)
		configs[region] = &cfg
	}
	a := start(t, *configs["us-east"])
	configs["eu-west"].Join = []string{a.Addr()}
	b := start(t, *configs["eu-west"])
	configs["ap-south"].Join = []string{b.Addr()}
	c := start(t, *configs["ap-south"])
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
	for _, m := range []*Members{a, b, c} {
		must.WaitFor(t, testTimeout, "both peers in the file", func() bool {
			saved, err := readPeers(m.cfg.PeersFile)
			return err == nil && len(saved.All) == 2
		})
	}
	closeAll(t, a, b, c)

	again := func(region string, listen string) *Members {
		cfg := config(region)
		cfg.PeersFile, cfg.Listen = configs[region].PeersFile, listen
		return start(t, cfg)
	}
	c = again("ap-south", "127.0.0.1:0")
	b = again("eu-west", "127.0.0.1:0")
	a = again("us-east", a.Addr())
	awaitIncarnations(t, []*Members{a, b, c}, a, b, c)
}

// A corrupt peers file causes a warning, and is replaced at the next update.
func TestCorruptPeersFile(t *testing.T) {
	var log logged
	cfg := config("us-east")
	cfg.PeersFile, cfg.Log = peersFile(t), log.logger()
	if err := os.WriteFile(cfg.PeersFile, []byte(`{"version":1,"peers":[{"reg`), 0o600); err != nil {
		t.Fatal(err)
	}
	a := start(t, cfg)
	if log.count("cannot read the remembered peers") != 1 {
		t.Error("the corrupt file was not logged")
	}
	b := start(t, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	must.WaitFor(t, testTimeout, "a good file", func() bool {
		saved, err := readPeers(cfg.PeersFile)
		return err == nil && len(saved.All) == 1 && saved.All[0].Addr == b.Addr()
	})
}

// An unwritable peers file causes only a warning.
func TestPeersFileInMissingDir(t *testing.T) {
	var log logged
	cfg := config("us-east")
	cfg.PeersFile, cfg.Log = peersFile(t)+"/none/peers.json", log.logger()
	a := start(t, cfg)
	b := start(t, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	must.WaitFor(t, testTimeout, "a warning", func() bool { return log.count("cannot save the peers") == 1 })
}
