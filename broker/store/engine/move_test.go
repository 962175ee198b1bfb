package engine

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// These are the numbers of a mover's steps that have been executed.
const (
	afterCopying = 3
	afterClosing = 4
	afterAll     = 5
)

// pausedMove is a move whose steps a test executes.
type pausedMove struct {
	*mover
	c    *cluster
	done int
}

// beginMove records a move of the part orders, and executes some steps.
func (c *cluster) beginMove(b *broker, p Placement, steps int) *pausedMove {
	c.t.Helper()
	m := &pausedMove{c: c, mover: &mover{engine: b.Engine, part: orders, id: shard.NewID()}}
	b.moves.Store(m.id, true)
	must.NoError(c.t, m.repeat(c.ctx, func(ctx context.Context, d *directory) error { return m.record(ctx, d, p) }))
	must.NoError(c.t, m.continueTo(steps))
	return m
}

func (m *pausedMove) continueTo(steps int) error {
	for ; m.done < steps; m.done++ {
		if err := m.steps()[m.done](m.c.ctx); err != nil {
			m.engine.moves.Delete(m.id)
			return err
		}
	}
	return nil
}

// awaitSettled waits until the part orders has one copy, without a mark or a record of a move.
func (c *cluster) awaitSettled() State {
	c.t.Helper()
	e := c.running()[0]
	must.NoError(c.t, e.repeat(c.ctx, func(d *directory) error {
		if d.moveOf(orders).ID != 0 {
			return errMoving
		}
		return e.changeDirectory(c.ctx, d, keysOf(orders), nil)
	}))
	state := c.state(orders)
	if names := c.shardsWith(orders); !slices.Equal(names, []string{state.Shard}) || state.Move.ID != 0 {
		c.t.Fatalf("the part is in the shards %q, and has the state %+v", names, state)
	}
	return state
}

// contents is what a move must preserve, apart from message IDs.
type contents struct {
	Info           shard.Info
	Extent         geo.Range
	Entries        []entry.Entry
	Holes, Damaged geo.Ranges
}

func (c contents) String() string {
	return fmt.Sprintf("%d entries in %s, the holes %v, the damage %v, and %+v", len(c.Entries), c.Extent, c.Holes, c.Damaged, c.Info)
}

func (c *cluster) logOf(state State) *commitlog.Log {
	r, _ := c.brokers[state.Leader].replica(state.Shard)
	_, log := r.Exporter(state.ID)
	return log
}

func (c *cluster) contents() contents {
	c.t.Helper()
	state := c.state(orders)
	log := c.logOf(state)
	data, _, err := log.Export(state.Extent.Range, 1<<30)
	must.NoError(c.t, err)
	all := contents{Info: state.Info, Extent: state.Extent.Range, Entries: must.Get(commitlog.Entries(data))(c.t)}
	all.Holes, all.Damaged, err = log.Holes(all.Extent)
	must.NoError(c.t, err)
	all.Info.Number = 0
	all.Info.Move = shard.Move{}
	all.Info.Created = all.Info.Created.UTC()
	return all
}

func (c *cluster) wantContents(want contents) {
	c.t.Helper()
	isSame := func(a, b entry.Entry) bool { return fmt.Sprint(a) == fmt.Sprint(b) }
	if got := c.contents(); got.String() != want.String() || !slices.EqualFunc(got.Entries, want.Entries, isSame) {
		c.t.Fatalf("the part has\n%s\nwant\n%s", got, want)
	}
}

func (c *cluster) change(r Request) {
	c.t.Helper()
	r.Part = orders
	must.NoError(c.t, c.running()[0].Do(c.ctx, r))
}

func TestMoveKeepsTheChangesThatAreMadeWhileItCopies(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	a := c.brokers["a"]
	c.create(orders, Placement{Copies: 1, Broker: "a"})
	js := must.Get(jetstream.New(c.connect(a)))(t)
	publish := func(id string) (ack *jetstream.PubAck) {
		must.Eventually(t, testTimeout, func() (err error) {
			ack, err = js.Publish(c.ctx, subjectOf(orders), []byte(id), jetstream.WithMsgID(id))
			return err
		})
		return ack
	}
	publish("trimmed")
	c.publish(a, orders, randomBodies(40, 20<<10)...)

	placements := []Placement{{Copies: 3}, {Copies: 2, Brokers: []string{"c", "b"}}, {Copies: Everywhere}, {Copies: 1, Broker: "c"}, {Copies: 1, Broker: "a"}}
	for i, p := range placements {
		next := c.state(orders).Extent.Last + 1
		c.change(Request{IfNext: next, Append: entries(next, next+1, next+2), Delete: geo.Ranges{{First: next, Last: next}}, Cursors: []byte("before"), IsSnapshot: true})
		m := c.beginMove(c.brokers["b"], p, afterCopying)
		if i == 0 {
			time.Sleep(1500 * time.Millisecond) // the target's leader looks for expired message IDs once a second
		}
		c.change(Request{
			Metadata: map[string]string{"round": fmt.Sprint(i)}, Restore: entries(next), Skip: next + 5,
			Delete: geo.Ranges{{First: next + 1, Last: next + 1}}, Trim: geo.Offset(2 + i), Cursors: []byte("meanwhile"),
		})
		last := publish(fmt.Sprint("last", i))
		want := c.contents()
		must.NoError(t, m.continueTo(afterAll))

		if state := c.awaitSettled(); !a.directory.Load().satisfies(state.Shard, p) {
			t.Fatalf("the part is in %s, want %+v", state.Shard, p)
		}
		c.wantContents(want)
		if ack := publish("trimmed"); !ack.Duplicate || ack.Sequence != 1 || publish(fmt.Sprint("last", i)).Sequence != last.Sequence {
			t.Fatalf("the move to %+v has forgotten a message ID", p)
		}
	}
	want := c.contents()
	c.shutDown("a")
	c.start("a")
	c.wantContents(want)
	wantError(t, a.Move(c.ctx, partID("OTHER"), Placement{Copies: 3}), ErrNoPart)
	wantError(t, a.Move(c.ctx, orders, Placement{Copies: 4}), ErrInvalid)
}

func TestMoveAnswersEveryPublishInOrder(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	c.create(orders, Placement{Copies: 1, Broker: "a"})
	producer := c.startProducer(c.brokers["c"], orders)
	for _, p := range []Placement{{Copies: 1, Broker: "b"}, {Copies: 3}, {Copies: 1, Broker: "c"}, {Copies: 3}} {
		must.NoError(t, c.brokers["a"].Move(c.ctx, orders, p))
		producer.awaitProgress()
	}
	c.awaitCopies(c.running(), orders, producer.stop())
}

// corrupt damages the bytes of an entry in a broker's files, after they have been written.
func (c *cluster) corrupt(name string, body []byte) {
	c.t.Helper()
	c.shutDown(name)
	disk := c.brokers[name].disk
	for _, file := range disk.Files() {
		if at := bytes.Index(must.Get(vfs.ReadFile(disk, file))(c.t), body); at >= 0 && strings.Contains(file, "/parts/") {
			disk.Corrupt(file, int64(at), []byte("damage"))
		}
	}
	c.start(name)
}

func TestMoveKeepsDamageUnlessItIsRepairedMeanwhile(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	a := c.brokers["a"]
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	c.change(Request{Config: &shard.Config{Raw: true}})
	bodies := randomBodies(60, 20<<10)
	c.publish(a, orders, bodies...)
	intact := c.contents()
	c.corrupt("b", bodies[30])

	must.NoError(t, a.Move(c.ctx, orders, Placement{Copies: 1, Broker: "c"}))
	moved := c.contents()
	if !moved.Damaged.Contains(31) || len(moved.Holes) > 0 || len(moved.Entries)+int(moved.Damaged.Len()) != len(bodies) {
		t.Fatalf("the part has %d entries, the holes %v and the damage %v", len(moved.Entries), moved.Holes, moved.Damaged)
	}

	m := c.beginMove(a, Placement{Copies: 3}, afterCopying)
	c.change(Request{Restore: intact.Entries})
	must.NoError(t, m.continueTo(afterAll))
	c.awaitSettled()
	c.wantContents(intact)
}

func TestDamagedReplicatedPartMovesOnlyAfterItsRepair(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	a := c.brokers["a"]
	c.create(orders, Placement{Copies: 2, Brokers: []string{"b", "c"}})
	c.change(Request{Config: &shard.Config{Raw: true}})
	bodies := randomBodies(3, 1<<10)
	c.publish(a, orders, bodies...)
	c.awaitCopies(c.others("a"), orders, bodies)
	intact := c.contents()
	c.corrupt("b", bodies[1])
	c.corrupt("c", bodies[1])

	wantError(t, a.Move(c.ctx, orders, Placement{Copies: 1}), ErrDamaged)
	c.change(Request{Restore: intact.Entries})
	must.NoError(t, a.Move(c.ctx, orders, Placement{Copies: 1}))
	c.wantContents(intact)
}

// retryingProducer publishes numbered messages one at a time, and retries each under its message ID.
type retryingProducer struct {
	conn   atomic.Pointer[nats.Conn]
	stored atomic.Int64
	stop   func()
}

func (c *cluster) startRetryingProducer() *retryingProducer {
	p := new(retryingProducer)
	p.conn.Store(c.connect(c.running()[0]))
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for acknowledged := true; !(stopped.Load() && acknowledged) && sys.Sleep(c.ctx, 5*time.Millisecond); {
			number := int(p.stored.Load()) + 1
			m := &nats.Msg{Subject: subjectOf(orders), Header: nats.Header{entry.MessageID: {fmt.Sprint(number)}}, Data: numbered(number, number)[0]}
			answer, err := p.conn.Load().RequestMsg(m, 500*time.Millisecond)
			if acknowledged = err == nil && !bytes.Contains(answer.Data, []byte("error")); acknowledged {
				p.stored.Add(1)
			}
		}
	})
	p.stop = func() {
		stopped.Store(true)
		running.Wait()
	}
	return p
}

// recoverAndCheck waits until the move is settled and the producer continues, and checks that each message is stored once.
func (c *cluster) recoverAndCheck(p *retryingProducer) State {
	c.t.Helper()
	p.conn.Store(c.connect(c.running()[0]))
	state := c.awaitSettled()
	c.change(Request{Epoch: 1}) // a power failure may have torn a write
	before := p.stored.Load()
	must.WaitFor(c.t, testTimeout, "acknowledgements", func() bool { return p.stored.Load() > before+2 })
	acknowledged := int(p.stored.Load())
	stored := c.contents().Entries
	for i, body := range numbered(1, acknowledged) {
		if i >= len(stored) || !bytes.Equal(stored[i].Body, body) {
			c.t.Fatalf("%s lacks %q of %d acknowledged messages", state.Shard, body, acknowledged)
		}
	}
	return state
}

// loseDirectory restarts all brokers without the control shard.
func (c *cluster) loseDirectory() {
	for _, b := range c.running() {
		c.kill(b.name)
	}
	for _, b := range c.brokers {
		must.NoError(c.t, shard.Delete(b.disk, controlShard))
	}
	c.start(slices.Sorted(maps.Keys(c.brokers))...)
}

// The mover a also leads the control shard at first. The part alternates between a single copy at b, and copies at b and c.
func TestMoveSurvivesACrashAfterEachStep(t *testing.T) {
	t.Parallel()
	for _, victim := range []string{"a", "b", "c", "directory"} {
		for _, from := range []Placement{{Copies: 1, Broker: "b"}, {Copies: 2, Brokers: []string{"b", "c"}}} {
			t.Run(fmt.Sprint(victim, from.Copies), func(t *testing.T) {
				c := startCluster(t, "a", "b", "c")
				c.create(orders, from)
				producer := c.startRetryingProducer()
				defer producer.stop()
				for steps := range afterAll + 1 {
					must.NoError(t, c.brokers["a"].Move(c.ctx, orders, from))
					m := c.beginMove(c.brokers["a"], Placement{Copies: 1, Broker: "c"}, steps)
					if victim == "directory" {
						c.loseDirectory()
					} else {
						c.kill(victim)
						c.start(victim)
					}
					if victim == "b" || victim == "c" {
						t.Logf("after %d steps, the move continues with: %v", steps, m.continueTo(afterAll))
					}
					c.recoverAndCheck(producer)
				}
			})
		}
	}
}

func TestMoveIsSettledAfterItsShardsReturn(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	a := c.brokers["a"]
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	producer := c.startRetryingProducer()
	defer producer.stop()
	wantShard := func(want string) {
		t.Helper()
		if got := c.recoverAndCheck(producer).Shard; got != want {
			t.Fatalf("the part is in %s, want %s", got, want)
		}
	}

	// The source is down from before step 7, and the directory is then lost.
	m := c.beginMove(a, Placement{Copies: 1, Broker: "c"}, afterClosing)
	c.kill("b")
	must.NoError(t, m.continueTo(afterAll))
	before := producer.stored.Load()
	must.WaitFor(t, testTimeout, "acknowledgements of the target", func() bool { return producer.stored.Load() > before+2 })
	c.loseDirectory()
	wantShard("local@c")

	// The target is down, and the mover gives up. The source does not wait for the target.
	m = c.beginMove(a, Placement{Copies: 1, Broker: "b"}, afterClosing)
	c.kill("b")
	a.moves.Delete(m.id)
	before = producer.stored.Load()
	must.WaitFor(t, testTimeout, "acknowledgements of the source", func() bool { return producer.stored.Load() > before+2 })
	c.start("b")
	must.NoError(t, m.continueTo(afterAll)) // it comes too late
	wantShard("local@c")

	// The target loses its disk after the decision for it.
	m = c.beginMove(a, Placement{Copies: 1, Broker: "b"}, afterClosing)
	c.wipe("b")
	must.NoError(t, m.continueTo(afterAll))
	c.start("b")
	if state := c.awaitSettled(); !state.Unclean {
		t.Error("the source could reuse offsets that the target has assigned")
	}
	wantShard("local@c")
}

func TestStalledMoverChangesNothing(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	a := c.brokers["a"]
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	c.publish(a, orders, numbered(1, 3)...)
	want := c.contents()
	for steps := range afterClosing {
		m := c.beginMove(a, Placement{Copies: 1, Broker: "c"}, steps)
		_, fence, err := a.locate(c.ctx, m.source)
		must.NoError(t, err)
		a.moves.Delete(m.id)
		c.awaitSettled()
		wantError(t, m.continueTo(afterAll), ErrConflict)
		for _, step := range []moveStep{stepMark, stepClose} {
			_, err = a.forward(c.ctx, &call{Op: opMove, Shard: m.source, Fence: fence, Request: Request{Part: orders}, Move: moveCall{Step: step, ID: m.id}})
			wantError(t, err, ErrConflict)
		}
		c.wantContents(want)
	}

	m := c.beginMove(a, Placement{Copies: 1, Broker: "c"}, afterClosing)
	closed, cancel := context.WithTimeout(c.ctx, 50*time.Millisecond)
	defer cancel()
	if err := c.brokers["b"].Do(closed, Request{Part: orders, Trim: 2}); err == nil {
		t.Error("the closed source has accepted a change")
	}
	must.NoError(t, a.Create(c.ctx, orders, Placement{Copies: 1}, shard.Config{}))
	must.NoError(t, a.Remove(c.ctx, orders))
	must.NoError(t, m.continueTo(afterAll))
	if names := c.shardsWith(orders); len(names) > 0 {
		t.Errorf("the removed part is in the shards %q", names)
	}
}

func TestRevertedDisksLeaveNoCopyClosed(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	c.publish(c.brokers["a"], orders, numbered(1, 3)...)
	m := c.beginMove(c.brokers["a"], Placement{Copies: 1, Broker: "c"}, afterClosing)
	oldShards := map[string]*vfstest.Disk{"b": c.brokers["b"].disk.Clone(), "c": c.brokers["c"].disk.Clone()}
	must.NoError(t, m.continueTo(afterAll))
	c.awaitSettled()
	for name, disk := range oldShards {
		must.NoError(t, shard.Delete(disk, controlShard))
		c.kill(name)
		c.brokers[name].disk = disk
		c.start(name)
		c.awaitMembers(controlShard, "a", "b", "c")
	}
	if names := c.shardsWith(orders); !slices.Equal(names, []string{"local@c"}) || !c.state(orders).Unclean {
		t.Fatalf("the part is in the shards %q, and has the state %+v", names, c.state(orders))
	}
	c.awaitCopies([]*broker{c.brokers["c"]}, orders, numbered(1, 3))
}
