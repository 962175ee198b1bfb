package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/embedded"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// clusterConfigs returns the configurations of a three-broker cluster.
func clusterConfigs(t *testing.T) []Config {
	t.Helper()
	const size = 3
	parallel.Deploy(t, size) // a broker starved of CPU loses elections
	var routes []string
	for range size {
		routes = append(routes, testkit.FreePort(t)) // stays reserved while a broker is closed
	}
	all, log := make([]Config, size), logOnFailure(t)
	for i := range all {
		all[i] = testConfig(t, "us-east")
		all[i].Name = fmt.Sprintf("us-east-%d", i+1)
		all[i].Log = log.With("broker", all[i].Name)
		all[i].Brokers, all[i].ClusterListen, all[i].Routes = size, routes[i], routes
		all[i].Groups = []string{billing.Name} // as after a restart
	}
	return all
}

// logOnFailure returns a debug logger whose output is printed if the test fails.
func logOnFailure(t *testing.T) *slog.Logger {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		file.Close()
		if t.Failed() {
			text, _ := os.ReadFile(file.Name()) // best effort
			t.Logf("the brokers' log ends with:\n%s", text[max(len(text)-16<<10, 0):])
		}
	})
	return slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func brokersIdentity(t *testing.T) *certs.Identity {
	t.Helper()
	files, err := certs.Create(t.TempDir(), "brokers", []string{"127.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	identity, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return identity
}

// openBrokers starts brokers concurrently, and closes them when the test ends.
func openBrokers(t *testing.T, cfgs []Config) []*Broker {
	t.Helper()
	brokers := make([]*Broker, len(cfgs))
	var all sync.WaitGroup
	for i, cfg := range cfgs {
		all.Go(func() {
			b, err := Open(deadline(t), cfg)
			if err != nil {
				t.Error(err)
				return
			}
			brokers[i] = b
		})
	}
	all.Wait()
	t.Cleanup(func() {
		for _, b := range brokers {
			if b != nil {
				all.Go(func() { b.Close() })
			}
		}
		all.Wait()
	})
	if t.Failed() {
		t.FailNow()
	}
	return brokers
}

// Open must wait for the routes of all accounts, not only for an election. Brokers that start together often collide
// when they dial each other. Rarely two have not connected at all, so one failure is tolerated.
func TestOpenWaitsForAllRoutes(t *testing.T) {
	t.Parallel()
	const starts, all = 5, 2 * (server.DEFAULT_ROUTE_POOL_SIZE + 1)
	var early atomic.Int32
	t.Cleanup(func() {
		if early.Load() > 1 {
			t.Errorf("in %d of %d starts, Open returned before the routes were complete", early.Load(), starts)
		}
	})
	for range starts {
		t.Run("start", func(t *testing.T) {
			t.Parallel()
			if slices.ContainsFunc(openBrokers(t, clusterConfigs(t)), func(b *Broker) bool { return b.server().NumRoutes() < all }) {
				early.Add(1)
			}
		})
	}
}

// openCluster starts a three-broker cluster with users and TLS.
func openCluster(t *testing.T) []*Broker {
	t.Helper()
	identity, cfgs := brokersIdentity(t), clusterConfigs(t)
	for i := range cfgs {
		cfgs[i].Identity, cfgs[i].Verify, cfgs[i].LeafListen = identity, true, testkit.FreePort(t)
		cfgs[i].Users = listed(t, false, users.User{Name: "billing", Password: hashed(t, "pay me")})
	}
	return openBrokers(t, cfgs)
}

// TestCluster shares one cluster, which takes seconds to start. Each subtest has its own logs. Those that write as fast as
// they can are not parallel: together they fill a route faster than a broker reads it, so it misses its pings and is closed.
func TestCluster(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	t.Run("all brokers open an origin at once", func(t *testing.T) {
		var all sync.WaitGroup
		for _, b := range brokers {
			all.Go(func() {
				if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		js, err := connect(t, brokers[1]).JetStream(nats.MaxWait(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 100 {
			await(t, func() bool { _, err = js.Publish("orders.a", fmt.Append(nil, i)); return err == nil })
		}
		l, err := brokers[2].Lookup(deadline(t), orders)
		if err != nil {
			t.Fatal(err)
		}
		if got := readTo(t, l, 1, 100); string(got[99].Body) != "99" {
			t.Fatalf("the last entry is %s", printable(got[99]))
		}
	})
	t.Run("users log in at any broker", func(t *testing.T) { usersAtAnyBroker(t, brokers) })
	t.Run("a fetch returns no more than requested", func(t *testing.T) { checkFetchLimit(t, brokers) })
	t.Run("a replica while its leader steps down", func(t *testing.T) { appendDuringStepDowns(t, brokers) })
	t.Run("the next leader deduplicates restored entries", func(t *testing.T) { retriesAtTheNextLeader(t, brokers) })
	t.Run("a reader at a lagging follower misses nothing", func(t *testing.T) { readAtLaggingFollower(t, brokers) })
	t.Run("a reader at a broker without a copy", func(t *testing.T) { readWithoutCopy(t, brokers) })
	t.Run("a bucket whose log begins with a gap stops no broker", func(t *testing.T) { bucketAfterGap(t, brokers) })
	t.Run("all copies skip a large range", func(t *testing.T) { skipOnAllCopies(t, brokers) })
	t.Run("entries keep their age and can be republished", func(t *testing.T) {
		t.Parallel()
		l, err := brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: geo.CommitLog{Log: "AGES", Queue: geo.SoleQueue, Origin: "eu-west"}, Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}
		checkAgesPreserved(t, atLeader(t, brokers, l))
	})
	t.Run("queues with three copies are fenced while they are written", func(t *testing.T) {
		fencedCopiesAgree(t, brokers)
	})
}

// TestClusterBrokerRestarts is separate because its subtests stop brokers.
func TestClusterBrokerRestarts(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	t.Run("leaf nodes", func(t *testing.T) { checkClusterLeafs(t, brokers) })
	t.Run("readers of a queue that moves", func(t *testing.T) { readersMoveAlong(t, brokers) })
	t.Run("a journal during a broker restart", func(t *testing.T) { journalInACluster(t, brokers) })
	t.Run("all brokers know the leader until quorum is lost", func(t *testing.T) { checkLeaderReports(t, brokers) })
}

// TestClusterQueuesSurviveRestarts has its own clusters, so that it can run in parallel with TestClusterBrokerRestarts.
func TestClusterQueuesSurviveRestarts(t *testing.T) {
	t.Parallel()
	for name, spread := range map[string]geo.Spread{"by a token": {Queues: 3, Key: 2}, "by a header": {Queues: 3, Header: "Customer"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkPinnedQueues(t, openCluster(t), spread)
		})
	}
}

// checkLeaderReports leaves only one broker running.
func checkLeaderReports(t *testing.T, brokers []*Broker) {
	id := geo.CommitLog{Log: "REPORTED", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: id, Replicas: len(brokers)})
	if err != nil {
		t.Fatal(err)
	}
	knownToAll := func(leader *Broker, end geo.Offset) {
		t.Helper()
		for _, b := range brokers {
			await(t, func() bool {
				name, known := b.KnownLeader(id)
				return known && name == leader.Name() && (b == leader || b.Reports().Of(id).End == end)
			})
		}
	}
	l = atLeader(t, brokers, l)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 10))
	knownToAll(l.broker, 10)
	for first := l.broker; l.broker == first; l = atLeader(t, brokers, l) {
		stepDown(first, id)
	}
	appendAll(t, l, logstore.AppenderConfig{Last: 10}, makeEntries(11, 15))
	knownToAll(l.broker, 15)

	for _, b := range brokers {
		if b != l.broker {
			b.Close()
		}
	}
	await(t, func() bool { _, known := l.broker.KnownLeader(id); return !known })
}

// checkFetchLimit checks that only one broker serves a fetch, whichever receives it. Clients drop excess messages.
func checkFetchLimit(t *testing.T, brokers []*Broker) {
	for _, b := range brokers {
		js, err := connect(t, b).JetStream(nats.MaxWait(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		reader, err := js.PullSubscribe("", "", nats.BindStream(orders.Stream()), nats.AckNone())
		if err != nil {
			t.Fatal(err)
		}
		for got := 0; got < 30; got += 10 {
			await(t, func() bool { _, err = reader.Fetch(10); return err == nil }) // a new consumer propagates to the brokers gradually
			info, err := reader.ConsumerInfo()
			if err != nil {
				t.Fatal(err)
			}
			if sent := info.Delivered.Consumer; sent != uint64(got+10) {
				t.Fatalf("%s sent %d entries for requests of %d", b.Name(), sent, got+10)
			}
		}
	}
}

// A duplicate is rejected before its server starts, even if its routes list only the other brokers. It is accepted once
// the original has stopped.
func TestDuplicateBrokerNameIsRejected(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	cfg := brokers[2].cfg
	cfg.Data, cfg.Listen, cfg.LeafListen, cfg.ClusterListen, cfg.Routes = t.TempDir(), "127.0.0.1:0", "", "127.0.0.1:0", cfg.Routes[:2]
	b, err := Open(deadline(t), cfg)
	if !errors.Is(err, embedded.ErrNameInUse) {
		t.Errorf("a second %s: %v", cfg.Name, err)
	}
	if err == nil {
		b.Close()
	}
	if err := brokers[2].Close(); err != nil {
		t.Fatal(err)
	}
	if named, _ := cfg.embedded().HasDuplicate(t.Context()); named {
		t.Errorf("%s has stopped, but is still reported as running", cfg.Name)
	}
	if brokers[2], err = Open(deadline(t), cfg); err != nil {
		t.Fatal(err)
	}
}

// appendDuringStepDowns appends to a replicated replica while its leader repeatedly steps down, and resumes from Extent
// after each failure.
func appendDuringStepDowns(t *testing.T, brokers []*Broker) {
	id := geo.CommitLog{Log: "STEPS", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: id, Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	batch := geo.Offset(1000)
	if testing.Short() {
		batch = 100
	}
	last := 20 * batch
	all := makeEntries(1, last)
	attempts := 0
	for end := geo.Offset(0); end < last; attempts++ {
		if attempts%2 == 1 { // the others may be forwarded
			l = atLeader(t, brokers, l)
		}
		a, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: end})
		if err != nil {
			t.Fatal(err)
		}
		for from := end; from < last && err == nil; from += batch {
			err = a.Append(deadline(t), all[from:min(from+batch, last)])
			if (from/batch)%7 == 3 && attempts < 3 {
				stepDown(brokers[0], id)
			}
		}
		settled := errors.Join(err, a.Settle(deadline(t)))
		a.Close()
		await(t, func() bool {
			e, err := l.Extent(deadline(t))
			end = e.Last
			return err == nil
		})
		if settled == nil && end != last {
			t.Fatalf("settled, but the log ends at %d", end)
		}
	}
	t.Logf("%d appenders", attempts)
	sameEntries(t, readTo(t, l, 1, last), all)
}

// skipOnAllCopies skips more offsets than could be filled individually, as recovery after a power failure must, and
// checks every copy.
func skipOnAllCopies(t *testing.T, brokers []*Broker) {
	const through = 1_000_000_000
	id := geo.CommitLog{Log: "LEAPS", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: id, Replicas: len(brokers)})
	if err != nil {
		t.Fatal(err)
	}
	l = atLeader(t, brokers, l)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 10))
	skip(t, l, 10, through)
	appendAll(t, l, logstore.AppenderConfig{Last: through}, makeEntries(through+1, through+5))
	skip(t, l, through+5, through+8)
	for _, b := range brokers {
		await(t, func() bool {
			has := b.OwnCopies()[id]
			return has.First == 1 && has.Last == through+8 && has.Entries == 15
		})
	}
	sameEntries(t, readTo(t, l, 1, through+5), append(makeEntries(1, 10), makeEntries(through+1, through+5)...))
}

func readAtLaggingFollower(t *testing.T, brokers []*Broker) {
	id := geo.CommitLog{Log: "LAGS", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: id, Replicas: len(brokers)})
	if err != nil {
		t.Fatal(err)
	}
	l = atLeader(t, brokers, l)
	follower := brokers[slices.IndexFunc(brokers, func(b *Broker) bool { return b != l.broker })]
	at := must.Get(follower.Lookup(deadline(t), id))(t)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 3))

	r := must.Get(at.Read(deadline(t), 1, 1<<20))(t)
	defer r.Close()
	sameEntries(t, must.Get(r.NextStored(deadline(t)))(t), makeEntries(1, 3)) // I14
	if entries := must.Get(r.NextStored(deadline(t)))(t); len(entries) > 0 {
		t.Errorf("read %d entries after the last", len(entries))
	}
}

// A broker without a copy reads from the leader, also entries that exceed max_payload together with the reply's framing.
func readWithoutCopy(t *testing.T, brokers []*Broker) {
	id := geo.CommitLog{Log: "REMOTE", Queue: geo.SoleQueue, Origin: "eu-west"}
	l := must.Get(brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: id, Replicas: 1}))(t)
	var other *Broker
	for _, b := range brokers {
		if _, err := b.store.Open(id); err != nil {
			other = b
		}
	}
	all := strangeEntries(500_000)
	n := geo.Offset(len(all))
	all = append(all, makeEntries(n+1, n+3000)...)
	for i := range 4 {
		all[len(all)-5-i].Body = make([]byte, other.MaxPayload()*3/4)
	}
	appendAll(t, l, logstore.AppenderConfig{}, all)
	if err := l.DeleteEntries(deadline(t), []geo.Offset{n + 7}); err != nil {
		t.Fatal(err)
	}
	at := must.Get(other.Lookup(deadline(t), id))(t)
	r := must.Get(at.Read(deadline(t), 1, 16<<20))(t)
	defer r.Close()
	sameEntries(t, upTo(t, r, n+3000), except(all, n+7))

	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if entries, err := r.Next(short); len(entries) > 0 || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("at the end: %d entries, %v", len(entries), err)
	}
	appendAll(t, l, logstore.AppenderConfig{Last: n + 3000}, makeEntries(n+3001, n+3001))
	sameEntries(t, upTo(t, r, n+3001), makeEntries(n+3001, n+3001))
	if info := must.Get(other.api.StreamInfo(deadline(t), id.Stream()))(t); info.State.Consumers > 0 {
		t.Errorf("the stream has %d consumers", info.State.Consumers)
	}

	checked := must.Get(at.Read(deadline(t), n+1, 1<<20))(t)
	defer checked.Close()
	checked.StopAtDamage(noReasons{})
	sameEntries(t, upTo(t, checked, n+6), makeEntries(n+1, n+6))
	_, err := checked.Next(deadline(t))
	if damage, is := errors.AsType[*part.DamageError](err); !is || damage.Offset != n+7 {
		t.Errorf("at a hole without a reason: %v", err)
	}

	if err := l.broker.Remove(deadline(t), id); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Next(deadline(t)); !errors.Is(err, logreader.ErrReader) {
		t.Errorf("after the log was removed: %v", err)
	}
}

// noReasons explains no hole.
type noReasons struct{}

func (noReasons) Explained(context.Context, geo.CommitLog) (geo.Ranges, error) { return nil, nil }
func (noReasons) Suspect(geo.CommitLog, geo.Offset)                            {}

// atLeader returns the log's handle on the broker that leads it.
func atLeader(t *testing.T, brokers []*Broker, l *CommitLog) *CommitLog {
	t.Helper()
	var at *CommitLog
	await(t, func() bool {
		leader, err := l.Leader(deadline(t))
		for _, b := range brokers {
			if err == nil && b.Name() == leader {
				at, err = b.Lookup(deadline(t), l.id)
			}
		}
		return err == nil && at != nil && at.Leads()
	})
	return at
}

// stepDown asks the leader to step down. It ignores the timeout that occurs while there is none.
func stepDown(b *Broker, id geo.CommitLog) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	if b.store.Leads(id) {
		_ = b.store.HandOver(ctx, func(string) bool { return true }, func(int, int) {})
		return
	}
	_ = b.TakeLead(ctx, id)
}
