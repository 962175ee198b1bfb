//go:build slow

package chaos

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// A fourth broker joins a three-broker region with unreplicated queues, while messages are published through all
// brokers.
func TestSlowFourthMasterIsAdded(t *testing.T) { addBroker(t, configs.ModeMultiMaster, 1) }

// The same with three copies of each queue.
func TestSlowFourthBrokerIsAdded(t *testing.T) { addBroker(t, configs.ModeSync, 3) }

// addBroker starts another broker, rebalances the queues and kills an old broker. Publishing must continue without
// loss, and all brokers must hold the same number of copies.
func addBroker(t *testing.T, mode configs.Mode, copies int) {
	const queues = 8
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) {
			if c.Logs[0].Queues, c.Logs[0].Key.Token = queues, 3; c.Broker.Brokers > 1 {
				c.Logs[0].Mode = mode
			}
		},
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan writtenKeys)
	var clients []jetstream.JetStream
	for _, name := range r.Nodes("us-east") {
		clients = append(clients, connect(t, r.site(t, name).Region))
	}
	go func() { written <- writeKeys(ctx, clients...) }()
	after(t, 2*time.Second)
	added := r.add(t, "us-east")
	if kept := r.queuesPerBroker(t, "us-east"); kept[added] > 0 {
		t.Errorf("copies were moved without a rebalance: %v", kept)
	}
	command := []string{"log", "even", Log, "--region", "us-east", "--yes", "--admin", r.admin("us-east")}
	out, code := testkit.Run(t, command...)
	if t.Log(out); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	testkit.Await(t, 30*time.Second, func(context.Context) error { // a copy may lag briefly under load
		for name, n := range r.queuesPerBroker(t, "us-east") {
			if n != queues*copies/4 {
				return fmt.Errorf("%s keeps %d copies of %d queues", name, n, queues)
			}
		}
		return nil
	})
	after(t, 2*time.Second)
	killed := r.Nodes("us-east")[0]
	r.Kill(t, killed)
	after(t, 5*time.Second)
	r.Restart(t, killed)
	stop()
	all := <-written
	t.Logf("%d messages acknowledged in %d streams, longest pause %s", all.count(), len(all.streams), all.pause)
	if all.pause > 10*time.Second || len(all.streams) != queues {
		t.Errorf("publishing stalled for %s; %d queues received messages", all.pause, len(all.streams))
	}
	checkLocalCopies(t, r.site(t, added).Region, all)
	for _, region := range r.All() {
		testkit.Await(t, 3*time.Minute, func(ctx context.Context) error { return checkKeyOrder(ctx, region, all.keys) })
	}
}

// add adds a broker to a multi-broker region, as described in docs/operating.md.
func (r *Regions) add(t *testing.T, region string) (name string) {
	t.Helper()
	nodes := r.Nodes(region)
	c, err := configs.Load(r.site(t, nodes[1]).config)
	if err != nil {
		t.Fatal(err)
	}
	name = fmt.Sprintf("%s-%d", region, len(nodes)+1)
	c.Node, c.Data = name, filepath.Join(t.TempDir(), name)
	c.Broker.Routes = append(c.Broker.Routes, c.Listen.Cluster)
	testkit.ReservePorts(t, c)
	c.Broker.Brokers++
	c.FillDefaults()
	s := writeConfig(t, c, name)
	last := slices.IndexFunc(r.sites, func(s *site) bool { return s.Name == nodes[len(nodes)-1] })
	r.sites = slices.Insert(r.sites, last+1, s)
	s.launch(t)
	s.awaitReady(t)
	return name
}

// queuesPerBroker returns how many of the region's queues each broker stores.
func (r *Regions) queuesPerBroker(t *testing.T, region string) map[string]int {
	t.Helper()
	kept := map[string]int{}
	for _, name := range r.Nodes(region) {
		kept[name] = len(r.queues(t, r.Nodes(region)[0], name))
	}
	return kept
}
