//go:build slow

package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// The number of queues changes repeatedly under load, and one of three brokers is killed during each change. Every
// broker holds each acknowledged message at its offset and subject, and every region keeps the order of each key.
func TestSlowQueuesChangeWhileBrokersAreKilled(t *testing.T) { changeQueues(t, configs.ModeSync, 1) }

// The same with one copy of each queue, so the other brokers wait for the killed one.
func TestSlowMultiMasterQueuesChange(t *testing.T) { changeQueues(t, configs.ModeMultiMaster, 2) }

func changeQueues(t *testing.T, mode configs.Mode, minQueues int) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) {
			if c.Logs[0].Queues, c.Logs[0].Key.Token = 2, 3; c.Broker.Brokers > 1 {
				c.Logs[0].Mode = mode
			}
		},
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan writtenKeys)
	var clients []jetstream.JetStream // brokers learn of a change at different times
	for _, s := range r.sites {
		if s.region == "us-east" {
			clients = append(clients, connect(t, s.Region))
		}
	}
	go func() { written <- writeKeys(ctx, clients...) }()
	nodes := r.Nodes("us-east")
	for queues, i := 2, 0; i < 6; i++ {
		queues = minQueues + (queues-minQueues+1+rng.IntN(4))%5
		command := []string{"log", "queues", Log, strconv.Itoa(queues), "--region", "us-east", "--yes", "--admin", r.admin("us-east")}
		testkit.Start(t, command...)
		after(t, time.Duration(rng.Int64N(int64(time.Second))))
		killed := nodes[rng.IntN(len(nodes))]
		r.Kill(t, killed)
		t.Logf("to %d queues, and %s is killed", queues, killed)
		r.Launch(t, killed)
		testkit.Await(t, 3*time.Minute, func(context.Context) error {
			command[len(command)-1] = r.admin(nodes[rng.IntN(len(nodes))])
			if out, code := testkit.Run(t, command...); code != 0 {
				return fmt.Errorf("%v: exit code %d: %s", command, code, out)
			}
			return nil
		})
	}
	stop()
	all := <-written
	t.Logf("%d entries are acknowledged in %d streams", all.count(), len(all.streams))
	for _, s := range r.sites {
		if s.region == "us-east" {
			checkLocalCopies(t, s.Region, all)
		}
	}
	for _, region := range r.All() {
		testkit.Await(t, 3*time.Minute, func(ctx context.Context) error { return checkKeyOrder(ctx, region, all.keys) })
	}
}

// Five brokers hold three copies of each of five queues, so no broker has all queues. They are killed one at a time
// while a client publishes through the others. No region loses an acknowledged message.
func TestSlowFiveBrokersShareTheQueues(t *testing.T) {
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 5},
		Configure: func(c *configs.Config) { c.Logs[0].Queues, c.Logs[0].Key.Token, c.Logs[0].Copies = 5, 3, 3 },
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan writtenKeys)
	js := connect(t, r.All()[0])
	go func() { written <- writeKeys(ctx, js) }()
	for _, name := range r.Nodes("us-east") {
		after(t, 2*time.Second)
		r.Kill(t, name)
		after(t, 2*time.Second)
		killed := time.Now()
		r.Restart(t, name)
		t.Logf("%s is ready again after %s", name, time.Since(killed))
	}
	stop()
	all := <-written
	t.Logf("%d entries are acknowledged in %d streams", all.count(), len(all.streams))
	if len(all.streams) != 5 {
		t.Errorf("only %d of five queues took anything", len(all.streams))
	}
	for _, s := range r.sites {
		checkLocalCopies(t, s.Region, all)
	}
	for _, region := range r.All() {
		testkit.Await(t, 3*time.Minute, func(ctx context.Context) error { return checkKeyOrder(ctx, region, all.keys) })
	}
}

// One of five brokers restarts with an empty disk. All its copies are rebuilt, so that any other broker may fail
// afterwards.
func TestSlowOneOfFiveBrokersLosesItsDisk(t *testing.T) {
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 5},
		Configure: func(c *configs.Config) { c.Logs[0].Queues, c.Logs[0].Key.Token, c.Logs[0].Copies = 5, 3, 3 },
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan writtenKeys)
	nodes := r.Nodes("us-east")
	lost, next := nodes[4], ""
	js := connect(t, r.site(t, nodes[0]).Region)
	go func() { written <- writeKeys(ctx, js) }()
	after(t, 3*time.Second)
	before := r.queues(t, nodes[0], lost)
	if len(before) == 0 {
		t.Fatalf("%s keeps nothing", lost)
	}
	r.Kill(t, lost)
	r.Wipe(t, lost)
	after(t, 15*time.Second)
	r.Restart(t, lost)
	testkit.Await(t, 2*time.Minute, func(context.Context) error {
		if now := r.queues(t, nodes[0], lost); len(now) < len(before) {
			return fmt.Errorf("%s kept %v, and has got back %v", lost, before, now)
		}
		return nil
	})
	for queue, others := range r.queues(t, nodes[0], lost) {
		if next = others[0]; next == nodes[0] { // it has the producer's connection
			next = others[1]
		}
		t.Logf("%s is also kept by %v", queue, others)
	}
	r.Kill(t, next)
	after(t, 10*time.Second)
	stop()
	all := <-written
	t.Logf("%d entries are acknowledged in %d streams, none for %s at most", all.count(), len(all.streams), all.pause)
	if all.pause > 10*time.Second {
		t.Errorf("publishing stalled for %s", all.pause)
	}
	checkLocalCopies(t, r.site(t, lost).Region, all)
	for _, region := range r.All() {
		testkit.Await(t, 3*time.Minute, func(ctx context.Context) error { return checkKeyOrder(ctx, region, all.keys) })
	}
}

// queues returns the region's own queues of which broker has a current copy, each with its other brokers.
func (r *Regions) queues(t *testing.T, at, broker string) map[string][]string {
	t.Helper()
	region := r.site(t, at).region
	kept := map[string][]string{}
	for _, s := range r.streams(t, at) {
		if !strings.HasSuffix(s.Config.Name, "@"+region) {
			continue
		}
		others, current := []string{s.Cluster.Leader}, s.Cluster.Leader == broker
		for _, peer := range s.Cluster.Replicas {
			current = current || peer.Name == broker && peer.Current && !peer.Offline
			others = append(others, peer.Name)
		}
		if current {
			kept[s.Config.Name] = slices.DeleteFunc(others, func(name string) bool { return name == broker })
		}
	}
	return kept
}

// streams waits until each of the log's queues has a leader, and returns their streams.
func (r *Regions) streams(t *testing.T, at string) (all []*jetstream.StreamInfo) {
	t.Helper()
	js := connect(t, r.site(t, at).Region)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		all = nil
		streams := js.ListStreams(ctx)
		for info := range streams.Info() {
			if info.Config.Name == Log {
				continue // the virtual stream has no Raft group
			}
			if info.Cluster == nil || info.Cluster.Leader == "" {
				return fmt.Errorf("no leader for %s", info.Config.Name)
			}
			if strings.HasPrefix(info.Config.Name, Log+"-") {
				all = append(all, info)
			}
		}
		return streams.Err()
	})
	return all
}

// checkLocalCopies reads every message with direct gets, which a broker serves from its own copies.
func checkLocalCopies(t *testing.T, broker Region, all writtenKeys) {
	t.Helper()
	js := connect(t, broker)
	for name, entries := range all.streams {
		left := maps.Clone(entries)
		testkit.Await(t, 3*time.Minute, func(ctx context.Context) error {
			stream, err := js.Stream(ctx, name)
			if err != nil {
				return err
			}
			for offset, want := range left {
				m, err := stream.GetMsg(ctx, offset)
				if err != nil {
					return fmt.Errorf("I1: %q was acknowledged at offset %d of %s, but is missing on %s: %w", want, offset, name, broker.Name, err)
				}
				if got := m.Subject + " " + string(m.Data); got != want {
					t.Fatalf("I4: %q was acknowledged at offset %d of %s, where %s has %q", want, offset, name, broker.Name, got)
				}
				delete(left, offset)
			}
			return nil
		})
	}
}
