package engine

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/access"
	"geomq/broker/log/part"
	"geomq/broker/server/wire"
	"geomq/broker/store/consensus"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/internal/testkit/must"
)

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func TestStandaloneBrokerKeepsAcknowledgedMessages(t *testing.T) {
	c := startCluster(t, "a")
	a := c.brokers["a"]
	_, err := a.Open(orders)
	wantError(t, err, part.ErrNoCopy)
	wantError(t, a.Create(c.ctx, orders, Placement{Copies: 3}, shard.Config{}), ErrInvalid)
	c.create(orders, Placement{Copies: 1})
	c.publish(a, orders, numbered(1, 20)...)
	c.kill("a")
	c.start("a")
	if !a.Leads(orders) {
		t.Fatal("the only copy is not authoritative when Open returns")
	}
	c.publish(a, orders, numbered(21, 30)...)
	c.shutDown("a")
	c.start("a")
	c.awaitCopies(c.running(), orders, numbered(1, 30))

	must.NoError(t, a.Remove(c.ctx, orders))
	_, err = a.State(c.ctx, orders)
	wantError(t, err, ErrNoPart)
}

func TestPublishingResumesAfterLeaderIsKilled(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	leader := c.create(orders, Placement{Copies: 3}).Leader
	follower := c.others(leader)[0]
	c.publish(follower, orders, numbered(1, 20)...)
	if follower.Leads(orders) || !c.brokers[leader].Leads(orders) {
		t.Fatalf("Leads is not true for %s alone", leader)
	}
	c.kill(leader)
	// The request must wait for the election, and must not be sent to the dead broker.
	must.NoError(t, follower.Do(c.ctx, Request{Part: orders, IfNext: 21, Metadata: map[string]string{"k": "v"}}))
	c.publish(follower, orders, numbered(21, 40)...)
	// A new shard could not be founded now.
	c.create(partID("LATER"), Placement{Copies: 3})
	c.start(leader)
	c.awaitCopies(c.running(), orders, numbered(1, 40))
}

func TestWipedBrokerRejoins(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	state := c.create(orders, Placement{Copies: 3})
	c.publish(c.brokers["a"], orders, numbered(1, 20)...)
	c.awaitCopies(c.running(), orders, numbered(1, 20))
	c.wipe("b")
	c.start("b")
	c.awaitMembers(state.Shard, "a", "b", "c")
	c.awaitCopies(c.running(), orders, numbered(1, 20))
	if c.state(orders).Unclean {
		t.Fatal("the loss of one copy has made the part unclean")
	}
}

func TestCopiedDirectoryRejoinsOnlyOnce(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	name := c.create(orders, Placement{Copies: 3}).Shard
	c.awaitMembers(name, "a", "b", "c")
	b := c.brokers["c"]
	original := b.status(name).ID
	c.kill("c")
	c.configure = func(cfg *Config) { cfg.Copied = true }
	c.start("c")
	rejoined := b.status(name).ID
	if rejoined == original {
		t.Fatal("a copied member has kept its ID")
	}
	c.awaitMembers(name, "a", "b", "c")

	// Such a failure must not make it rejoin again.
	r, _ := b.replica(name)
	must.WaitFor(t, testTimeout, "the shard's reopening", func() bool {
		current, _ := b.replica(name)
		if current == r {
			b.disk.FailSync(1)
			must.NoError(t, c.brokers["a"].Do(c.ctx, Request{Part: orders}))
		}
		return current != r && current != nil
	})
	if id := b.status(name).ID; id != rejoined {
		t.Fatalf("the member has the ID %d after a failed sync, want %d", id, rejoined)
	}
}

func TestBrokerCatchesUpFromFarBehind(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	state := c.create(orders, Placement{Copies: 3})
	c.awaitMembers(state.Shard, "a", "b", "c")
	c.kill("c")
	bodies := randomBodies(20, 100<<10)
	c.publish(c.brokers["a"], orders, bodies...)
	// After a restart, the others have no entries from before their checkpoints.
	c.shutDown("a")
	c.shutDown("b")
	c.start("a", "b", "c")
	c.awaitCopies(c.running(), orders, bodies)
}

func TestLargestMessageIsReplicated(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	state := c.create(orders, Placement{Copies: 3})
	bodies := slices.Concat(randomBodies(1, testMaxPayload-100), numbered(1, 1))
	c.publish(c.others(state.Leader)[0], orders, bodies...)
	c.awaitCopies(c.running(), orders, bodies)
}

func TestTrimFreesAFullDisk(t *testing.T) {
	c := startCluster(t, "a")
	a := c.brokers["a"]
	c.create(orders, Placement{Copies: 1})
	hasBallast := func() bool { return a.ballast.size.Load() == a.ballast.wanted.Load() }
	must.WaitFor(t, testTimeout, "the ballast", hasBallast)
	bodies := randomBodies(100, 10<<10)
	c.publish(a, orders, bodies...)
	c.shutDown("a")

	// Something else fills the disk, so that even a start fails.
	a.disk.SetCapacity(1<<40 - must.Get(a.disk.Free())(t))
	c.start("a")
	must.NoError(t, a.Do(c.ctx, Request{Part: orders, Metadata: map[string]string{"k": "v"}}))
	_, err := a.disk.Open(ballastName)
	wantError(t, err, fs.ErrNotExist)
	c.awaitCopies(c.running(), orders, bodies)

	js := must.Get(jetstream.New(c.connect(a)))(t)
	must.Eventually(t, testTimeout, func() error {
		_, err := js.Publish(c.ctx, subjectOf(orders), nil, jetstream.WithRetryAttempts(0))
		if refusal, ok := errors.AsType[*jetstream.APIError](err); ok && refusal.ErrorCode == 10023 {
			return nil
		}
		if err == nil {
			t.Fatal("a producer has used the space of the ballast")
		}
		return err
	})
	wantError(t, a.Do(c.ctx, Request{Part: orders, IfNext: 101, Append: entries(101)}), ErrFull)

	must.NoError(t, a.Do(c.ctx, Request{Part: orders, Trim: 101}))
	c.publish(a, orders, numbered(1, 1)...)
	c.awaitCopies(c.running(), orders, numbered(1, 1))
	must.WaitFor(t, testTimeout, "the new ballast", hasBallast)
}

// unreadableFS fails to open the files below a directory.
type unreadableFS struct {
	vfs.FS
	dir string
}

func (u unreadableFS) Open(name string) (vfs.File, error) {
	if strings.HasPrefix(name, u.dir+"/") {
		return nil, fs.ErrPermission
	}
	return u.FS.Open(name)
}

func TestOnlyBrokerWithoutFilesAnswersAbsent(t *testing.T) {
	c := newCluster(t, "a", "b")
	const unreadable, absent = "r2-1", "r2-2"
	c.configure = func(cfg *Config) {
		for _, dir := range []string{unreadable, absent + ".creating", absent + ".deleting", absent + ".aside-1"} {
			must.NoError(t, cfg.FS.Mkdir(dir))
		}
		cfg.FS = unreadableFS{cfg.FS, unreadable}
	}
	c.start("a")
	if text := c.brokers["a"].status(unreadable).Error; !strings.Contains(text, unreadable) || !strings.Contains(text, "check the disk") {
		t.Errorf("the error %q does not name the shard and a remedy", text)
	}

	if names := must.Get(c.brokers["a"].disk.List("."))(t); slices.Contains(names, absent+".deleting") || !slices.Contains(names, absent+".aside-1") {
		t.Errorf("a start has left %q, want no interrupted deletion, and the directory that was set aside", names)
	}
	if shards := c.brokers["a"].Shards(); len(shards) != 3 {
		t.Errorf("got the shards %+v, want the broker's own, the control shard and %s", shards, unreadable)
	}

	answers := make(chan string, 100)
	b := c.startTransport("b", func(_, lane string, _ []byte) {
		if lane != controlShard {
			answers <- lane
		}
	})
	var probe []byte
	member := must.Get(consensus.Open(consensus.Config{
		Shard: shard.Options{Dir: "probe", Logs: c.brokers["a"].logs}, Broker: "b", Send: func(_ string, data []byte) { probe = data },
	}))(t)
	defer member.Close()
	member.Place(consensus.Placement{Brokers: c.region, Region: c.region})
	must.NoError(t, member.Process())
	member.Tick(time.Now())
	must.WaitFor(t, testTimeout, "an answer", func() bool {
		b.send("a", unreadable, probe)
		b.send("a", absent, probe)
		return len(answers) > 1
	})
	for range 2 {
		if lane := <-answers; lane != absent {
			t.Fatalf("a broker has reported no member of %s, whose files it has", lane)
		}
	}
}

func TestClientCannotReachTheEngine(t *testing.T) {
	c := startCluster(t, "a", "b")
	c.create(orders, Placement{Copies: 1, Broker: "a"})
	a := c.brokers["a"]
	subject := subjectPrefix + "61.62." + laneCalls // from b to a
	marker := func(key string) []byte {
		return []byte(`{"Op":"change","Shard":"local@a","Request":{"Part":{"Log":"ORDERS","Queue":-1,"Origin":"east"},"Metadata":{"` + key + `":"was here"}}}`)
	}
	client := c.connect(a)
	client.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // the server refuses the publish
	overheard := must.Get(client.SubscribeSync(">"))(t)
	must.NoError(t, client.Publish(subject, marker("client")))
	must.NoError(t, client.Flush())
	// The agent has no restrictions in the clients' account, and stands for whatever a client can make JetStream publish.
	for _, user := range []string{access.Agent, access.System} {
		conn := must.Get(wire.Dial(c.ctx, wireOf(a.server, user)()))(t)
		defer conn.Close()
		must.NoError(t, conn.Publish(subject, "", nil, marker(user)))
		must.NoError(t, conn.Ping(c.ctx))
	}
	must.WaitFor(t, testTimeout, "the system account's call", func() bool { return c.state(orders).Metadata[access.System] != "" })
	if metadata := c.state(orders).Metadata; len(metadata) != 1 {
		t.Errorf("the application account has changed the metadata to %v", metadata)
	}
	must.NoError(t, client.Flush())
	if n, _, err := overheard.Pending(); n > 0 || err != nil {
		t.Errorf("a client has received %d messages, with the error %v", n, err)
	}
}
