//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/copies"
)

// resizeLab changes the size of us-east as docs/operating.md describes.
type resizeLab struct {
	*Regions
	t *testing.T
}

func startResizeLab(t *testing.T, brokers int, mode configs.Mode) resizeLab {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, Configure: func(c *configs.Config) {
		c.Gossip.Key = "MDEyMzQ1Njc4OWFiY2RlZg=="
		c.Link.Via = nil
		c.Logs[0].Key.Token = 3
		c.Logs[0].Queues = 4
		c.Logs[0].View = true
		if c.Broker.Clustered() {
			c.Logs[0].Mode = mode
		}
	}})
	return resizeLab{r, t}
}

// expect runs a command until it exits with code, and its output contains text.
func (l resizeLab) expect(code int, text, command string) (out string) {
	l.t.Helper()
	testkit.Await(l.t, 90*time.Second, func(context.Context) error {
		var got int
		out, got = testkit.Run(l.t, append(strings.Fields(command), "--admin", l.admin("eu-west"))...)
		if (got != code && code != anyCode) || !strings.Contains(out, text) {
			return fmt.Errorf("geomq %s exits with %d, want %d and %q:\n%s", command, got, code, text, out)
		}
		return nil
	})
	return out
}

const anyCode, refusedCode = -1, 5

// operate runs an operation, which must succeed at the first attempt.
func (l resizeLab) operate(command string) {
	l.t.Helper()
	mustRun(l.t, append(strings.Fields(command), "--yes", "--admin", l.admin("eu-west"))...)
}

func (l resizeLab) stop(node string) {
	s := l.site(l.t, node)
	s.up = false
	s.process.Interrupt()
}

func (l resizeLab) configOf(node string) *configs.Config {
	c, err := configs.Load(l.site(l.t, node).config)
	must.NoError(l.t, err)
	return c
}

func (l resizeLab) forget(node string) {
	l.sites = slices.DeleteFunc(l.sites, func(s *site) bool { return s.Name == node })
}

// stopWithBrokers stops a node, and changes its broker.brokers.
func (l resizeLab) stopWithBrokers(node string, brokers int) {
	l.stop(node)
	c := l.configOf(node)
	c.Broker.Brokers = brokers
	testkit.WriteConfig(l.t, l.site(l.t, node).config, c)
}

func (l resizeLab) expectRefusedStart(config, procedure string) {
	l.t.Helper()
	node := testkit.Start(l.t, "server", "-c", config)
	node.Wait(l.t, 30*time.Second)
	if node.ExitCode() != 1 || !strings.Contains(node.Output(), procedure) {
		l.t.Fatalf("exit code %d, want 1 and a reference to %q:\n%s", node.ExitCode(), procedure, node.Output())
	}
}

// verifyBrokers expects that many equal copies of each part in us-east.
func (l resizeLab) verifyBrokers(want int) {
	l.t.Helper()
	testkit.Await(l.t, 2*time.Minute, func(context.Context) error {
		var report struct{ Logs []copies.Verification }
		out := l.expect(0, "", "verify --brokers --json "+Log)
		must.NoError(l.t, json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &report))
		for _, part := range report.Logs {
			read := slices.DeleteFunc(part.Brokers, func(c copies.BrokerCopy) bool { return c.Region != "us-east" || !c.Read })
			if len(read) != want {
				return fmt.Errorf("%s was read at %v, want %d brokers", part.Stream, read, want)
			}
		}
		return nil
	})
}

func (l resizeLab) expectThreeReplicas(js jetstream.JetStream, names ...string) {
	l.t.Helper()
	for _, name := range names {
		testkit.Await(l.t, time.Minute, func(ctx context.Context) error {
			stream, err := js.Stream(ctx, name)
			if err == nil && stream.CachedInfo().Config.Replicas != 3 {
				err = fmt.Errorf("%s has %d replicas", name, stream.CachedInfo().Config.Replicas)
			}
			return err
		})
	}
}

// consume acknowledges n messages, and returns their bodies.
func (l resizeLab) consume(js jetstream.JetStream, stream string, n int) (bodies []string) {
	l.t.Helper()
	testkit.Await(l.t, time.Minute, func(ctx context.Context) error {
		consumer, err := js.Consumer(ctx, stream, "reader")
		for err == nil && len(bodies) < n {
			var m jetstream.Msg
			if m, err = consumer.Next(jetstream.FetchMaxWait(3 * time.Second)); err == nil {
				bodies = append(bodies, string(m.Data()))
				err = m.DoubleAck(ctx)
			}
		}
		return err
	})
	return bodies
}

// fill publishes three messages to a stream, of which its consumer "reader" processes the first.
func (l resizeLab) fill(js jetstream.JetStream, stream, subject string) {
	for _, body := range []string{"a", "b", "c"} {
		testkit.Await(l.t, time.Minute, func(ctx context.Context) error {
			_, err := js.Publish(ctx, subject, []byte(body), jetstream.WithMsgID(body))
			return err
		})
	}
	testkit.Await(l.t, time.Minute, func(ctx context.Context) error {
		_, err := js.CreateOrUpdateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: "reader", FilterSubject: subject})
		return err
	})
	l.consume(js, stream, 1)
}

func (l resizeLab) expectRest(js jetstream.JetStream, stream string) {
	l.t.Helper()
	if got := l.consume(js, stream, 2); !slices.Equal(got, []string{"b", "c"}) {
		l.t.Errorf("the consumer of %s continues with %q, want b and c", stream, got)
	}
}

// createStreamAt creates and fills a client's stream. Unless node is empty, its placement requires that broker.
func (l resizeLab) createStreamAt(js jetstream.JetStream, node string) (name string) {
	cfg := jetstream.StreamConfig{Name: "OWN"}
	if node != "" {
		cfg.Placement = &jetstream.Placement{Tags: logdef.PlacementAt(node).Tags}
	}
	testkit.Await(l.t, time.Minute, func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, cfg)
		return err
	})
	l.fill(js, cfg.Name, cfg.Name)
	return cfg.Name
}

// write publishes until the returned function is called, which then checks all regions for the acknowledged messages.
func (l resizeLab) write(js jetstream.JetStream) (check func()) {
	ctx, stop := context.WithCancel(l.t.Context())
	written := make(chan writtenKeys, 1)
	go func() { written <- writeKeys(ctx, js) }()
	return func() {
		stop()
		all := <-written
		l.t.Logf("%d messages acknowledged, longest pause %s", all.count(), all.pause)
		for _, region := range l.All() {
			checkLocalCopies(l.t, region, all)
		}
	}
}

// One broker is evacuated, and another is lost. The remaining three tolerate a further failure.
func TestSlowClusterShrinksFromFiveBrokersToThree(t *testing.T) {
	l := startResizeLab(t, 5, configs.ModeSync)
	js := connect(t, l.site(t, "us-east-1").Region)
	l.fill(js, Log, "orders.kept.1")
	own := l.createStreamAt(js, "us-east-5")
	l.expect(0, "", "bucket create conf --yes --home us-east")
	l.bucket(t, "us-east")
	l.expect(refusedCode, "is still running", "broker remove us-east-5 --yes")
	l.expect(refusedCode, "requires us-east-5", "broker evacuate us-east-5 --yes")
	_, err := js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: own})
	must.NoError(l.t, err)

	l.stopWithBrokers("us-east-5", 4)
	l.expectRefusedStart(l.site(t, "us-east-5").config, "removing a broker")
	l.expect(refusedCode, own+" of account APP has no leader", "broker remove us-east-5 --yes")
	l.stopWithBrokers("us-east-5", 5)
	l.Restart(t, "us-east-5")

	check := l.write(js)
	l.operate("broker evacuate us-east-5")
	l.stop("us-east-5")
	l.operate("broker remove us-east-5")
	l.forget("us-east-5")
	check()
	l.expectRest(js, own)
	testkit.Await(t, time.Minute, func(context.Context) error {
		if out := l.expect(anyCode, "has 4 members, but broker.brokers is 5", "status"); strings.Contains(out, "us-east-5") {
			return fmt.Errorf("the status names the removed broker:\n%s", out)
		}
		return nil
	})
	must.NoError(l.t, js.DeleteStream(t.Context(), own)) // it may have moved to the broker that is lost next

	l.Kill(t, "us-east-4")
	l.expect(0, "has 3 brokers", "broker remove us-east-4 --region us-east --yes")
	l.forget("us-east-4")
	l.expect(refusedCode, "a cluster needs 3 brokers", "broker evacuate us-east-3 --yes")
	for _, node := range l.Nodes("us-east") {
		l.stopWithBrokers(node, 3)
		l.Restart(t, node)
	}
	l.verifyBrokers(3)
	l.expect(0, "", "status")
	l.expectThreeReplicas(js, Log+"@all", "KV_conf")

	l.Kill(t, "us-east-3")
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: fmt.Sprint("NEW", time.Now().UnixNano())})
		return err
	})
	l.expectRest(js, Log)
	l.fill(js, Log+"@all", "orders.kept.1") // the merged view was created with five replicas
	l.expect(1, "not read: us-east-3", "verify --brokers "+Log)
}

func TestSlowEvacuationMovesUnreplicatedQueues(t *testing.T) {
	l := startResizeLab(t, 4, configs.ModeMultiMaster)
	check := l.write(connect(t, l.site(t, "us-east-1").Region))
	l.operate("broker evacuate us-east-4")
	l.stop("us-east-4")
	l.operate("broker remove us-east-4")
	l.forget("us-east-4")
	check()
	l.verifyBrokers(1)
	js := connect(t, l.All()[0])
	for key := range 20 {
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			_, err := js.Publish(ctx, fmt.Sprint("orders.after.", key), nil)
			return err
		})
	}
}

func TestSlowMemberThatDoesNotExistIsReportedAndRemoved(t *testing.T) {
	l := startResizeLab(t, 3, configs.ModeSync)
	added := l.add(t, "us-east")
	l.Kill(t, added)
	l.forget(added)
	l.expect(anyCode, "geomq broker remove us-east-4 --region us-east", "status")
	l.expect(0, "has 3 brokers", "broker remove us-east-4 --region us-east --yes")
	l.expect(refusedCode, "has been removed already", "broker remove us-east-4 --region us-east --yes")
	l.expect(0, "", "status")
}

func TestSlowNewDiskRejoinsAfterKeyRotation(t *testing.T) {
	l := startResizeLab(t, 3, configs.ModeSync)
	l.fill(connect(t, l.All()[0]), Log, "orders.kept.1")
	for _, s := range l.sites {
		l.Kill(t, s.Name)
		c := l.configOf(s.Name)
		c.Gossip.Key = "ZmVkY2JhOTg3NjU0MzIxMA=="
		testkit.WriteConfig(t, s.config, c)
	}
	// The first broker with a new disk starts before its peers, and the second while they run.
	l.Wipe(t, "us-east-1")
	l.Launch(t, "us-east-1")
	testkit.Await(t, time.Minute, func(context.Context) error {
		if !strings.Contains(l.Output(t, "us-east-1"), "connect to route") {
			return fmt.Errorf("its server has not started")
		}
		return nil
	})
	for _, s := range l.sites[1:] {
		s.launch(t)
	}
	l.sites[0].awaitReady(t)
	l.verifyBrokers(3)

	l.stop("us-east-2")
	l.Wipe(t, "us-east-2")
	l.Restart(t, "us-east-2")
	l.verifyBrokers(3)
	l.expectRest(connect(t, l.site(t, "us-east-2").Region), Log)
	if out := l.Output(t, "us-east-3"); strings.Contains(out, "secret-request") {
		t.Errorf("a request for the secret is logged as an error:\n%s", out)
	}
}

func TestSlowVerifyFindsCorruptCopyOfFollower(t *testing.T) {
	l := startResizeLab(t, 3, configs.ModeSync)
	js := connect(t, l.All()[0])
	var ack *jetstream.PubAck
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		ack, err = js.Publish(ctx, "orders.kept.1", []byte("original"))
		return err
	})
	l.operate("broker drain us-east-2")
	l.verifyBrokers(3)
	storetest.Corrupt(t, l.site(t, "us-east-2").data, must.Get(geo.ParseCommitLog(ack.Stream))(t), geo.Offset(ack.Sequence))
	l.expect(0, "; not read: ", "verify --brokers=false "+ack.Stream)
	l.expect(1, "DIFFERENT", "verify "+ack.Stream)

	// The repair replaces the log's only chunk. The copy must accept further messages, and survive a kill.
	l.verifyBrokers(3)
	l.fill(js, Log, "orders.kept.1")
	l.verifyBrokers(3)
	l.Kill(t, "us-east-2")
	l.Restart(t, "us-east-2")
	l.verifyBrokers(3)
}

func TestSlowSingleBrokerGrowsToCluster(t *testing.T)  { growToCluster(t, 1) }
func TestSlowMasterAndSlaveGrowToCluster(t *testing.T) { growToCluster(t, 2) }

func growToCluster(t *testing.T, brokers int) {
	l := startResizeLab(t, brokers, "")
	js := connect(t, l.All()[0])
	l.fill(js, Log, "orders.kept.1")
	consumed := []string{Log}
	home := "eu-west"
	if brokers == 1 { // a master has neither buckets nor clients' streams of its own
		home = "us-east"
		consumed = append(consumed, l.createStreamAt(js, ""))
	}
	l.expect(0, "", "bucket create conf --yes --home "+home)
	bucket := l.bucket(t, "us-east")
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, err := bucket.PutString(ctx, "color", "red")
		return err
	})
	l.verifyBrokers(brokers)

	backups := t.TempDir()
	l.expect(0, "", "region drain us-east --yes")
	mustRun(t, "backup", backups, "--region", "us-east", "--admin", l.admin("eu-west"))
	cluster := l.replaceByCluster()
	restore := []string{"restore", backups, "--rejoin"}
	for _, s := range cluster {
		restore = append(restore, "-c", s.config)
	}
	mustRun(t, restore...)
	for _, s := range cluster {
		s.launch(t)
	}
	l.sites = append(cluster, l.sites...)
	l.AwaitFailover(t, 2*time.Minute, "us-east", "us-east", "eu-west")
	l.verifyBrokers(3)
	l.expect(anyCode, possibleLoss, "status")
	testkit.Await(t, time.Minute, func(context.Context) error {
		out, code := testkit.Run(t, "status", "--admin", l.admin("eu-west"))
		if code != 0 {
			acceptReportedLoss(t, out, l.admin("eu-west"))
			return fmt.Errorf("status: %s", out)
		}
		return nil
	})

	js = connect(t, l.All()[0])
	for _, stream := range consumed {
		l.expectRest(js, stream)
	}
	l.expectThreeReplicas(js, Log+"@all", "KV_conf")
	mirror, err := js.Stream(t.Context(), "KV_conf")
	must.NoError(l.t, err)
	l.Kill(t, mirror.CachedInfo().Cluster.Leader)
	bucket = l.bucket(t, "us-east")
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if e, err := bucket.Get(ctx, "color"); err != nil || string(e.Value()) != "red" {
			return fmt.Errorf("the bucket has %v: %w", e, err)
		}
		if _, err := bucket.PutString(ctx, "size", "3"); err != nil {
			return err
		}
		_, err := js.Publish(ctx, "orders.kept.1", nil)
		return err
	})
}

// replaceByCluster stops the nodes of us-east, and configures three brokers with empty directories.
func (l resizeLab) replaceByCluster() (cluster []*site) {
	old := l.Nodes("us-east")
	var all []*configs.Config
	var routes []string
	for i := range 3 {
		c := l.configOf(old[0])
		c.Node = fmt.Sprint("us-east-", i+1)
		c.Gossip.Join = []string{l.site(l.t, "eu-west").gossip}
		c.Listen.Gateway = ""
		c.Broker.Nodes = nil
		c.Broker.Witness = ""
		c.Broker.Brokers = 3
		c.Logs[0].Mode = configs.ModeSync
		testkit.ReservePorts(l.t, c)
		all = append(all, c)
		routes = append(routes, c.Listen.Cluster)
	}
	for _, node := range old {
		l.stop(node)
		l.forget(node)
	}
	for i, c := range all {
		c.Broker.Routes = slices.Delete(slices.Clone(routes), i, i+1)
		l.expectRefusedStart(writeConfig(l.t, c, c.Node).config, "growing to a cluster") // on the old directory
		c.Data = filepath.Join(l.t.TempDir(), c.Node)
		cluster = append(cluster, writeConfig(l.t, c, c.Node))
	}
	return cluster
}
