package cluster

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// rosters has brokers that are configured as a cluster of three, and share one server.
type rosters struct {
	t       *testing.T
	server  *server.Server
	data    map[string]string
	running map[string]*Roster
	stops   map[string]func()
}

func newRosters(t *testing.T, names ...string) *rosters {
	t.Parallel()
	c := &rosters{t, natstest.Start(t, &server.Options{}), map[string]string{}, map[string]*Roster{}, map[string]func(){}}
	c.start(names...)
	return c
}

func (c *rosters) start(names ...string) {
	for _, name := range names {
		if c.data[name] == "" {
			c.data[name] = c.t.TempDir()
		}
		r := must.Get(OpenRoster(name, c.data[name], 3, slog.New(slog.DiscardHandler)))(c.t)
		conn := natstest.Connect(c.t, c.server)
		ctx, cancel := context.WithCancel(c.t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.Run(ctx, conn) })
		c.t.Cleanup(running.Wait)
		c.running[name] = r
		c.stops[name] = func() {
			cancel()
			running.Wait()
		}
	}
}

func (c *rosters) stop(names ...string) {
	for _, name := range names {
		c.stops[name]()
		delete(c.running, name)
	}
}

func (c *rosters) wipe(names ...string) {
	c.stop(names...)
	for _, name := range names {
		delete(c.data, name)
	}
}

// await waits until all running brokers have a list.
func (c *rosters) await(want ...string) {
	c.t.Helper()
	for name, r := range c.running {
		must.Eventually(c.t, time.Minute, func() error {
			if got := r.Brokers(); !slices.Equal(got, want) {
				return fmt.Errorf("%s lists %q, want %q", name, got, want)
			}
			return nil
		})
	}
}

// wantNoList checks that two brokers have no list, although each has heard the other.
func (c *rosters) wantNoList() {
	c.t.Helper()
	for name, r := range c.running {
		must.WaitFor(c.t, time.Minute, "an announcement", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.peers) > 0
		})
		if r.Check() == nil {
			c.t.Fatalf("%s lists %q", name, r.Brokers())
		}
	}
}

func TestRosterWaitsForAllBrokersOrAList(t *testing.T) {
	c := newRosters(t, "a", "b")
	c.wantNoList()
	c.start("c")
	c.await("a", "b", "c")

	c.stop("c")
	c.wipe("a")
	c.start("a")
	c.await("a", "b", "c")

	c.wipe("a", "b")
	c.start("a", "b")
	c.wantNoList()
	c.start("c")
	c.await("a", "b", "c")
}

func TestRosterChangesReachAbsentBrokers(t *testing.T) {
	c := newRosters(t, "a", "b", "c")
	c.await("a", "b", "c")
	c.stop("c")
	c.start("d")
	c.await("a", "b", "c", "d")
	c.stop("b")
	must.NoError(t, c.running["a"].Remove(t.Context(), "b"))

	c.stop("a")
	c.start("c")
	c.await("a", "c", "d")
	if r := c.running["c"]; !r.Removed("b") || r.Removed("d") || r.Removed("unknown") {
		t.Errorf("c has the counters %v, and b alone should count as removed", *r.list.Load())
	}
	c.start("b")
	c.await("a", "b", "c", "d")
}

func TestRosterRemovalIsConfirmedByAMajority(t *testing.T) {
	c := newRosters(t, "a", "b", "c")
	c.await("a", "b", "c")
	c.stop("b", "c")
	short, cancel := context.WithTimeout(t.Context(), 3*joinInterval)
	defer cancel()
	if c.running["a"].Remove(short, "c") == nil {
		t.Error("the removal has succeeded, although only one of two brokers has stored it")
	}
	must.NoError(t, c.running["a"].Remove(t.Context(), "b"))
	c.await("a")
}

func TestDamagedRosterIsNotUsed(t *testing.T) {
	c := newRosters(t, "a", "b", "c")
	c.await("a", "b", "c")
	path := c.running["a"].path
	c.stop("a")
	file := must.Get(os.ReadFile(path))(t)
	must.NoError(t, os.WriteFile(path, bytes.Replace(file, []byte(`"b":1`), []byte(`"b":2`), 1), 0o600))
	c.start("a")
	c.await("a", "b", "c")
	if counter := (*c.running["a"].list.Load())["b"]; counter != 1 {
		t.Errorf("b has the counter %d, so it was removed meanwhile", counter)
	}
}
