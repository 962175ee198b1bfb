package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/access"
	"geomq/broker/server/datadir"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/saved"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node"
	"geomq/internal/node/operations/export"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
	"geomq/internal/tool/restoring"
	"geomq/mirror/verify"
)

// region is a node that runs in this process.
type region struct {
	*node.Node
	cfg  *configs.Config
	js   jetstream.JetStream
	stop func()
}

func start(t testing.TB, cfg *configs.Config) *region {
	t.Helper()
	return startAll(t, []*configs.Config{cfg})[0]
}

// startAll starts nodes and waits until they are ready.
func startAll(t testing.TB, cfgs []*configs.Config) (all []*region) {
	t.Helper()
	var runners []*dev.Runner
	for _, cfg := range cfgs {
		r, runner := &region{cfg: cfg}, dev.Start(context.Background(), cfg, node.Options{Version: "test", Log: testkit.Log(t)})
		r.stop = func() {
			if r.js != nil {
				r.js.Conn().Close()
			}
			if err := runner.Stop(); err != nil {
				t.Error(err)
			}
		}
		t.Cleanup(r.stop)
		all, runners = append(all, r), append(runners, runner)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for i, r := range all {
		r.Node = must.Get(runners[i].AwaitReady(ctx))(t)
		r.js = must.Get(testkit.JetStream(must.Get(testkit.Connect(r.NATS()))(t)))(t)
	}
	return all
}

// singleRegion returns the configuration of a one-region deployment.
func singleRegion(t testing.TB) *configs.Config {
	return regionConfigs(t, lab.Topology{})[0]
}

// regionConfigs configures the nodes of us-east.
func regionConfigs(t testing.TB, topology lab.Topology) []*configs.Config {
	topology.Regions = []geo.Region{"us-east"}
	cfgs := testkit.Configs(t, topology)
	for _, cfg := range cfgs {
		cfg.Listen.NATS, cfg.Listen.Admin = "127.0.0.1:0", "127.0.0.1:0" // tests run copies of a configuration
		cfg.Gossip.Join, cfg.Gossip.Key = []string{cfgs[0].Listen.Gossip}, "MDEyMzQ1Njc4OWFiY2RlZg=="
		cfg.Gossip.OtherKeys = []configs.GossipKey{"c2l4dGVlbiBieXRlcyBvaw=="}
		cfg.Broker.OpenWait = time.Second
		cfg.FillDefaults()
	}
	return cfgs
}

func (r *region) publish(t *testing.T, first, last int) {
	t.Helper()
	for i := first; i <= last; i++ {
		must.Get(r.js.PublishMsgAsync(&nats.Msg{Subject: fmt.Sprintf("orders.%d", i%7), Data: fmt.Appendf(nil, "order %d", i), Header: nats.Header{"Number": {fmt.Sprint(i)}}}))(t)
		if i%1000 != 0 && i != last {
			continue
		}
		select {
		case <-r.js.PublishAsyncComplete():
		case <-time.After(time.Minute):
			t.Fatal("no acks")
		}
	}
}

// as connects as the given user.
func (r *region) as(t *testing.T, user string) jetstream.JetStream {
	t.Helper()
	nc := must.Get(nats.Connect(r.NATS(), nats.UserInfo(user, "secret"), nats.Timeout(time.Minute)))(t)
	t.Cleanup(nc.Close)
	return must.Get(testkit.JetStream(nc))(t)
}

// work consumes n messages as the group BILLING, and returns the last offset.
func (r *region) work(t *testing.T, n int) (last uint64) {
	t.Helper()
	var member jetstream.Consumer
	await(t, "the group has its consumer", func() (there bool) {
		c, err := r.js.Consumer(t.Context(), "ORDERS@us-east", "BILLING")
		member = c
		return err == nil
	})
	for range n {
		m := must.Get(member.Next(jetstream.FetchMaxWait(time.Minute)))(t)
		if err := m.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
		last = must.Get(m.Metadata())(t).Sequence.Stream
	}
	return last
}

func (r *region) source(t testing.TB) *backup.Nodes {
	return &backup.Nodes{Client: must.Get(apiclient.NewClient(r.Admin()))(t)}
}

func openStore(t testing.TB, path string) store.Store {
	return must.Get(store.Open(t.Context(), path))(t)
}

func (r *region) backUp(t testing.TB, to string, keep int) *backup.Index {
	t.Helper()
	in := openStore(t, to)
	index := must.Get(backup.Make(t.Context(), backup.Config{Source: r.source(t), Store: in, Keep: keep}))(t)
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	return index
}

// copyOf restores a backup beside the deployment, and requires a result without differences.
func copyOf(t testing.TB, dir, at string, index *backup.Index) *configs.Config {
	t.Helper()
	cfg, differences, err := restoring.Standalone(t.Context(), dir, restoring.Config{Store: openStore(t, at), Index: index})
	if err != nil || len(differences) > 0 {
		t.Fatalf("restore: %v, differences %v", err, differences)
	}
	return cfg
}

func check(t testing.TB, at string, index *backup.Index) *backup.Report {
	t.Helper()
	return must.Get(backup.Check(t.Context(), openStore(t, at), index, nil))(t)
}

// TestStandaloneCopyIsCompleteAndIsolated backs up a running region twice, and restores a copy beside it.
func TestStandaloneCopyIsCompleteAndIsolated(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	cfg := singleRegion(t)
	cfg.UsersFile = filepath.Join(t.TempDir(), "users.yaml")
	listed := fmt.Sprintf("unlisted: allow\nusers:\n  - {name: buyer, password: %q, team: shop}\n  - {name: guest, password: %[1]q, admin: operate}\nteams:\n  - {name: shop, read: [ORDERS]}\n", must.Get(users.Hash("secret"))(t))
	if err := os.WriteFile(cfg.UsersFile, []byte(listed), 0o600); err != nil {
		t.Fatal(err)
	}
	live := start(t, cfg)
	live.publish(t, 1, 3000)
	cart := must.Get(live.as(t, "buyer").CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "cart"}))(t)
	must.Get(cart.PutString(t.Context(), "item", "book"))(t)
	reader := must.Get(live.js.CreateConsumer(t.Context(), "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "reader", AckPolicy: jetstream.AckExplicitPolicy}))(t)
	batch := must.Get(reader.Fetch(10))(t)
	for m := range batch.Messages() {
		if err := m.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	bucket := must.Get(live.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "conf"}))(t)
	must.Get(bucket.PutString(t.Context(), "color", "red"))(t)
	client := must.Get(apiclient.NewClient(live.Admin()))(t)
	must.Get(client.Do(t.Context(), api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 100}, nil))(t)
	awaitSeals(t, live, "ORDERS@us-east", 2048)
	if got := live.work(t, 20); got != 20 {
		t.Fatalf("the group has processed up to %d", got)
	}
	guest := must.Get(apiclient.Login{User: "guest", Password: "secret"}.Client(live.Admin(), nil))(t)
	if _, err := (&backup.Nodes{Client: guest}).Region(t.Context()); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("a user without the admin role can take a backup: %v", err)
	}

	at := t.TempDir()
	first := live.backUp(t, at, 0)
	if r := check(t, at, first); len(r.Damage) > 0 || r.Sealed != 2 {
		t.Errorf("%+v", r)
	}
	must.Get(client.Do(t.Context(), api.DeleteRequest{Log: "ORDERS@us-east", Offsets: geo.Ranges{{First: 5, Last: 6}}}, nil))(t)
	live.publish(t, 3001, 3010)
	must.Get(bucket.PutString(t.Context(), "color", "blue"))(t)
	second := live.backUp(t, at, 0)
	if second.Written > first.Written/10 {
		t.Errorf("%d bytes were read again of %d", second.Written, first.Written)
	}
	if r := check(t, at, second); len(r.Damage) > 0 || r.Sealed != 2 {
		t.Errorf("%+v", r)
	}

	to := t.TempDir()
	cfg = copyOf(t, to, at, second)
	written := string(second.Region.Files[saved.Configuration])
	if cfg.Gossip.Key == "" || !strings.Contains(written, "ORDERS") || strings.Contains(written, string(live.cfg.Gossip.Key)) || strings.Contains(written, string(live.cfg.Gossip.OtherKeys[0])) {
		t.Errorf("the copy has no key of its own, or the backup has one of the deployment:\n%s", written)
	}
	again := start(t, cfg)
	stream := must.Get(again.js.Stream(t.Context(), "ORDERS@us-east"))(t)
	for _, offset := range []uint64{1, 4, 7, 1024, 3000, 3010} {
		m := must.Get(stream.GetMsg(t.Context(), offset))(t)
		was := must.Get(must.Get(live.js.Stream(t.Context(), "ORDERS@us-east"))(t).GetMsg(t.Context(), offset))(t)
		if string(m.Data) != fmt.Sprintf("order %d", offset) || !m.Time.Equal(was.Time) || m.Header.Get("Number") != fmt.Sprint(offset) {
			t.Errorf("offset %d has %v", offset, m)
		}
	}
	if _, err := stream.GetMsg(t.Context(), 5); err == nil {
		t.Error("a deleted entry is back")
	}
	if e := must.Get(must.Get(again.js.KeyValue(t.Context(), "conf"))(t).Get(t.Context(), "color"))(t); string(e.Value()) != "blue" || e.Revision() != 2 {
		t.Errorf("the key has %q at revision %d", e.Value(), e.Revision())
	}
	next := must.Get(must.Get(must.Get(again.js.Consumer(t.Context(), "ORDERS@us-east", "reader"))(t).Next())(t).Metadata())(t)
	if next.Sequence.Stream != 11 {
		t.Errorf("the consumer resumes at %d", next.Sequence.Stream)
	}
	if got := again.work(t, 1); got != 21 {
		t.Errorf("the group resumes at %d", got)
	}
	if e := must.Get(must.Get(again.as(t, "buyer").KeyValue(t.Context(), "cart"))(t).Get(t.Context(), "item"))(t); string(e.Value()) != "book" {
		t.Errorf("the team's bucket has %q", e.Value())
	}
	if ack := must.Get(again.js.Publish(t.Context(), "orders.1", nil))(t); ack.Sequence <= 3010 {
		t.Errorf("the copy's log continues at %d", ack.Sequence)
	}
	if _, _, err := restoring.Standalone(t.Context(), to, restoring.Config{Store: openStore(t, at), Index: second}); !errors.Is(err, restoring.ErrNotEmpty) {
		t.Errorf("a second copy in the same place: %v", err)
	}
	if _, err := restoring.Into(t.Context(), restoring.Config{Store: openStore(t, at), Index: second, Rejoin: true}, live.cfg); !errors.Is(err, datadir.ErrDataInUse) {
		t.Errorf("restoring into the directory of a running node: %v", err)
	}
	expectIsolated(t, live, again)
}

// expectIsolated checks that two deployments reject each other, although each is configured to join the other.
func expectIsolated(t *testing.T, live, again *region) {
	t.Helper()
	for _, r := range []*region{live, again} {
		r.stop()
	}
	live.cfg.Gossip.Join, again.cfg.Gossip.Join = []string{again.cfg.Listen.Gossip}, []string{live.cfg.Listen.Gossip}
	live, again = start(t, live.cfg), start(t, again.cfg)
	for _, pair := range [][2]*region{{live, again}, {again, live}} {
		one, other := pair[0], pair[1]
		secret := must.Get(other.cfg.Gossip.Key.Derived())(t)
		if nc, err := testkit.Connect(one.NATS(), nats.UserInfo(access.Link, broker.LinkPassword(secret))); err == nil {
			nc.Close()
			t.Error("one deployment accepts a link from the other")
		}
		client := must.Get(apiclient.NewClient(one.Admin()))(t)
		await(t, "the status reports the rejected gossip", func() bool {
			st := must.Get(client.Status(t.Context(), api.ScopeAll))(t)
			if n := len(st.Regions[0].Nodes); n != 1 {
				t.Fatalf("%d nodes are one region", n)
			}
			return slices.ContainsFunc(st.Verdict.Troubles, func(problem api.Problem) bool { return strings.Contains(fmt.Sprint(problem), "rejects gossip") })
		})
	}
}

// failing is a source that fails in the middle of a stream.
type failing struct {
	*backup.Nodes
	in string
}

func (f *failing) Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error) {
	body, err := f.Nodes.Messages(ctx, s, r)
	if err != nil || s.Name != f.in {
		return body, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.LimitReader(body, 100), body}, nil
}

// TestInterruptedAndCorruptBackups checks that an interrupted backup leaves no index and is resumed, and that a corrupt
// one is detected and not restored.
func TestInterruptedAndCorruptBackups(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	live := start(t, singleRegion(t))
	live.publish(t, 1, 1500)
	at := t.TempDir()
	whole := live.backUp(t, at, 0)
	live.publish(t, 1501, 9000)
	must.Get(live.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "STOCK", Subjects: []string{"stock"}}))(t)
	must.Get(live.js.Publish(t.Context(), "stock", []byte("of a client's own stream, which comes behind ORDERS")))(t)

	cut := &failing{Nodes: live.source(t), in: "STOCK"}
	if x, err := backup.Make(t.Context(), backup.Config{Source: cut, Store: openStore(t, at)}); err == nil {
		t.Fatalf("a backup that was cut off is there: %v", x)
	}
	if all := must.Get(backup.List(t.Context(), openStore(t, at)))(t); len(all) != 1 || len(check(t, at, whole).Damage) > 0 {
		t.Fatalf("the earlier backup has changed: %v", all)
	}
	taken := live.backUp(t, at, 1)
	if _, bytes := taken.Totals(); taken.Written > bytes/2 {
		t.Errorf("%d of %d bytes were read again", taken.Written, bytes)
	}
	if r := check(t, at, taken); len(r.Damage) > 0 || r.Messages < 9000 {
		t.Errorf("%+v", r)
	}
	if all := must.Get(backup.List(t.Context(), openStore(t, at)))(t); len(all) != 1 || all[0].ID != taken.ID {
		t.Errorf("%v were kept", all)
	}

	file := filepath.Join(at, largest(taken))
	bytes := must.Get(os.ReadFile(file))(t)
	bytes[len(bytes)/2] ^= 1
	if err := os.WriteFile(file, bytes, 0o600); err != nil {
		t.Fatal(err)
	}
	if r := check(t, at, taken); len(r.Damage) == 0 || !strings.Contains(r.Damage[0], "messages") {
		t.Errorf("the damage isn't found: %+v", r)
	}
	to := t.TempDir()
	if _, _, err := restoring.Standalone(t.Context(), to, restoring.Config{Store: openStore(t, at), Index: taken}); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("a damaged backup is restored: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(to, "us-east", "data", "jetstream")); len(left) > 0 {
		t.Error("a part of it is left")
	}
	if r := check(t, at, live.backUp(t, at, 1)); len(r.Damage) > 0 {
		t.Errorf("the next backup reuses corrupt data: %v", r.Damage)
	}
	if err := backup.Prune(t.Context(), openStore(t, at), "us-east", taken.Region.Deployment, 1, time.Now().AddDate(0, 1, 0)); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(at, "damaged", "data", "*", "*")); len(left) > 0 {
		t.Errorf("damage markers %v remain for objects that no backup references", left)
	}
}

// altering is a source that returns a log with one changed body, like a node that has not found the damage yet.
type altering struct {
	*backup.Nodes
	stream string
	offset geo.Offset
}

func (a altering) Messages(ctx context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error) {
	body, err := a.Nodes.Messages(ctx, s, r)
	if err != nil || s.Name != a.stream {
		return body, err
	}
	defer body.Close()
	var altered bytes.Buffer
	w := export.NewFrameWriter(&altered)
	for messages, readErr := range export.ReadFrames(body) {
		for i := range messages {
			if messages[i].Offset == a.offset {
				messages[i].Body = []byte("altered")
			}
			err = errors.Join(err, w.Add(&messages[i]))
		}
		err = errors.Join(err, readErr)
	}
	return io.NopCloser(&altered), errors.Join(err, w.Close())
}

func TestBackupDoesNotReuseMessagesThatContradictTheirSeal(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	live := start(t, singleRegion(t))
	live.publish(t, 1, 1500)
	awaitSeals(t, live, "ORDERS@us-east", 1024)
	at := t.TempDir()
	wrong := must.Get(backup.Make(t.Context(), backup.Config{Source: altering{live.source(t), "ORDERS@us-east", 7}, Store: openStore(t, at)}))(t)
	if r := check(t, at, wrong); len(r.Damage) != 1 {
		t.Fatalf("got the damage %q, want one block", r.Damage)
	}
	next := live.backUp(t, at, 0)
	if r := check(t, at, next); len(r.Damage) > 0 {
		t.Errorf("the next backup is damaged too: %v", r.Damage)
	}

	// An earlier release could write an index with more messages than its segments.
	log := &next.Streams[slices.IndexFunc(next.Streams, func(s backup.Stream) bool { return s.Name == "ORDERS@us-east" })]
	log.Last, log.Messages = log.Last+1, log.Messages+1
	_, restored, err := restoring.Standalone(t.Context(), t.TempDir(), restoring.Config{Store: openStore(t, at), Index: next})
	if err != nil || len(restored) != 1 || !restored[0].Unexpected || !strings.Contains(restored[0].Text, "1500 of its 1501 messages") {
		t.Errorf("the restore of an incomplete backup returned %v, %v", restored, err)
	}
}

func largest(x *backup.Index) string {
	var found backup.Segment
	for _, s := range x.Streams {
		for _, segment := range s.Segments {
			if segment.Size > found.Size {
				found = segment
			}
		}
	}
	return found.Object
}

// TestLostRegionIsRestoredAndCatchesUp restores an old backup while another region has newer entries. No offset is
// reused, and data that only the lost region had is restored.
func TestLostRegionIsRestoredAndCatchesUp(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 2)
	east := singleRegion(t)
	east.Regions, east.Logs[0].Regions = []geo.Region{"us-east", "eu-west"}, nil
	east.FillDefaults()
	west := *east
	west.Region, west.Node, west.Data = "eu-west", "", filepath.Join(t.TempDir(), "west")
	west.Listen.Gossip, west.Advertise = testkit.FreePort(t), configs.Advertise{}
	west.FillDefaults()
	both := startAll(t, []*configs.Config{east, &west})
	lost, other := both[0], both[1]
	lost.publish(t, 1, 100)
	other.publish(t, 1, 1100)
	awaitSeals(t, lost, "ORDERS@eu-west", 1024)
	must.Get(must.Get(lost.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "conf"}))(t).PutString(t.Context(), "a", "b"))(t)
	at := t.TempDir()
	index := lost.backUp(t, at, 0)
	lost.publish(t, 101, 150)
	await(t, "the other region has all", func() bool {
		s, err := other.js.Stream(t.Context(), "ORDERS@us-east")
		return err == nil && s.CachedInfo().State.LastSeq == 150
	})
	lost.stop()
	if err := os.RemoveAll(east.Data); err != nil {
		t.Fatal(err)
	}
	r := restoring.Config{Store: openStore(t, at), Index: index}
	if _, err := restoring.Into(t.Context(), r, east); !errors.Is(err, restoring.ErrSameDeployment) {
		t.Fatalf("the restored node would rejoin without Rejoin: %v", err)
	}
	r.Rejoin, r.Skip = true, 1<<40 // nothing may iterate over the gap
	if _, err := restoring.Into(t.Context(), r, east); err != nil {
		t.Fatal(err)
	}
	east.Broker.OpenWait = time.Minute // long enough to discover the other region
	back := start(t, east)
	stream := must.Get(back.js.Stream(t.Context(), "ORDERS@us-east"))(t)
	for _, offset := range []uint64{1, 100, 101, 150} {
		if m := must.Get(stream.GetMsg(t.Context(), offset))(t); !strings.HasSuffix(string(m.Data), fmt.Sprint(" ", offset)) {
			t.Errorf("offset %d has %q", offset, m.Data)
		}
	}
	ack := must.Get(back.js.Publish(t.Context(), "orders.1", []byte("new")))(t)
	if ack.Sequence <= r.Skip {
		t.Errorf("I2: offset %d may have been used before the loss", ack.Sequence)
	}
	if e := must.Get(must.Get(back.js.KeyValue(t.Context(), "conf"))(t).Get(t.Context(), "a"))(t); string(e.Value()) != "b" {
		t.Errorf("the bucket has %q", e.Value())
	}
	await(t, "the other region replicates the new message", func() bool {
		s, err := other.js.Stream(t.Context(), "ORDERS@us-east")
		return err == nil && s.CachedInfo().State.LastSeq == ack.Sequence
	})
	other.publish(t, 1101, 2100)
	awaitSeals(t, back, "ORDERS@eu-west", 2048)
	back.publish(t, 1, 1100)
	awaitSeals(t, other, "ORDERS@us-east", geo.Offset(ack.Sequence))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	origin, replica := must.Get(apiclient.NewClient(back.Admin()))(t), must.Get(apiclient.NewClient(other.Admin()))(t)
	orders := must.Get(geo.ParseCommitLog("ORDERS@us-east"))(t)
	if report := must.Get(verify.Verify(ctx, orders, []verify.Holder{origin.Holder("us-east"), replica.Holder("eu-west")}, nil))(t); report.Outcome != verify.Clean {
		t.Error(report)
	}
	must.Get(other.js.CreateStream(ctx, jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "ORDERS@us-east"}}}))(t)
	repaired := must.Get(replica.Do(ctx, api.RepairRequest{Log: "ORDERS@us-east", Region: "eu-west"}, nil))(t)
	if !strings.Contains(fmt.Sprint(repaired), "a second time in COPY") {
		t.Errorf("the repair does not report its effect on a client's stream: %+v", repaired)
	}
	back.backUp(t, at, 0)
}

func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	testkit.Await(t, time.Minute, func(context.Context) error {
		if !condition() {
			return errors.New(what)
		}
		return nil
	})
}

// awaitSeals waits until a region's copy of a log is sealed up to an offset.
func awaitSeals(t *testing.T, r *region, stream string, to geo.Offset) {
	t.Helper()
	client := must.Get(apiclient.NewClient(r.Admin()))(t)
	await(t, "the log is sealed", func() bool {
		logs := must.Get(client.Status(t.Context(), api.ScopeLocal))(t).Logs
		return slices.ContainsFunc(logs, func(l api.Log) bool { return l.Stream == stream && l.SealedTo >= to })
	})
}
