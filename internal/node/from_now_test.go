package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// newcomers are consumers in eu-west that have asked to start now, one for each way to do so.
type newcomers map[string]*inbox

// startNewcomers returns when all of them have started. Their names begin with prefix.
func startNewcomers(t *testing.T, w *deployment, prefix string) newcomers {
	ctx, address := t.Context(), w.cfgs["eu-west"].Listen.NATS
	js := dial(t, address, nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond))
	all := newcomers{}
	add := func(way string) *inbox {
		all[way] = new(inbox)
		return all[way]
	}
	consume := func(way string, c jetstream.Consumer) {
		t.Cleanup(must.Get(c.Consume(add(way).ack, jetstream.PullExpiry(2*time.Second)))(t).Stop)
	}
	create := func(cfg jetstream.ConsumerConfig) jetstream.Consumer {
		return must.Get(js.CreateConsumer(ctx, "ORDERS", cfg))(t)
	}
	bind := func(way string) { consume(way, must.Get(js.Consumer(ctx, "ORDERS", prefix+way))(t)) }

	consume("durable", create(jetstream.ConsumerConfig{Durable: prefix + "durable", DeliverPolicy: jetstream.DeliverNewPolicy}))
	consume("time", create(jetstream.ConsumerConfig{Durable: prefix + "time", DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: new(time.Now())}))
	consume("ephemeral", create(jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy, InactiveThreshold: startTimeout}))
	consume("ordered", must.Get(js.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy}))(t))
	pushed := add("push")
	must.Get(legacy(t, js).Subscribe("orders.>", func(m *nats.Msg) { pushed.add(m.Data) }, nats.DeliverNew()))(t)

	must.Get(0, w.createGroup("eu-west", api.CreateGroupRequest{Name: prefix + "create", Topic: "orders.>", Scope: group.Everywhere, New: true}))(t)
	bind("create")
	create(jetstream.ConsumerConfig{Durable: prefix + "reset"})
	w.mustExecute("eu-west", api.ResetGroupRequest{Name: prefix + "reset", Now: true})
	testkit.Await(t, startTimeout, func(ctx context.Context) error { // until then its consumers have their old positions
		life := w.nodes["eu-west"].Definition(prefix + "reset").Start("ORDERS@eu-west").Life
		for _, stream := range []string{"ORDERS@eu-west", "ORDERS@us-east"} {
			c, err := js.Consumer(ctx, stream, prefix+"reset")
			if err != nil {
				return err
			}
			if info := c.CachedInfo(); !info.Paused && info.Config.Metadata["geomq.life"] != fmt.Sprint(life) {
				return fmt.Errorf("the consumer of %s is not reset", stream)
			}
		}
		return nil
	})
	bind("reset")
	if w.nodes["us-east"] != nil { // adoption needs all regions
		must.Get(js.CreateConsumer(ctx, "ORDERS@eu-west", jetstream.ConsumerConfig{Durable: prefix + "adopt"}))(t)
		w.mustExecute("eu-west", api.AdoptGroupRequest{Name: prefix + "adopt", New: true})
		bind("adopt")
	}

	followed, stopped := add("follow"), make(chan struct{})
	t.Cleanup(func() { <-stopped })
	go func() {
		defer close(stopped)
		cfg := client.FollowConfig{URL: address, Log: "ORDERS", From: client.FromNew(), Rediscover: 200 * time.Millisecond}
		_ = client.Follow(ctx, cfg, func(r client.Received) error { // expect reports a reader that has ended
			followed.add(r.Body)
			return nil
		})
	}()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "orders.probe", []byte("probe"))
		if !slices.Contains(followed.all(), "probe") {
			return fmt.Errorf("the reader has not started: %v", err)
		}
		return nil
	})
	return all
}

// expect waits until each consumer has received the messages, and fails if it has received any others but probes.
func (all newcomers) expect(t *testing.T, want ...string) {
	t.Helper()
	for way, in := range all {
		testkit.Await(t, startTimeout, func(context.Context) error {
			for _, body := range want {
				if !slices.Contains(in.all(), body) {
					return fmt.Errorf("%s has not received %q", way, body)
				}
			}
			return nil
		})
		others := slices.DeleteFunc(in.all(), func(body string) bool { return body == "probe" || slices.Contains(want, body) })
		if len(others) > 0 {
			t.Errorf("%s received history: %s", way, strings.Join(others, ", "))
		}
	}
}

func TestNowIsTheMomentOfTheRequest(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, withoutTokyo, "eu-west", "us-east", "tokyo")
	for _, region := range originalRegions {
		w.awaitState(region, states.Up, region)
	}
	pause := func(seconds uint64) {
		w.mustExecute("eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: seconds, Anyway: true})
	}
	w.publishRange("tokyo", "orders.1", 1, 2)
	w.publishRange("us-east", "orders.1", 1, 1)
	w.holds("eu-west", "ORDERS@us-east", 1)
	pause(3600)
	w.publishRange("us-east", "orders.1", 2, 3)
	time.Sleep(geo.ClockTolerance) // timestamps decide for tokyo, and for us-east if the machine is too busy for it to answer
	must.Get(0, w.createGroup("eu-west", api.CreateGroupRequest{Name: "probe", Topic: "orders.>", Scope: group.Once}))(t)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		plan, err := w.nodes["eu-west"].Backend().ResetGroup(ctx, api.ResetGroupRequest{Name: "probe", Now: true, DryRun: true}, ignoreSteps)
		if !strings.Contains(plan.Text+";", "ORDERS@us-east moves from offset 1 to 4;") {
			return fmt.Errorf("the origin's exact end is not used: %s, %v", plan.Text, err)
		}
		return nil
	})
	behindPause := startNewcomers(t, w, "paused-")
	w.publishRange("us-east", "orders.1", 4, 5)

	w.stop("us-east")
	delete(w.nodes, "us-east")
	time.Sleep(geo.ClockTolerance)
	whileDown := startNewcomers(t, w, "down-")
	w.start("us-east")
	w.await("us-east")
	w.publishRange("us-east", "orders.1", 6, 6)
	pause(0)
	behindPause.expect(t, "us-east 4", "us-east 5", "us-east 6")
	whileDown.expect(t, "us-east 6")
	for _, g := range w.nodes["tokyo"].Definitions() {
		if w.nodes["tokyo"].GroupIdle(g.Name) {
			t.Errorf("tokyo has not been added and does not know the members of %s, but would delete it as inactive", g.Name)
		}
	}

	w.mustExecute("us-east", api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: 2})
	w.publishRange("us-east", "orders.1", 7, 7)
	behindPause.expect(t, "us-east 4", "us-east 5", "us-east 6", "us-east 7")
	whileDown.expect(t, "us-east 6", "us-east 7")

	// All consumers keep their start through a restart.
	w.publishRange("tokyo", "orders.1", 3, 3)
	w.stop("eu-west")
	w.start("eu-west")
	w.await("eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes["us-east"].Backend().AddRegion(ctx, api.AddRegionRequest{Region: "tokyo"}, ignoreSteps)
		return err
	})
	behindPause.expect(t, "us-east 4", "us-east 5", "us-east 6", "us-east 7", "tokyo 3")
	whileDown.expect(t, "us-east 6", "us-east 7", "tokyo 3")
}

// A client recreates an ordered consumer that has received nothing under the next name, and with the deliver policy "new" again.
func TestIdleOrderedConsumerKeepsItsStartAtAnotherNode(t *testing.T) {
	// Each topology returns the node at which the consumer starts, and the one to which it moves after that has stopped.
	topologies := map[string]func(*testing.T) (w *deployment, from, to geo.Region){
		"other region": func(t *testing.T) (*deployment, geo.Region, geo.Region) {
			return newDeployment(t, nil, "eu-west", "us-east"), "us-east", "eu-west"
		},
		"slave": func(t *testing.T) (*deployment, geo.Region, geo.Region) {
			w := newPairDeployment(t)
			master, slave := w.master()
			return w, master, slave
		},
	}
	for name, deploy := range topologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, from, to := deploy(t)
			publish := func(at geo.Region, body string) {
				js := w.client(at)
				testkit.Await(t, startTimeout, func(ctx context.Context) error {
					_, err := js.Publish(ctx, "orders.1", []byte(body), jetstream.WithMsgID(body))
					return err
				})
			}
			create := func(at geo.Region, serial int) (c jetstream.Consumer) {
				js := w.client(at)
				cfg := jetstream.ConsumerConfig{
					Name: fmt.Sprintf("%s_%d", strings.Repeat("a", 22), serial), DeliverPolicy: jetstream.DeliverNewPolicy,
					AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: startTimeout, FilterSubject: "orders.1",
				}
				testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
					c, err = js.CreateConsumer(ctx, "ORDERS", cfg)
					return err
				})
				return c
			}
			publish(from, "before")
			create(from, 1)
			// The bookmark is sent at once, so it does not take longer than the replication of a later message and the shutdown.
			must.Get(w.client(from).Publish(t.Context(), "orders.unwatched", nil))(t)
			w.holds(to, "ORDERS@us-east", 2)
			if name == "slave" {
				w.failOverTo(to, from)
			} else {
				w.stop(from)
			}
			publish(to, "between")
			moved := create(to, 2)
			publish(to, "after")
			if first := must.Get(moved.Next())(t); string(first.Data()) != "between" {
				t.Errorf("the first message is %q", first.Data())
			}
		})
	}
}
