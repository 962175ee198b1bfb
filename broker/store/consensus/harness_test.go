package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

const (
	shardDir = "shard"
	// awaitTicks is the time within which an expected event must happen.
	awaitTicks = 300
	// longTicks is long enough for an election, a founding or a change of the members.
	longTicks = 60
	// beyondTail is a number of entries after which a follower needs a snapshot.
	beyondTail = 40
)

var (
	orders = geo.CommitLog{Log: "ORDERS", Origin: "east"}
	// errPending is the outcome of a request that has had no answer.
	errPending = errors.New("no answer")
)

// cluster runs members on fake disks. Messages arrive and time passes only when the test says so.
type cluster struct {
	t         testing.TB
	rng       *rand.Rand
	now       time.Time
	brokers   []*broker
	placement Placement
	configure func(*Config)

	inTransit []packet
	// drop, if it is set, selects the messages that do not arrive. They are kept in dropped.
	drop    func(packet) bool
	dropped []packet
	// sent has all messages since the test has last cleared it.
	sent []packet
}

type packet struct {
	*message
	sender, receiver *broker
	data             []byte
}

func (p packet) is(t raftpb.MessageType) bool { return p.kind == kindRaft && p.raft.GetType() == t }

type broker struct {
	// Member is nil while the broker is down, or has none.
	*Member
	cluster *cluster
	name    string
	disk    *vfstest.Disk
	// absent is set if the broker is up, and has no directory for the shard.
	absent bool
	// stalled keeps the worker from running.
	stalled bool
	// failure is the error that has ended the last Member. Unless mayFail is set, the disk must not cause one.
	failure error
	mayFail bool
}

func seedOf(t testing.TB) uint64 {
	seed := rand.Uint64() >> 16
	if text := os.Getenv("GEOMQ_SEED"); text != "" {
		seed = must.Get(strconv.ParseUint(text, 10, 64))(t)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("GEOMQ_SEED=%d repeats this run", seed)
		}
	})
	return seed
}

// newCluster returns a region whose brokers have one letter each, and have not opened a member.
func newCluster(t *testing.T, seed uint64, region, placed string) *cluster {
	cryptotest.SetGlobalRandom(t, seed)
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), configure: func(*Config) {}}
	c.placement = Placement{Brokers: strings.Split(placed, ""), Region: strings.Split(region, "")}
	for _, name := range c.placement.Region {
		c.brokers = append(c.brokers, &broker{cluster: c, name: name, disk: vfstest.New(c.rng.Uint64()), absent: true})
	}
	return c
}

// startCluster returns a shard with the part orders on the brokers a, b and c, of which a leads. d has no member.
func startCluster(t *testing.T, configure ...func(*Config)) (_ *cluster, a, b, c, d *broker) {
	cl := newCluster(t, seedOf(t), "abcd", "abc")
	for _, f := range configure {
		cl.configure = f
	}
	cl.start()
	return cl, cl.brokers[0], cl.brokers[1], cl.brokers[2], cl.brokers[3]
}

func (c *cluster) start() {
	c.t.Helper()
	c.place(strings.Join(c.placement.Brokers, ""))
	c.converge()
	leader := c.brokers[0]
	c.elect(leader)
	leader.commit(func(w *shard.Writer) {
		must.NoError(c.t, w.Create(orders, shard.Config{Raw: true, DedupeWindow: time.Hour}, c.now))
	})
	c.converge()
}

// place changes the placement, and opens the missing members.
func (c *cluster) place(brokers string) {
	c.placement.Brokers = strings.Split(brokers, "")
	for _, b := range c.brokers {
		if b.Member != nil {
			b.Place(c.placement)
		}
		if b.absent && strings.Contains(brokers, b.name) {
			b.open()
		}
	}
}

func (c *cluster) named(name string) *broker { return c.brokers[name[0]-'a'] }

// isolate drops all messages from and to some brokers.
func (c *cluster) isolate(brokers ...*broker) {
	c.drop = func(p packet) bool { return slices.Contains(brokers, p.sender) || slices.Contains(brokers, p.receiver) }
}

func (c *cluster) heal() { c.drop = nil }

// take removes the messages that are in transit, and returns those that match.
func (c *cluster) take(match func(packet) bool) []packet {
	packets := c.inTransit
	c.inTransit = nil
	return filter(packets, match)
}

func filter(packets []packet, match func(packet) bool) []packet {
	return slices.DeleteFunc(slices.Clone(packets), func(p packet) bool { return !match(p) })
}

// deliver passes messages to their receivers, which do not process them yet.
func (c *cluster) deliver(packets ...packet) {
	for _, p := range packets {
		switch {
		case p.receiver.Member != nil:
			p.receiver.Receive(p.sender.name, p.data)
		case p.receiver.absent && p.kind == kindProbe:
			p.receiver.transmit(p.sender.name, AnswerAbsent(p.data))
		}
	}
}

// exchange runs each broker, and delivers what they have sent. It reports whether there was anything.
func (c *cluster) exchange() bool {
	for _, b := range c.brokers {
		b.run()
	}
	packets := c.inTransit
	c.inTransit = nil
	for _, p := range packets {
		if c.drop != nil && c.drop(p) {
			c.dropped = append(c.dropped, p)
		} else {
			c.deliver(p)
		}
	}
	return len(packets) > 0
}

// settle exchanges messages until there are no more, without any time passing.
func (c *cluster) settle() {
	c.t.Helper()
	for n := 0; c.exchange(); n++ {
		if n == 1000 {
			c.t.Fatal("the members never stop sending")
		}
	}
}

func (c *cluster) tickClocks() {
	c.now = c.now.Add(shard.TickInterval)
	for _, b := range c.brokers {
		if b.Member != nil {
			b.Tick(c.now)
		}
	}
}

func (c *cluster) tick(n int) {
	c.t.Helper()
	for range n {
		c.tickClocks()
		c.settle()
	}
}

func (c *cluster) await(what string, condition func() bool) {
	c.t.Helper()
	c.settle()
	for n := 0; !condition(); n++ {
		if n == awaitTicks {
			c.t.Fatalf("timed out waiting for %s", what)
		}
		c.tick(1)
	}
}

func (b *broker) leads() bool { return b.Member != nil && b.Writer() != nil }

// awaitLeader returns the first of some brokers that gets a Writer.
func (c *cluster) awaitLeader(candidates ...*broker) *broker {
	c.t.Helper()
	c.await("a leader", func() bool { return slices.ContainsFunc(candidates, (*broker).leads) })
	return candidates[slices.IndexFunc(candidates, (*broker).leads)]
}

func (c *cluster) elect(b *broker) {
	c.t.Helper()
	c.awaitLeader(c.brokers...).Transfer(b.name)
	c.awaitLeader(b)
}

// converge waits until the voters are the members of the placed brokers, and have applied the same entry.
func (c *cluster) converge() {
	c.t.Helper()
	c.await("the placed members to agree", func() bool {
		i := slices.IndexFunc(c.brokers, (*broker).leads)
		if i < 0 || len(c.brokers[i].Members()) != len(c.placement.Brokers) {
			return false
		}
		leader := c.brokers[i]
		return !slices.ContainsFunc(c.placement.Brokers, func(name string) bool {
			b := c.named(name)
			return b.Member == nil || b.Applied() != leader.storage.last() || !b.isVoter()
		})
	})
}

func (b *broker) isVoter() bool {
	return slices.Contains(b.Members(), shard.Member{ID: b.Identity().ID, Broker: b.name})
}

func (b *broker) config() Config {
	logs := commitlog.Options{FS: b.disk, ChunkBytes: 300, SegmentBytes: 1 << 10}
	options := shard.Options{Dir: shardDir, Logs: logs, CheckpointBytes: 4 << 10}
	cfg := Config{Shard: options, Broker: b.name, Send: b.transmit, TailBytes: 8 << 10, CopyBytes: 500}
	b.cluster.configure(&cfg)
	return cfg
}

func (b *broker) open() {
	b.cluster.t.Helper()
	b.openWith(b.config())
}

func (b *broker) openWith(cfg Config) {
	b.cluster.t.Helper()
	b.Member = must.Get(Open(cfg))(b.cluster.t)
	b.absent = false
	b.Place(b.cluster.placement)
}

func (b *broker) transmit(to string, data []byte) {
	c := b.cluster
	p := packet{message: must.Get(decode(to, data))(c.t), sender: b, receiver: c.named(to), data: data}
	c.inTransit = append(c.inTransit, p)
	c.sent = append(c.sent, p)
}

// run runs the loop and the worker until they are idle, or the member ends.
func (b *broker) run() {
	for more := true; more && b.Member != nil; {
		more = b.hasInput()
		err := b.Process()
		if err == nil && !b.stalled {
			var hasWork bool
			hasWork, err = b.Work()
			more = more || hasWork
		}
		if err != nil {
			b.end(err)
			return
		}
		more = more || b.hasInput()
	}
}

func (b *broker) hasInput() bool { return len(b.inbox) > 0 || (!b.frozen() && b.node.HasReady()) }

// end does what the owner of a member does after Run.
func (b *broker) end(err error) {
	t := b.cluster.t
	b.failure = err
	switch {
	case errors.Is(err, ErrRemoved):
		must.NoError(t, b.Close())
		b.Member = nil
		b.absent = true
	case errors.Is(err, ErrSuperseded):
		must.NoError(t, b.Close())
		b.open()
	case b.mayFail:
		b.kill()
	default:
		t.Fatalf("broker %s: %v", b.name, err)
	}
}

func (b *broker) kill() {
	b.disk.Kill()
	b.Member = nil
}

// restart cuts the power, and opens the member again.
func (b *broker) restart() {
	b.cluster.t.Helper()
	b.disk.PowerCut()
	b.open()
}

func (b *broker) wipe() {
	b.disk = vfstest.New(b.cluster.rng.Uint64())
	b.open()
}

// failNextSync makes the member end at its next sync.
func (b *broker) failNextSync() {
	b.mayFail = true
	b.disk.FailSync(1)
}

// filesWith returns the files whose names contain one text, and whose bytes another.
func (b *broker) filesWith(inName, text string) (names []string) {
	for _, name := range b.disk.Files() {
		data := must.Get(vfs.ReadFile(b.disk, name))(b.cluster.t)
		if strings.Contains(name, inName) && bytes.Contains(data, []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

// corrupt damages a text in the files whose names contain another.
func (b *broker) corrupt(inName, text string) {
	t := b.cluster.t
	t.Helper()
	names := b.filesWith(inName, text)
	if len(names) == 0 {
		t.Fatalf("broker %s has no file %s with %q", b.name, inName, text)
	}
	for _, name := range names {
		data := must.Get(vfs.ReadFile(b.disk, name))(t)
		b.disk.Corrupt(name, int64(bytes.LastIndex(data, []byte(text))), []byte("?"))
	}
}

// submit adds some records. The result is errPending until the Writer reports their outcome.
func (b *broker) submit(add func(*shard.Writer)) *error {
	b.cluster.t.Helper()
	outcome := new(errPending)
	w := b.Writer()
	if w == nil {
		b.cluster.t.Fatalf("broker %s does not lead", b.name)
	}
	w.Lock()
	defer w.Unlock()
	must.NoError(b.cluster.t, w.Err())
	add(w)
	w.After(func(err error) { *outcome = err })
	return outcome
}

func (b *broker) commit(add func(*shard.Writer)) {
	b.cluster.t.Helper()
	outcome := b.submit(add)
	b.cluster.await("a commit", func() bool { return *outcome != errPending })
	must.NoError(b.cluster.t, *outcome)
}

// confirm is like submit, for a read.
func (b *broker) confirm() *error {
	outcome := new(errPending)
	b.Confirm(func(err error) { *outcome = err })
	return outcome
}

// bodyOf returns the body and the message ID of the entry at an offset.
func bodyOf(offset geo.Offset) string { return fmt.Sprintf("<%d>", offset) }

func entryAt(offset geo.Offset, body string) entry.Entry {
	header := fmt.Appendf(nil, "%s%s: %s\r\n\r\n", entry.HeaderStart, entry.MessageID, body)
	return entry.Entry{Offset: offset, Time: 1e18, Kept: 1e18, Subject: []byte("a"), Header: header, Body: []byte(body)}
}

func appendNext(w *shard.Writer) {
	tail := w.Tail(orders)
	tail.Append(new(entryAt(tail.Next(), bodyOf(tail.Next()))))
}

// appendDoomed appends an entry that no reader may ever see.
func appendDoomed(w *shard.Writer) {
	tail := w.Tail(orders)
	tail.Append(new(entryAt(tail.Next(), "doomed")))
}

func deleteAt(offset geo.Offset) func(*shard.Writer) {
	return func(w *shard.Writer) { w.Tail(orders).Delete(geo.Ranges{{First: offset, Last: offset}}) }
}

func restoreAt(offset geo.Offset) func(*shard.Writer) {
	return func(w *shard.Writer) { w.Tail(orders).Restore([]entry.Entry{entryAt(offset, bodyOf(offset))}) }
}

// publish commits n entries, in a batch each.
func (b *broker) publish(n int) {
	b.cluster.t.Helper()
	for range n {
		b.commit(appendNext)
	}
}

// outrun commits so many entries that an isolated follower needs a snapshot.
func (b *broker) outrun() {
	b.cluster.t.Helper()
	b.publish(beyondTail)
	b.cluster.tick(compactTicks)
}

// contents reads orders from the disk, and returns the offsets of its entries and of its damage.
func (b *broker) contents() (present, damaged geo.Ranges) {
	t := b.cluster.t
	t.Helper()
	store := must.Get(b.Read(orders))(t)
	from := geo.Offset(1)
	for batch := (part.Batch{Uncached: true}); !batch.End; {
		must.NoError(t, store.ReadBatch(from, 1<<20, &batch))
		for _, hole := range batch.Holes {
			from = max(from, hole.Offsets.Last+1)
			if hole.Corrupt {
				damaged = damaged.Add(hole.Offsets)
			}
		}
		for _, e := range batch.Entries {
			if string(e.Body) != bodyOf(e.Offset) {
				t.Fatalf("broker %s has the entry %q at offset %d", b.name, e.Body, e.Offset)
			}
			from = max(from, e.Offset+1)
			present = present.Add(geo.Range{First: e.Offset, Last: e.Offset})
		}
	}
	return present, damaged
}

func (b *broker) isDamaged() bool {
	_, damaged := b.contents()
	return len(damaged) > 0
}

// expect checks that orders is intact, and has entries exactly between some pairs of offsets.
func (b *broker) expect(ends ...geo.Offset) {
	b.cluster.t.Helper()
	var want geo.Ranges
	for i := 0; i < len(ends); i += 2 {
		want = append(want, geo.Range{First: ends[i], Last: ends[i+1]})
	}
	if present, damaged := b.contents(); !slices.Equal(present, want) || len(damaged) > 0 {
		b.cluster.t.Fatalf("broker %s has entries at %v and damage at %v, want entries at %v", b.name, present, damaged, want)
	}
}

// expect waits for the placed members, and then checks each.
func (c *cluster) expect(ends ...geo.Offset) {
	c.t.Helper()
	c.converge()
	for _, name := range c.placement.Brokers {
		c.named(name).expect(ends...)
	}
}

func (b *broker) isUnclean() bool {
	info, _ := b.Part(orders)
	return info.Unclean
}

func (b *broker) term() uint64 { return b.node.BasicStatus().GetTerm() }

func expectOutcome(t *testing.T, outcome *error, want error) {
	t.Helper()
	if !errors.Is(*outcome, want) {
		t.Fatalf("the outcome is %v, want %v", *outcome, want)
	}
}
