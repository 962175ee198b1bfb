//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// replaced is a consumer that cannot be converted in place.
func replaced(name string) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{Durable: name, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 1}
}

func (w *deployment) mustAdopt(at geo.Region, op api.AdoptGroupRequest) {
	w.t.Helper()
	if _, err := w.adopt(at, op); err != nil {
		w.t.Fatal(err)
	}
}

func TestSlowAdoptReplacesConsumers(t *testing.T) {
	t.Parallel()
	const east, west = "ORDERS@us-east", "ORDERS@eu-west"
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishOrders("us-east", 6)
	w.publishOrders("eu-west", 6)
	w.holds("us-east", west, 6)

	// Of a push consumer's messages, 2 is never acknowledged, and 5 only during the conversion.
	js := w.client("us-east")
	pushed, err := js.Conn().SubscribeSync("deliver.push")
	if err == nil {
		_, err = js.CreatePushConsumer(t.Context(), east, jetstream.ConsumerConfig{Durable: "push", DeliverSubject: "deliver.push"})
	}
	for offset := 1; offset <= 6 && err == nil; offset++ {
		var m *nats.Msg
		switch m, err = pushed.NextMsg(startTimeout); {
		case err != nil, offset == 2:
		case offset == 5:
			time.AfterFunc(2*time.Second, func() { _ = m.Ack() })
		default:
			err = m.AckSync()
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	w.mustAdopt("us-east", api.AdoptGroupRequest{Name: "push", New: true})
	expectPush := func(stream string, offset uint64) {
		t.Helper()
		m, err := pushed.NextMsg(30 * time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if meta, err := m.Metadata(); err != nil || meta.Stream != stream || meta.Sequence.Stream != offset || m.AckSync() != nil {
			t.Fatalf("the subscriber received %+v, %v; want %s/%d", meta, err, stream, offset)
		}
	}
	expectPush(east, 2)
	if g := w.nodes["us-east"].Definition("push"); len(g.Adopt.Push) != 1 || !strings.Contains(string(g.Client.Config), `"deliver_subject":"deliver.push"`) {
		t.Errorf("the deliver subject is lost: %+v, %s", g.Adopt, g.Client.Config)
	}

	none := w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "none", AckPolicy: jetstream.AckNonePolicy})
	if _, err := none.Next(); err != nil {
		t.Fatal(err)
	}
	w.mustAdopt("us-east", api.AdoptGroupRequest{Name: "none"})
	w.receives("us-east", east, "none", 2, 3, 4, 5, 6)

	ackExcept(t, w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "memory", MemoryStorage: true}), 4)
	w.mustAdopt("us-east", api.AdoptGroupRequest{Name: "memory"})
	w.receives("us-east", east, "memory", 5, 6)

	ackExcept(t, w.durable("us-east", west, jetstream.ConsumerConfig{Durable: "replica"}), 5, 2)
	w.mustAdopt("us-east", api.AdoptGroupRequest{Name: "replica"})
	w.receives("us-east", west, "replica", 2, 6)

	for _, cfg := range []jetstream.ConsumerConfig{{Durable: "limited"}, replaced("limited-replaced")} {
		cfg.MaxDeliver = 1
		c := w.durable("us-east", east, cfg)
		ackExcept(t, c, 3, 2)
		ackExcept(t, c, 1)
		w.mustAdopt("us-east", api.AdoptGroupRequest{Name: cfg.Durable})
		w.receives("us-east", east, cfg.Durable, 5, 6)
	}

	w.publishOrders("eu-west", 1)
	expectPush(west, 7) // --from now
}

// Applications that use the log's plain name run in both regions, and are not restarted, except those
// with ack policy none: their pull requests wait in the old consumer, and end when it is deleted.
func TestSlowAdoptWhileApplicationsRun(t *testing.T) {
	t.Parallel()
	regions := []geo.Region{"us-east", "eu-west"}
	w := newDeployment(t, nil, regions...)
	done := map[string]*work{}
	var restart []func() jetstream.ConsumeContext
	for _, name := range []string{"pull", "pull-new", "pull-no-ack", "push"} {
		did := &work{done: map[string][]geo.Region{}}
		done[name] = did
		for _, region := range regions {
			handle := func(m jetstream.Msg) {
				if meta, err := m.Metadata(); err == nil {
					did.mu.Lock()
					defer did.mu.Unlock()
					key := fmt.Sprintf("%s/%d", meta.Stream, meta.Sequence.Stream)
					did.done[key] = append(did.done[key], region)
				}
				if name != "pull-no-ack" {
					_ = m.Ack() // a lost acknowledgement shows as a duplicate
				}
			}
			js, cfg := w.client(region), jetstream.ConsumerConfig{Durable: name, FilterSubject: "orders.>"}
			switch name {
			case "pull-new":
				cfg.DeliverPolicy = jetstream.DeliverNewPolicy
			case "pull-no-ack":
				cfg.AckPolicy = jetstream.AckNonePolicy
			case "push":
				cfg.DeliverSubject = "deliver." + string(region)
			}
			w.durable(region, "ORDERS@"+string(region), cfg)
			if name == "push" {
				defer must.Get(must.Get(js.PushConsumer(t.Context(), "ORDERS", name))(t).Consume(handle))(t).Stop()
				continue
			}
			start := func() jetstream.ConsumeContext {
				return must.Get(must.Get(js.Consumer(t.Context(), "ORDERS", name))(t).Consume(handle))(t)
			}
			defer start().Stop()
			if name == "pull-no-ack" {
				restart = append(restart, start)
			}
		}
	}
	stop, published := make(chan struct{}), make(chan int)
	producers := []jetstream.JetStream{w.client(regions[0]), w.client(regions[1])}
	go func() {
		for n := 1; ; n++ {
			for _, js := range producers {
				if _, err := js.Publish(t.Context(), "orders.created.1", nil); err != nil {
					t.Error(err)
				}
			}
			select {
			case <-stop:
				published <- n
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	for name := range done {
		if _, err := w.adopt("us-east", api.AdoptGroupRequest{Name: name}); err != nil {
			t.Error(err)
		}
	}
	for _, start := range restart {
		defer start().Stop()
	}
	close(stop)
	n := <-published
	for name, did := range done {
		t.Run(name, func(t *testing.T) {
			testkit.Await(t, 20*time.Second, func(context.Context) error {
				if did.count() < 2*n {
					return fmt.Errorf("received %d of %d", did.count(), 2*n)
				}
				return nil
			})
			did.check(t, regions, n, 1)
			for key, by := range did.done {
				if !strings.Contains(key, string(by[0])) {
					t.Fatalf("%s was processed in %s: the application in its origin stopped receiving", key, by[0])
				}
			}
		})
	}
}

// Requests for a consumer with the ack policy none are forwarded to its part. The group's consumer there has the same name, but
// needs acknowledgements. A request that was forwarded to it would receive every message again after the ack wait.
func TestSlowAdoptHoldsPullRequestsForTheGroup(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	w.publishOrders("us-east", 3)
	old := w.durable("us-east", "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckNonePolicy})
	c := must.Get(w.client("us-east").Consumer(t.Context(), "ORDERS", "billing"))(t)
	fetchN(t, c, 1)

	var adoption sync.WaitGroup
	defer adoption.Wait()
	adoption.Go(func() {
		if _, err := w.nodes["us-east"].Backend().AdoptGroup(t.Context(), api.AdoptGroupRequest{Name: "billing"}, func(api.Step) {}); err != nil {
			t.Error(err)
		}
	})
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		info, err := old.Info(ctx)
		if err == nil && !info.Paused && info.Config.AckPolicy == jetstream.AckNonePolicy {
			return errors.New("the adoption has not begun")
		}
		return err
	})
	batch := must.Get(c.Fetch(2, jetstream.FetchMaxWait(startTimeout)))(t)
	var got []uint64
	for m := range batch.Messages() {
		got = append(got, must.Get(m.Metadata())(t).Sequence.Stream)
	}
	if !slices.Equal(got, []uint64{2, 3}) {
		t.Fatalf("the request received %v, %v; want offsets 2 and 3", got, batch.Error())
	}
	w.awaitFloor("us-east", 3)
}

// awaitFloor waits until the only group has acknowledged one of its parts through an offset.
func (w *deployment) awaitFloor(at geo.Region, floor geo.Offset) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		all, err := w.nodes[at].Backend().Groups(ctx)
		if err != nil || !slices.ContainsFunc(all[0].Parts, func(p api.GroupPart) bool { return p.Floor == floor }) {
			return fmt.Errorf("no part is acknowledged through offset %d: %+v, %v", floor, all, err)
		}
		return nil
	})
}

// The state after a power cut that follows the deletion of the client's consumer: no consumer, and no positions file.
func TestSlowAdoptedPositionSurvivesLossOfPositionsFile(t *testing.T) {
	t.Parallel()
	const east = "ORDERS@us-east"
	w := newDeployment(t, nil, "us-east")
	w.publishOrders("us-east", 6)
	ackExcept(t, w.durable("us-east", east, replaced("billing")), 5, 2, 4)
	w.mustAdopt("us-east", api.AdoptGroupRequest{Name: "billing"})
	w.stop("us-east")
	data := w.cfgs["us-east"].Data
	stopped := must.Get(broker.Open(t.Context(), broker.Config{
		Name: w.cfgs["us-east"].Node, Cluster: "us-east", Data: data, Listen: "127.0.0.1:0", Secret: []byte("secret"),
	}))(t)
	log := must.Get(stopped.Lookup(t.Context(), orders))(t)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := log.Consumer(ctx, "billing")
		return err
	})
	must.NoError(t, log.RemoveConsumer(t.Context(), "billing"))
	must.NoError(t, stopped.Close())
	must.NoError(t, os.Remove(filepath.Join(data, groups.File)))
	w.start("us-east")
	w.await("us-east")
	w.receives("us-east", east, "billing", 2, 4, 6)
}

func TestSlowAdoptWithARegionDown(t *testing.T) {
	t.Parallel()
	const west = "ORDERS@eu-west"
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishOrders("eu-west", 6)
	w.holds("us-east", west, 6)
	ackExcept(t, w.durable("eu-west", west, replaced("billing")), 5, 2)
	w.durable("us-east", "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "billing"})
	if _, err := w.adopt("us-east", api.AdoptGroupRequest{Name: "billing", DryRun: true}); err != nil {
		t.Fatal(err)
	}

	// eu-west stops after it has reported its consumer, and before the group is recorded.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := w.nodes["us-east"].Backend().AdoptGroup(ctx, api.AdoptGroupRequest{Name: "billing"}, func(s api.Step) {
		if s.Name == "record the group" && s.State == api.StepPlanned {
			w.stop("eu-west")
		} else if strings.HasSuffix(s.Name, "in eu-west") {
			cancel()
		}
	})
	if !errors.Is(err, api.ErrNotReady) {
		t.Errorf("an incomplete adoption returned %v", err)
	}
	_, err = w.nodes["us-east"].Backend().AdoptGroup(t.Context(), api.AdoptGroupRequest{Name: "other"}, func(api.Step) {})
	if !errors.Is(err, api.ErrNotReady) || !strings.Contains(err.Error(), "eu-west did not report") {
		t.Errorf("an adoption without eu-west returned %v", err)
	}
	// A change of settings must not cancel the adoption.
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "billing", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	w.start("eu-west")
	w.await("eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if left, err := w.nodes["eu-west"].Backend().Durables(ctx, api.DurableQuery{Name: "billing"}); err != nil || len(left) > 0 {
			return fmt.Errorf("not converted: %+v, %v", left, err)
		}
		return nil
	})
	w.receives("eu-west", west, "billing", 2, 6)
}

func TestSlowAdoptKeepsTheProgressOfAnExistingGroup(t *testing.T) {
	t.Parallel()
	const east = "ORDERS@us-east"
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishOrders("us-east", 4)
	w.holds("eu-west", east, 4)
	w.publishOrders("eu-west", 1)
	w.holds("us-east", "ORDERS@eu-west", 1)
	ackExcept(t, w.durable("eu-west", east, jetstream.ConsumerConfig{Durable: "billing"}), 2)
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "billing", Topic: "orders.>", Scope: group.Once, New: true}); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 2)
	w.receives("us-east", east, "billing", 5, 6)
	w.awaitFloor("us-east", 6)
	w.mustAdopt("us-east", api.AdoptGroupRequest{Name: "billing"})
	w.receives("us-east", east, "billing", 3, 4)
}

func TestSlowRestartDoesNotPauseAnUnadoptedConsumer(t *testing.T) {
	t.Parallel()
	const east = "ORDERS@us-east"
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishOrders("us-east", 2)
	w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "billing"})
	if err := w.createGroup("eu-west", api.CreateGroupRequest{Name: "billing", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		if w.nodes["us-east"].Definition("billing") == nil {
			return errors.New("us-east does not know the group")
		}
		return nil
	})
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	if c, err := w.client("us-east").Consumer(t.Context(), east, "billing"); err != nil || c.CachedInfo().Paused {
		t.Fatalf("the consumer is paused or gone: %v", err)
	}
	w.receives("us-east", east, "billing", 1, 2)
}

func TestSlowAdoptInACluster(t *testing.T) {
	t.Parallel()
	const east = "ORDERS@us-east"
	w, brokers := newCluster(t)
	at := brokers[0]
	w.publishOrders(at, 6)
	ackExcept(t, w.durable(at, east, jetstream.ConsumerConfig{Durable: "billing"}), 5, 2, 4)
	ackExcept(t, w.durable(at, east, replaced("audit")), 4)
	ackExcept(t, w.durable(at, east, jetstream.ConsumerConfig{Durable: "single", Replicas: 1}), 3)
	w.durable(at, east, jetstream.ConsumerConfig{Durable: "left"})
	for name, want := range map[string][]uint64{"billing": {2, 4, 6}, "audit": {5, 6}, "single": {4, 5, 6}} {
		w.mustAdopt("eu-west", api.AdoptGroupRequest{Name: name})
		w.receives(at, east, name, want...)
	}

	w.stop(brokers[2])
	testkit.Await(t, startTimeout, func(context.Context) error {
		began := time.Now()
		hints := append(w.adoptHints(brokers[0]), w.adoptHints(brokers[1])...) // the part's leader reports its consumers
		if waited := time.Since(began); waited > 5*time.Second {
			t.Errorf("with a broker down, status takes %s", waited)
		}
		if len(hints) != 1 || !strings.Contains(hints[0], "left") {
			return fmt.Errorf("with a broker down, status suggests %q", hints)
		}
		return nil
	})
}

func TestSlowAdoptedPositionReachesTheNextMaster(t *testing.T) {
	t.Parallel()
	const east = "ORDERS@us-east"
	w := newPairDeployment(t)
	master, slave := w.master()
	w.publishOrders(master, 6)
	ackExcept(t, w.durable(master, east, jetstream.ConsumerConfig{Durable: "billing"}), 5, 2, 4)
	w.mustAdopt("eu-west-1", api.AdoptGroupRequest{Name: "billing"})
	w.inSync(master, slave)
	w.stop(master)
	w.receives(slave, east, "billing", 2, 4, 6)
}

func TestSlowAdoptATeamsConsumer(t *testing.T) {
	t.Parallel()
	const east = "ORDERS@us-east"
	hash := quickHash(t, "secret")
	file := filepath.Join(t.TempDir(), "users.yaml")
	write := func(groups string) {
		text := fmt.Sprintf("unlisted: allow\nteams:\n  - {name: shop, read: [ORDERS], groups: [%s]}\nusers:\n  - {name: app, team: shop, password: %s}\n", groups, hash)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("")
	w := newDeployment(t, func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" }, "us-east", "eu-west")
	w.publishOrders("us-east", 6)
	login := func() jetstream.JetStream {
		return dial(t, "nats://"+w.cfgs["us-east"].Listen.NATS, nats.UserInfo("app", "secret"))
	}
	c, err := login().CreateConsumer(t.Context(), east, jetstream.ConsumerConfig{Durable: "billing"})
	if err != nil {
		t.Fatal(err)
	}
	ackExcept(t, c, 5, 2)
	if hints := w.adoptHints("us-east"); len(hints) != 1 || hints[0] != "geomq group adopt billing --log ORDERS --team shop" {
		t.Errorf("status suggests %q", hints)
	}
	op := api.AdoptGroupRequest{Name: "billing", Team: "shop"}
	if _, err := w.adopt("us-east", op); !errors.Is(err, api.ErrRefused) {
		t.Errorf("without the right to the group: %v", err)
	}
	write("billing")
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.adopt("us-east", op)
		return err
	})
	if _, err := login().Consumer(t.Context(), east, "billing"); err != nil {
		t.Errorf("the team cannot bind to the group: %v", err)
	}
	w.receives("us-east", east, "billing", 2, 6)
}
