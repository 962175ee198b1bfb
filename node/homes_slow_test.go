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

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// TestSlowMultiMaster has three brokers share the queues of a log and kills one. Its
// queues wait for it, the others go on and take what has no key; when it is back,
// everything acknowledged is there, once and in order.
func TestSlowMultiMaster(t *testing.T) {
	sidebyside.Long(t)
	sidebyside.SkipInShort(t)
	spread := geo.Spread{Queues: 6, Key: 3}
	processes, cfgs := brokerProcesses(t, func(c *configs.Config) {
		c.Logs[0].Mode, c.Logs[0].Queues, c.Logs[0].Key.Token = configs.ModeMultiMaster, spread.Queues, spread.Key
	})
	names := slices.Sorted(maps.Keys(cfgs))
	clients := map[string]jetstream.JetStream{}
	for name, cfg := range cfgs {
		clients[name] = toNode(t, cfg)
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
			t.Fatalf("%s was acknowledged at offset %d of %s behind %d", subject, ack.Sequence, ack.Stream, last[ack.Stream])
		}
		last[ack.Stream] = ack.Sequence
		return ack.Stream, nil
	}
	taken := func(from string, subject string) {
		t.Helper()
		geotest.Await(t, startPatience, func(context.Context) error { _, err := publish(from, subject); return err })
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
			geotest.Await(t, startPatience, func(context.Context) error {
				if _, err := publish(from, subject); !errors.Is(err, jetstream.ErrNoStreamResponse) {
					return fmt.Errorf("%s, whose broker is dead: %w", subject, err)
				}
				return nil
			})
		}
		streak := 0
		geotest.Await(t, startPatience, func(context.Context) error {
			for ; streak < 50; streak++ {
				if _, err := publish(from, "orders.created"); err != nil {
					streak = 0
					return err
				}
			}
			return nil
		})
	}

	geotest.Await(t, startPatience, func(context.Context) error { // records may have to elect a leader first
		out, code := geotest.Run(t, queuesOrder(cfgs[alive[0]], 5)...)
		if code == 0 {
			t.Fatalf("with %s away an order for other queues is carried out: %s", dead, out)
		}
		if !strings.Contains(out, "broker "+dead+" is away") {
			return fmt.Errorf("the order ends with %d: %s", code, out)
		}
		return nil
	})

	processes[dead] = geotest.Start(t, "server", "-c", cfgs[dead].Data+"/geomq.yaml")
	clients[dead] = toNode(t, cfgs[dead])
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
	changesThroughAKill(t, processes, cfgs, dead)
}

// listsEnd, though the broker of the last stream stands still: readers and members begin with a list.
func listsEnd(t *testing.T, js jetstream.JetStream) {
	t.Helper()
	for try := 1; ; try++ { // nobody answers during an election
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		list, listed := js.ListStreams(ctx), 0
		for range list.Info() {
			listed++
		}
		if cancel(); list.Err() == nil {
			return
		}
		if listed > 0 || try == 10 {
			t.Fatalf("behind %d streams: %v", listed, list.Err())
		}
		sleep.For(t.Context(), time.Second)
	}
}

// changesThroughAKill has the log get two queues instead of six, and stops a broker that keeps
// none of the two before it has closed its own. The others wait for it and say so, also when it
// is dead; then nothing acknowledged is lost or out of order.
func changesThroughAKill(t *testing.T, processes map[string]*geotest.Process, cfgs map[string]*configs.Config, dead string) {
	t.Helper()
	w, names := emptyWorld(t), []geo.Region{}
	for name, cfg := range cfgs {
		if w.cfgs[geo.Region(name)] = cfg; name != dead {
			names = append(names, geo.Region(name))
		}
	}
	writer, reader := w.write("orders", names...), w.follow(names[0], "ORDERS")
	writer.more(50)
	geotest.Await(t, startPatience, reader.began)
	processes[dead].Pause() // so that it can't do its part before it is killed
	ordered := geotest.Start(t, queuesOrder(w.cfgs[names[0]], 2)...)
	listsEnd(t, toNode(t, w.cfgs[names[1]]))
	said := func(text string) {
		t.Helper()
		geotest.Await(t, startPatience, func(context.Context) error {
			if out := ordered.Output(); !strings.Contains(out, text) {
				if ordered.Ended() { // refused: who is paused was asked, before the others knew that it is silent
					ordered = geotest.Start(t, queuesOrder(w.cfgs[names[0]], 2)...)
				}
				return fmt.Errorf("the order does not say %q, but %s", text, out)
			}
			return nil
		})
	}
	said("2 of 6") // those of the others that the log has no more; its two wait
	processes[dead].Kill()
	said("broker " + dead + " is away")
	processes[dead] = geotest.Start(t, "server", "-c", cfgs[dead].Data+"/geomq.yaml")
	ordered.Wait(t, startPatience)
	if code := ordered.ExitCode(); code != 0 {
		t.Errorf("the order ends with %d: %s", code, ordered.Output())
	}
	writer.more(50)
	reader.await(writer.stop())
	erasesEverywhere(t, w.cfgs[names[0]])
}

// erasesEverywhere removes what producers wrote from queues that several brokers lead.
func erasesEverywhere(t *testing.T, at *configs.Config) {
	t.Helper()
	js := toNode(t, at)
	geotest.Await(t, startPatience, func(ctx context.Context) error {
		if out, code := geotest.Run(t, "log", "purge", "ORDERS", "--subject", "orders.>", "--yes", "--admin", "http://"+at.Listen.Admin); code != 0 {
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

func queuesOrder(at *configs.Config, queues int) []string {
	return []string{"log", "queues", "ORDERS", fmt.Sprint(queues), "--region", "us-east", "--yes", "--admin", "http://" + at.Listen.Admin}
}

// toNode connects to one node and to no other.
func toNode(t *testing.T, cfg *configs.Config) jetstream.JetStream {
	t.Helper()
	return dial(t, "nats://"+cfg.Listen.NATS, nats.IgnoreDiscoveredServers(), nats.RetryOnFailedConnect(true),
		nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
}

// TestSlowQueuesAreEvenedOut moves all queues to one broker and has them spread again
// while they are written: links go on, and nothing acknowledged is lost. Then the log
// gets one for dead letters.
func TestSlowQueuesAreEvenedOut(t *testing.T) {
	sidebyside.Long(t)
	w, brokers := newCluster(t, func(c *configs.Config) {
		c.Logs[0].Mode, c.Logs[0].Queues, c.Logs[0].Key.Token = configs.ModeMultiMaster, 3, 3
	})
	queues := geo.Spread{Queues: 3, Key: 3}.CommitLogs("ORDERS", "us-east")
	homes := func() map[string]int {
		at := map[string]int{}
		for _, id := range queues {
			geotest.Await(t, startPatience, func(ctx context.Context) error {
				held, err := w.nodes[brokers[0]].Broker().Lookup(ctx, id)
				if err != nil {
					return err
				}
				leader, err := held.Leader(ctx)
				if err == nil && leader == "" {
					err = errors.New("nobody keeps it")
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
		geotest.Await(t, startPatience, func(ctx context.Context) (err error) { // the brokers may be electing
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
	outcome, err := w.nodes[brokers[0]].Orders().Even(t.Context(), admin.EvenOrder{Log: "ORDERS", Region: "us-east"}, silent)
	if at := homes(); err != nil || len(at) != 3 {
		t.Fatalf("evened out, the queues are at %v: %s, %v", at, outcome.Text, err)
	}
	for _, id := range queues {
		w.holds("eu-west", id.Stream(), 1)
	}
	published := writer.stop()
	reader.await(published)
	t.Logf("%s; acknowledged meanwhile: %d", outcome.Text, len(published))
	w.takeDeadLetters(brokers, "ORDERS-DLQ-0@us-east")
}
