package broker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// storeCluster is a cluster whose brokers can be restarted with other disks.
type storeCluster struct {
	*testing.T
	cfgs    []Config
	brokers []*Broker
}

var ordersTopics = []geo.Topic{"orders.>"}

func newStoreCluster(t *testing.T) *storeCluster {
	t.Parallel()
	cfgs := clusterConfigs(t)
	return &storeCluster{t, cfgs, openBrokers(t, cfgs)}
}

// restart stops some brokers, changes the configuration of each, and starts them together.
func (c *storeCluster) restart(change func(*Config), which ...int) {
	c.Helper()
	var closing sync.WaitGroup
	for _, i := range which {
		closing.Go(func() { c.brokers[i].Close() })
	}
	closing.Wait()
	var cfgs []Config
	for _, i := range which {
		change(&c.cfgs[i])
		cfgs = append(cfgs, c.cfgs[i])
	}
	for n, b := range openBrokers(c.T, cfgs) {
		c.brokers[which[n]] = b
	}
}

func (c *storeCluster) wipe(cfg *Config) { cfg.Data = c.TempDir() }

func (c *storeCluster) open(cfg logdef.LogConfig) *CommitLog {
	c.Helper()
	cfg.ID = orders
	cfg.Topics = ordersTopics
	return must.Get(c.brokers[0].OpenOrigin(deadline(c), cfg))(c)
}

// publish makes one attempt.
func (c *storeCluster) publish(at int) (geo.Offset, error) {
	conn := connect(c, c.brokers[at])
	defer conn.Close()
	ack, err := must.Get(conn.JetStream())(c).Publish("orders.a", nil, nats.RetryAttempts(0))
	if err != nil {
		return 0, err
	}
	return geo.Offset(ack.Sequence), nil
}

func (c *storeCluster) mustPublish(at int, want geo.Offset) {
	c.Helper()
	var got geo.Offset
	must.Eventually(c, time.Minute, func() (err error) {
		got, err = c.publish(at)
		return err
	})
	if got != want {
		c.Fatalf("a publish at %s has offset %d, want %d", c.brokers[at].Name(), got, want)
	}
}

func (c *storeCluster) wantClosed() {
	c.Helper()
	for at := range c.brokers {
		if offset, err := c.publish(at); !errors.Is(err, nats.ErrNoStreamResponse) {
			c.Fatalf("a publish at %s has returned offset %d and %v", c.brokers[at].Name(), offset, err)
		}
	}
}

// checkEachLeader has each broker lead the log, acknowledge a publish, and deliver all messages.
func (c *storeCluster) checkEachLeader(last geo.Offset) geo.Offset {
	c.Helper()
	for at, b := range c.brokers {
		testkit.Await(c.T, time.Minute, func(ctx context.Context) error { return b.TakeLead(ctx, orders) })
		last++
		c.mustPublish((at+1)%len(c.brokers), last)
		js := must.Get(testkit.JetStream(connect(c, b)))(c)
		testkit.Await(c.T, time.Minute, func(ctx context.Context) error {
			consumer, err := js.CreateConsumer(ctx, orders.Stream(), jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy})
			if err != nil {
				return err
			}
			batch, err := consumer.Fetch(int(last), jetstream.FetchMaxWait(2*time.Second))
			if err != nil {
				return err
			}
			missing := last
			for range batch.Messages() {
				missing--
			}
			if missing > 0 {
				return fmt.Errorf("%s has not delivered %d of %d messages", b.Name(), missing, last)
			}
			return nil
		})
	}
	return last
}

func TestClusterServesAfterDisksAreWiped(t *testing.T) {
	c := newStoreCluster(t)
	c.open(logdef.LogConfig{Replicas: 3})
	last := c.checkEachLeader(0)

	c.restart(c.wipe, 0)
	last = c.checkEachLeader(last)

	c.restart(c.wipe, 0, 1)
	l := c.open(logdef.LogConfig{Replicas: 3})
	if doubt := must.Get(l.Doubt(deadline(t)))(t); doubt == "" {
		t.Error("the log is trusted, although most of its copies were lost")
	}
	c.wantClosed()
	must.Get(l.Fence(deadline(t)))(t)
	if err := l.Unfence(deadline(t), ordersTopics); !errors.Is(err, ErrDoubt) {
		t.Errorf("Unfence before the recovery: %v", err)
	}
	must.NoError(t, l.Trust(deadline(t)))
	must.NoError(t, l.Unfence(deadline(t), ordersTopics))
	c.checkEachLeader(last)

	c.restart(c.wipe, 0, 1, 2)
	c.open(logdef.LogConfig{Replicas: 3})
	c.checkEachLeader(0)
}

// JetStream takes 4 to 9 s to elect a meta leader after a restart. Here it never does, because it expects seven members.
func TestClusterServesLogsWithoutAMetaLeader(t *testing.T) {
	c := newStoreCluster(t)
	c.open(logdef.LogConfig{Replicas: 3})
	js := must.Get(testkit.JetStream(connect(t, c.brokers[0])))(t)
	must.Get(js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "OWN", Subjects: []string{"own.>"}}))(t)
	var absent []string
	for range 4 {
		absent = append(absent, testkit.FreePort(t))
	}
	c.restart(func(cfg *Config) {
		cfg.SkipElection = true
		cfg.Routes = slices.Concat(cfg.Routes, absent)
		must.NoError(t, os.RemoveAll(datadir.Group(cfg.Data, datadir.MetaGroup)))
	}, 0, 1, 2)

	var l *CommitLog
	for _, b := range c.brokers { // as their nodes would
		l = must.Get(b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: ordersTopics, Replicas: 3}))(t)
	}
	must.Get(l.Fence(deadline(t)))(t)
	must.NoError(t, l.Unfence(deadline(t), ordersTopics))
	c.checkEachLeader(0)
	js = must.Get(testkit.JetStream(connect(t, c.brokers[0])))(t)
	if name, err := js.StreamNameBySubject(deadline(t), "orders.a"); err != nil || name != orders.Stream() {
		t.Errorf("a lookup by subject has returned %q, %v", name, err)
	}

	other := logdef.LogConfig{ID: geo.CommitLog{Log: "OTHER", Queue: geo.SoleQueue, Origin: "us-east"}, Topics: []geo.Topic{"own.a"}, Replicas: 3}
	must.Eventually(t, time.Minute, func() error {
		_, err := c.brokers[1].OpenOrigin(deadline(t), other)
		if err == nil {
			t.Fatal("a log has the subjects of a client's stream")
		}
		if errors.Is(err, jsapi.ErrConflict) {
			return nil
		}
		return err
	})
	other.Topics = []geo.Topic{"other.>"}
	must.Get(c.brokers[1].OpenOrigin(deadline(t), other))(t)
	for name, want := range map[string]bool{"OWN": true, "ORDERS": false} {
		if exists, err := c.brokers[2].api.Exists(deadline(t), name); err != nil || exists != want {
			t.Errorf("the stream %s exists: %t, %v", name, exists, err)
		}
	}
	if slices.ContainsFunc(c.brokers, func(b *Broker) bool { return b.server().JetStreamIsLeader() }) {
		t.Error("JetStream has elected a leader, so the test proves nothing")
	}
}

func TestSingleCopyStaysClosedAndKeepsItsBound(t *testing.T) {
	c := newStoreCluster(t)
	l := c.open(logdef.LogConfig{Home: c.brokers[2].Name()})
	c.mustPublish(0, 1)
	must.NoError(t, l.Promised(deadline(t), 1, 100))
	wantBound := func(want geo.Offset) {
		t.Helper()
		c.wantClosed()
		var ceiling geo.Offset
		testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
			_, ceiling, err = l.Promise(ctx)
			return err
		})
		if ceiling != want {
			t.Fatalf("the bound is %d, want %d", ceiling, want)
		}
		must.NoError(t, l.Unfence(deadline(t), ordersTopics))
	}

	older := t.TempDir()
	c.restart(func(cfg *Config) { must.NoError(t, os.CopyFS(older, os.DirFS(cfg.Data))) }, 2)
	wantBound(100)
	c.mustPublish(1, 2)
	must.NoError(t, l.Promised(deadline(t), 2, 200))

	c.restart(func(cfg *Config) {
		cfg.Data = older
		cfg.Copied = true
	}, 2)
	wantBound(200)
	c.restart(c.wipe, 2)
	wantBound(200)

	must.NoError(t, c.brokers[0].RemoveOrigin(deadline(t), orders))
	l = c.open(logdef.LogConfig{Home: c.brokers[2].Name()})
	if _, ceiling, err := l.Promise(deadline(t)); err != nil || ceiling != 0 {
		t.Errorf("a new log has the bound %d, %v", ceiling, err)
	}
}

func TestInventoryDoesNotWaitForAStoppedBroker(t *testing.T) {
	c := newStoreCluster(t)
	c.open(logdef.LogConfig{Replicas: 3})
	single := geo.CommitLog{Log: "SINGLE", Queue: geo.SoleQueue, Origin: "us-east"}
	down := c.brokers[2]
	must.Get(down.OpenOrigin(deadline(t), logdef.LogConfig{ID: single, Topics: []geo.Topic{"single"}, Home: down.Name()}))(t)
	must.Get(c.brokers[0].CommitLogs(deadline(t)))(t)
	down.Close()
	must.Eventually(t, time.Minute, func() error {
		began := time.Now()
		held, err := c.brokers[0].CommitLogs(deadline(t))
		if took := time.Since(began); err != nil || len(held) != 2 || took > 200*time.Millisecond {
			return fmt.Errorf("after %s: %+v, %v", took, held, err)
		}
		var offline []string
		for _, each := range held[0].Copies {
			if each.Offline || !each.InSync {
				offline = append(offline, each.Broker)
			}
		}
		if len(held[0].Copies) != 3 || !slices.Equal(offline, []string{down.Name()}) || held[1].Silent.IsZero() || held[1].Leader != down.Name() {
			return fmt.Errorf("it lists %+v", held)
		}
		return nil
	})
}

func TestReaderAtADamagedFollowerMissesNothing(t *testing.T) {
	c := newStoreCluster(t)
	l := must.Get(c.brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: orders, Replicas: 3}))(t)
	all := makeEntries(1, 3000)
	appendAll(t, l, logstore.AppenderConfig{}, all)
	await(t, func() bool { return c.brokers[2].OwnCopies()[orders].Last == 3000 })
	c.restart(func(cfg *Config) {
		files := must.Get(filepath.Glob(filepath.Join(logstore.Dir(cfg.Data), "r3-*", "parts", "1", "*")))(t)
		if len(files) == 0 {
			t.Fatal("the follower has no segment")
		}
		for _, file := range files {
			flipMiddle(t, file)
		}
	}, 2)
	at := must.Get(c.brokers[2].Lookup(deadline(t), orders))(t)
	sameEntries(t, upTo(t, replayed(t, at, 1), 3000), all)
}

func flipMiddle(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 0x10
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
