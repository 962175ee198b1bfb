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

	"geomq/broker/datafolder"
	"geomq/broker/isolation"
	"geomq/broker/placement"
	"geomq/broker/private"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// clusterConfigs are those of three brokers of one region, each told of the others.
func clusterConfigs(t *testing.T) []Config {
	t.Helper()
	const size = 3
	sidebyside.Deploy(t, size) // who is starved loses elections
	var routes []string
	for range size {
		routes = append(routes, geotest.FreePort(t)) // no connection takes it while a broker is closed
	}
	all, log := make([]Config, size), toldOnFailure(t)
	for i := range all {
		all[i] = testConfig(t, "us-east")
		all[i].Name = fmt.Sprintf("us-east-%d", i+1)
		all[i].Log = log.With("broker", all[i].Name)
		all[i].Brokers, all[i].ClusterListen, all[i].Routes = size, routes[i], routes
		all[i].Groups = []string{billing.Name} // as after a restart
	}
	return all
}

// toldOnFailure logs everything, elections among it, for a test that fails.
func toldOnFailure(t *testing.T) *slog.Logger {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		file.Close()
		if t.Failed() {
			text, _ := os.ReadFile(file.Name()) // what there is of it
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

// openBrokers starts brokers side by side, and closes those that are left in the end.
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

// TestBrokersThatAreOpenReachEachOther with all of their accounts, and not only to elect a leader. Those that start at
// once often get in each other's way. Rarely two have not even met by then, and take each other for dead.
func TestBrokersThatAreOpenReachEachOther(t *testing.T) {
	t.Parallel()
	const starts, all = 5, 2 * (server.DEFAULT_ROUTE_POOL_SIZE + 1)
	var early atomic.Int32
	t.Cleanup(func() {
		if early.Load() > 1 {
			t.Errorf("in %d of %d starts a broker is open before it has its connections", early.Load(), starts)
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

// openCluster starts three brokers of one region that has users. All that they say to each other is
// encrypted.
func openCluster(t *testing.T) []*Broker {
	t.Helper()
	identity, cfgs := brokersIdentity(t), clusterConfigs(t)
	for i := range cfgs {
		cfgs[i].Identity, cfgs[i].Verify, cfgs[i].LeafListen = identity, true, geotest.FreePort(t)
		cfgs[i].Users = listed(t, false, users.User{Name: "billing", Password: hashed(t, "pay me")})
	}
	return openBrokers(t, cfgs)
}

// TestACluster shares one cluster among its stories, which have logs of their own: it takes
// seconds to start.
func TestACluster(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	t.Run("all brokers open an origin at once", func(t *testing.T) {
		var all sync.WaitGroup
		for _, b := range brokers {
			all.Go(func() {
				if _, err := b.OpenOrigin(deadline(t), LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		js, err := connect(t, brokers[1]).JetStream()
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
	t.Run("who asks for some entries gets no more", func(t *testing.T) { asManyAsAskedFor(t, brokers) })
	t.Run("each knows the subjects of its Raft groups", func(t *testing.T) { groupsAreHeard(t, brokers) })
	for name, w := range writers {
		if w != chained { // several copies are never written so
			t.Run("a replica while its leader steps down, "+name, func(t *testing.T) { t.Parallel(); stepDowns(t, brokers, name, w) })
		}
	}
	t.Run("copies are made anew while another broker opens the log", func(t *testing.T) { renewedWhileOpened(t, brokers) })
	t.Run("the next leader knows retries of what was written back", func(t *testing.T) { retriesAtTheNextLeader(t, brokers) })
	t.Run("a reader at a lagging follower misses nothing", func(t *testing.T) { readAtLaggingFollower(t, brokers) })
	t.Run("a bucket whose log begins with a gap stops no broker", func(t *testing.T) { bucketAfterGap(t, brokers) })
	t.Run("all copies leave offsets out at once", func(t *testing.T) { copiesLeap(t, brokers) })
	t.Run("entries keep their age, and can be published on", func(t *testing.T) {
		t.Parallel()
		l, err := brokers[0].OpenReplica(deadline(t), ReplicaConfig{ID: geo.CommitLog{Log: "AGES", Queue: geo.SoleQueue, Origin: "eu-west"}, Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}
		keptAsTheyAre(t, atLeader(t, brokers, l))
	})
	t.Run("queues with three copies are fenced while they are written", func(t *testing.T) { t.Parallel(); fencedCopiesAgree(t, brokers) })
}

// TestBrokersOfAClusterStartAgain is apart: each of its stories needs the others' brokers.
func TestBrokersOfAClusterStartAgain(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	t.Run("leaf nodes", func(t *testing.T) { leafsOfACluster(t, brokers) })
	t.Run("readers of a queue that moves", func(t *testing.T) { readersMoveAlong(t, brokers) })
	t.Run("a journal while a broker is started again", func(t *testing.T) { journalInACluster(t, brokers) })
	t.Run("each knows who leads a log, until the majority is gone", func(t *testing.T) { leadsAreReported(t, brokers) })
}

// TestQueuesOfAClusterWhoseBrokersStartAgain has a cluster of its own, so that those stories need not wait.
func TestQueuesOfAClusterWhoseBrokersStartAgain(t *testing.T) {
	t.Parallel()
	for name, spread := range map[string]geo.Spread{"by a token": {Queues: 3, Key: 2}, "by a header": {Queues: 3, Header: "Customer"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			queuesAtHome(t, openCluster(t), spread)
		})
	}
}

// leadsAreReported leaves one broker running.
func leadsAreReported(t *testing.T, brokers []*Broker) {
	id := geo.CommitLog{Log: "REPORTED", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), ReplicaConfig{ID: id, Replicas: len(brokers)})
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
	appendAll(t, l, AppendConfig{}, made(1, 10))
	knownToAll(l.broker, 10)
	for first := l.broker; l.broker == first; l = atLeader(t, brokers, l) {
		depose(first, id)
	}
	appendAll(t, l, AppendConfig{Last: 10}, made(11, 15))
	knownToAll(l.broker, 15)

	for _, b := range brokers {
		if b != l.broker {
			b.Close()
		}
	}
	await(t, func() bool { _, known := l.broker.KnownLeader(id); return !known })
	if !l.broker.server().JetStreamIsStreamLeader(datafolder.AppAccount, id.Stream()) {
		t.Error("the log was taken for led until its leader had stepped down, which takes seconds")
	}
}

// asManyAsAskedFor: one broker answers a request for entries, whichever it is sent to.
// Clients drop what they have no room for.
func asManyAsAskedFor(t *testing.T, brokers []*Broker) {
	for _, b := range brokers {
		js, err := connect(t, b).JetStream()
		if err != nil {
			t.Fatal(err)
		}
		reader, err := js.PullSubscribe("", "", nats.BindStream(orders.Stream()), nats.AckNone())
		if err != nil {
			t.Fatal(err)
		}
		for got := 0; got < 30; got += 10 {
			await(t, func() bool { _, err = reader.Fetch(10); return err == nil }) // brokers hear of a new consumer one by one
			info, err := reader.ConsumerInfo()
			if err != nil {
				t.Fatal(err)
			}
			if sent := info.Delivered.Consumer; sent != uint64(got+10) {
				t.Fatalf("%s has sent %d entries to who asked for %d", b.Name(), sent, got+10)
			}
		}
	}
}

// groupsAreHeard fails when a new version of nats-server has its groups talk at other
// subjects: a broker would then vote on logs whose end it may have lost. Bring package isolation up
// to date.
func groupsAreHeard(t *testing.T, brokers []*Broker) {
	for _, b := range brokers {
		subjects, err := isolation.GroupSubjects(b.cfg.Data)
		if err != nil || len(subjects) == 0 {
			t.Errorf("%s has a copy of a log, and finds the subjects %q, %v", b.Name(), subjects, err)
		}
		for _, subject := range subjects {
			await(t, func() bool { return b.server().SystemAccount().SubscriptionInterest(subject) })
		}
	}
}

// A second broker of a name is refused before its server starts, though it is told of the
// others only; one whose namesake has ended is not.
func TestASecondBrokerOfOneName(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	cfg := brokers[2].cfg
	cfg.Data, cfg.Listen, cfg.LeafListen, cfg.ClusterListen, cfg.Routes = t.TempDir(), "127.0.0.1:0", "", "127.0.0.1:0", cfg.Routes[:2]
	b, err := Open(deadline(t), cfg)
	if !errors.Is(err, ErrNameInUse) {
		t.Errorf("a second %s: %v", cfg.Name, err)
	}
	if err == nil {
		b.Close()
	}
	if err := brokers[2].Close(); err != nil {
		t.Fatal(err)
	}
	if named, _ := cfg.embedded().HasNamesake(t.Context()); named {
		t.Errorf("%s has ended, and would have to wait all the same", cfg.Name)
	}
	if brokers[2], err = Open(deadline(t), cfg); err != nil {
		t.Fatal(err)
	}
}

// stepDowns appends to a replica of three copies while its leader is deposed
// again and again; where that ends the Appender, it goes on from Extent.
func stepDowns(t *testing.T, brokers []*Broker, name string, w writer) {
	id := geo.CommitLog{Log: geo.LogName(fmt.Sprintf("R%d", len(name))), Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), ReplicaConfig{ID: id, Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	l.as(w)
	const last = 20_000
	all := made(1, last)
	attempts := 0
	for end := geo.Offset(0); end < last; attempts++ {
		if w == direct {
			l = atLeader(t, brokers, l)
		}
		a, err := l.Appender(deadline(t), AppendConfig{Last: end, Plain: w == single})
		if err != nil {
			t.Fatal(err)
		}
		for from := end; from < last && err == nil; from += 1000 {
			if err = a.Append(deadline(t), all[from:min(from+1000, last)], true); (from/1000)%7 == 3 && attempts < 3 {
				depose(brokers[0], id)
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

// renewedWhileOpened: after a power cut brokers come back one after the other, and each asks
// for as many copies as are configured, while the first makes them anew.
func renewedWhileOpened(t *testing.T, brokers []*Broker) {
	cfg := LogConfig{ID: geo.CommitLog{Log: "RENEWED", Queue: geo.SoleQueue, Origin: "us-east"}, Topics: []geo.Topic{"renewed.>"}, Replicas: len(brokers), Fenced: true}
	l, err := brokers[0].OpenOrigin(deadline(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	renewed := make(chan error)
	go func() { renewed <- l.RenewCopies(deadline(t)) }()
	await(t, func() bool {
		info, err := brokers[1].api.StreamInfo(deadline(t), cfg.ID.Stream())
		return err == nil && info.Config.Replicas == 1
	})
	if _, err := brokers[1].OpenOrigin(deadline(t), cfg); err != nil {
		t.Fatal(err)
	}
	if err := <-renewed; err != nil {
		t.Fatal(err)
	}
	await(t, func() bool {
		info, err := brokers[1].api.StreamInfo(deadline(t), cfg.ID.Stream())
		return err == nil && placement.Settled(info, len(brokers)) == len(brokers)
	})
}

// copiesLeap leaves out more offsets than could be filled one by one: a region whose brokers
// lost power has to, before its log opens. Every broker's copy is what it should be then.
func copiesLeap(t *testing.T, brokers []*Broker) {
	const through = 1_000_000_000
	id := geo.CommitLog{Log: "LEAPS", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), ReplicaConfig{ID: id, Replicas: len(brokers)})
	if err != nil {
		t.Fatal(err)
	}
	l = atLeader(t, brokers, l)
	appendAll(t, l, AppendConfig{}, made(1, 10))
	skip(t, l, 10, through)
	appendAll(t, l, AppendConfig{Last: through}, made(through+1, through+5))
	skip(t, l, through+5, through+8)
	for _, b := range brokers {
		await(t, func() bool {
			own, err := b.OwnCopies()
			has := own[id].Extent
			return err == nil && has.First == 1 && has.Last == through+8 && has.Entries == 15
		})
	}
	sameEntries(t, readTo(t, l, 1, through+5), append(made(1, 10), made(through+1, through+5)...))
}

func readAtLaggingFollower(t *testing.T, brokers []*Broker) {
	id := geo.CommitLog{Log: "LAGS", Queue: geo.SoleQueue, Origin: "eu-west"}
	l, err := brokers[0].OpenReplica(deadline(t), ReplicaConfig{ID: id, Replicas: len(brokers)})
	if err != nil {
		t.Fatal(err)
	}
	l = atLeader(t, brokers, l)
	follower := brokers[slices.IndexFunc(brokers, func(b *Broker) bool { return b != l.broker })]
	var raft server.RaftNode
	await(t, func() bool {
		stream, err := private.StreamOf(follower.server(), datafolder.AppAccount, id.Stream())
		if err == nil {
			raft, err = stream.Raft()
		}
		return err == nil && raft != nil && raft.Current() && raft.PauseApply() == nil
	})
	defer raft.ResumeApply()
	appendAll(t, l, AppendConfig{}, made(1, 3))

	var r *Reader
	await(t, func() bool { // the cluster places consumers at random
		if r != nil {
			r.Close()
		}
		if r, err = l.Read(deadline(t), 1, 1<<20); err != nil {
			t.Fatal(err)
		}
		pending := r.Pending()
		entries, _ := r.TryNext()
		return pending == 0 && len(entries) == 0
	})
	defer r.Close()
	short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if entries, err := r.NextStored(short); err == nil {
		t.Fatalf("I14: the log seems to end after %d of 3 entries", len(entries))
	}
	raft.ResumeApply()
	read := 0
	for more := true; more; {
		entries, err := r.NextStored(deadline(t))
		if err != nil {
			t.Fatal(err)
		}
		read, more = read+len(entries), len(entries) > 0
	}
	if read != 3 {
		t.Errorf("read %d entries, want 3", read)
	}
}

// atLeader is a log as the broker that leads it has it.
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
		return err == nil && at != nil && writesItself(at)
	})
	return at
}

// writesItself tells whether Appenders write the log by the server's own functions.
func writesItself(l *CommitLog) bool {
	_, err := private.WriterOf(l.broker.server(), datafolder.AppAccount, l.id.Stream())
	return err == nil
}

// depose makes the leader step down; while there is none, nobody answers.
func depose(b *Broker, id geo.CommitLog) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_ = b.api.Call(ctx, "STREAM.LEADER.STEPDOWN."+id.Stream(), nil, nil)
}
