//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// TestSlowMultiMaster kills one of three brokers that share a log's queues. Its queues are unavailable, while the
// others continue and take all unkeyed messages. After its restart, every acknowledged message is stored once and in
// order.
func TestSlowMultiMaster(t *testing.T) {
	parallel.Long(t)
	parallel.SkipInShort(t)
	spread := geo.Spread{Queues: 6, Key: 3}
	processes, cfgs := brokerProcesses(t, func(c *configs.Config) {
		c.Logs[0].Mode, c.Logs[0].Queues, c.Logs[0].Key.Token = configs.ModeMultiMaster, spread.Queues, spread.Key
	})
	names := slices.Sorted(maps.Keys(cfgs))
	clients := map[string]jetstream.JetStream{}
	for name, cfg := range cfgs {
		clients[name] = dialNode(t, cfg)
	}
	subjects := map[geo.Queue]string{}
	for i := 0; len(subjects) < spread.Queues; i++ {
		subject := fmt.Sprintf("orders.created.%d", i)
		queue, _ := spread.Of(subject)
		subjects[queue] = subject
	}
	last := map[string]uint64{} // acknowledged offsets, by stream
	publish := func(from, subject string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		ack, err := clients[from].Publish(ctx, subject, []byte("0"), jetstream.WithRetryAttempts(0))
		if err != nil {
			return "", err
		}
		if ack.Sequence <= last[ack.Stream] {
			t.Fatalf("%s was acknowledged at offset %d of %s after %d", subject, ack.Sequence, ack.Stream, last[ack.Stream])
		}
		last[ack.Stream] = ack.Sequence
		return ack.Stream, nil
	}
	taken := func(from string, subject string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error { _, err := publish(from, subject); return err })
	}
	for _, from := range names {
		for _, subject := range subjects {
			taken(from, subject)
		}
	}
	kept := map[string][]geo.Queue{}
	for queue := range subjects {
		s, err := clients[names[0]].Stream(t.Context(), geo.CommitLog{Log: "ORDERS", Queue: queue, Origin: "us-east"}.Stream())
		if err != nil {
			t.Fatal(err)
		}
		home := s.CachedInfo().Cluster.Leader
		kept[home] = append(kept[home], queue)
	}
	for _, name := range names {
		if len(kept[name]) != 2 {
			t.Fatalf("the queues are at %v", kept)
		}
	}

	dead := names[slices.IndexFunc(names, func(name string) bool { return slices.Contains(kept[name], 2) })]
	alive := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == dead })
	processes[dead].Kill()
	for _, from := range alive {
		for queue, subject := range subjects {
			if !slices.Contains(kept[dead], queue) {
				taken(from, subject)
				continue
			}
			testkit.Await(t, startTimeout, func(context.Context) error {
				if _, err := publish(from, subject); !errors.Is(err, jetstream.ErrNoStreamResponse) {
					return fmt.Errorf("%s, whose broker is dead: %w", subject, err)
				}
				return nil
			})
		}
		streak := 0
		testkit.Await(t, startTimeout, func(context.Context) error {
			for ; streak < 50; streak++ {
				if _, err := publish(from, "orders.created"); err != nil {
					streak = 0
					return err
				}
			}
			return nil
		})
	}

	testkit.Await(t, startTimeout, func(context.Context) error { // the metadata streams may need an election first
		out, code := testkit.Run(t, queuesCommand(cfgs[alive[0]], 5)...)
		if code == 0 {
			t.Fatalf("the queue count changed while %s is down: %s", dead, out)
		}
		if !strings.Contains(out, "broker "+dead+", which has the only copy of") {
			return fmt.Errorf("the operation exits with %d: %s", code, out)
		}
		return nil
	})

	processes[dead] = testkit.Start(t, "server", "-c", cfgs[dead].Data+"/geomq.yaml")
	clients[dead] = dialNode(t, cfgs[dead])
	for _, from := range names {
		for _, subject := range subjects {
			taken(from, subject)
		}
	}
	for stream, end := range last {
		s, err := clients[alive[0]].Stream(t.Context(), stream)
		if err != nil {
			t.Fatal(err)
		}
		if state := s.CachedInfo().State; state.LastSeq < end || state.Msgs != state.LastSeq {
			t.Errorf("%s has %d entries up to %d; %d was acknowledged", stream, state.Msgs, state.LastSeq, end)
		}
	}
	changeQueuesThroughKill(t, processes, cfgs, dead)
}

// checkListCompletes checks that listing streams completes although the last stream's broker is paused. Readers and
// members start with a listing.
func checkListCompletes(t *testing.T, js jetstream.JetStream) {
	t.Helper()
	for try := 1; ; try++ { // there is no reply during an election
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		list, listed := js.ListStreams(ctx), 0
		for range list.Info() {
			listed++
		}
		if cancel(); list.Err() == nil {
			return
		}
		if listed > 0 || try == 10 {
			t.Fatalf("after %d streams: %v", listed, list.Err())
		}
		sys.Sleep(t.Context(), time.Second)
	}
}

// changeQueuesThroughKill goes from six queues to two, and pauses a broker that has neither of the two before it closes
// its queues. The others wait for it and report that, also once it is killed. No acknowledged message is lost or
// reordered.
func changeQueuesThroughKill(t *testing.T, processes map[string]*testkit.Process, cfgs map[string]*configs.Config, dead string) {
	t.Helper()
	w, names := emptyDeployment(t), []geo.Region{}
	for name, cfg := range cfgs {
		if w.cfgs[geo.Region(name)] = cfg; name != dead {
			names = append(names, geo.Region(name))
		}
	}
	writer, reader := w.write("orders", names...), w.follow(names[0], "ORDERS")
	writer.more(50)
	testkit.Await(t, startTimeout, reader.began)
	processes[dead].Pause() // keeps it from closing its queues before the kill
	command := testkit.Start(t, queuesCommand(w.cfgs[names[0]], 2)...)
	checkListCompletes(t, dialNode(t, w.cfgs[names[1]]))
	awaitOutput := func(text string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			if out := command.Output(); !strings.Contains(out, text) {
				if command.Ended() { // refused, because the paused broker was queried before it was seen as unreachable
					command = testkit.Start(t, queuesCommand(w.cfgs[names[0]], 2)...)
				}
				return fmt.Errorf("the output does not contain %q: %s", text, out)
			}
			return nil
		})
	}
	awaitOutput("2 of 6") // the other brokers' removed queues are closed; the paused broker's two are not
	processes[dead].Kill()
	awaitOutput("broker " + dead + ", which has the only copy of")
	processes[dead] = testkit.Start(t, "server", "-c", cfgs[dead].Data+"/geomq.yaml")
	command.Wait(t, startTimeout)
	if code := command.ExitCode(); code != 0 {
		t.Errorf("the operation exits with %d: %s", code, command.Output())
	}
	writer.more(50)
	reader.await(writer.stop())
	checkPurgeAllQueues(t, w.cfgs[names[0]])
}

// checkPurgeAllQueues purges queues that are led by different brokers.
func checkPurgeAllQueues(t *testing.T, at *configs.Config) {
	t.Helper()
	js := dialNode(t, at)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if out, code := testkit.Run(t, "log", "purge", "ORDERS", "--subject", "orders.>", "--yes", "--admin", "http://"+at.Listen.Admin); code != 0 {
			return fmt.Errorf("it ends with %d: %s", code, out)
		}
		for queue := range geo.Queue(6) {
			s, err := js.Stream(ctx, geo.CommitLog{Log: "ORDERS", Queue: queue, Origin: "us-east"}.Stream())
			if err != nil || s.CachedInfo().State.Msgs > 0 {
				t.Errorf("queue %d still has entries: %v", queue, err)
			}
		}
		return nil
	})
}

func queuesCommand(at *configs.Config, queues int) []string {
	return []string{"log", "queues", "ORDERS", fmt.Sprint(queues), "--region", "us-east", "--yes", "--admin", "http://" + at.Listen.Admin}
}

// dialNode connects to exactly one node.
func dialNode(t *testing.T, cfg *configs.Config) jetstream.JetStream {
	t.Helper()
	return dial(t, "nats://"+cfg.Listen.NATS, nats.IgnoreDiscoveredServers(), nats.RetryOnFailedConnect(true),
		nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
}

// All queues are moved to one broker and rebalanced under load. Replication continues and no acknowledged message is
// lost. Then a dead-letter log is added.
func TestSlowQueueRebalance(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, func(c *configs.Config) {
		c.Logs[0].Mode, c.Logs[0].Queues, c.Logs[0].Key.Token = configs.ModeMultiMaster, 3, 3
	})
	queues := geo.Spread{Queues: 3, Key: 3}.CommitLogs("ORDERS", "us-east")
	homes := func() map[string]int {
		at := map[string]int{}
		for _, id := range queues {
			testkit.Await(t, startTimeout, func(ctx context.Context) error {
				held, err := w.nodes[brokers[0]].Broker().Lookup(ctx, id)
				if err != nil {
					return err
				}
				leader, err := held.Leader(ctx)
				if err == nil && leader == "" {
					err = errors.New("no leader")
				}
				if err == nil {
					at[leader]++
				}
				return err
			})
		}
		return at
	}
	if at := homes(); len(at) != 3 {
		t.Fatalf("the queues are at %v", at)
	}
	writer, reader := w.write("orders", brokers[1]), w.follow("eu-west", "ORDERS")
	for _, id := range queues {
		var held *broker.CommitLog
		testkit.Await(t, startTimeout, func(ctx context.Context) (err error) { // the brokers may be electing
			held, err = w.nodes[brokers[0]].Broker().Lookup(ctx, id)
			return err
		})
		if err := held.Move(t.Context(), string(brokers[2])); err != nil {
			t.Fatal(err)
		}
	}
	if at := homes(); at[string(brokers[2])] != 3 {
		t.Fatalf("moved together, the queues are at %v", at)
	}
	outcome, err := w.nodes[brokers[0]].Backend().Even(t.Context(), api.RebalanceRequest{Log: "ORDERS", Region: "us-east"}, ignoreSteps)
	if at := homes(); err != nil || len(at) != 3 {
		t.Fatalf("evened out, the queues are at %v: %s, %v", at, outcome.Text, err)
	}
	for _, id := range queues {
		w.holds("eu-west", id.Stream(), 1)
	}
	published := writer.stop()
	reader.await(published)
	t.Logf("%s; acknowledged meanwhile: %d", outcome.Text, len(published))
	w.createDeadLetterLog(brokers, "ORDERS-DLQ-0@us-east")
}
