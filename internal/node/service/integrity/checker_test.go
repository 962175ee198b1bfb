package integrity

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/broker/server/blockfile"
	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// withBroker runs use with a broker on the data directory.
func withBroker(t *testing.T, data string, use func(*broker.Broker, jetstream.JetStream)) {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Name: "us-east-1", Cluster: "us-east", Data: data, Listen: "127.0.0.1:0", Secret: []byte("secret")})
	must.NoError(t, err)
	defer b.Close()
	nc := must.Get(nats.Connect(b.URL()))(t)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must.NoError(t, err)
	use(b, js)
}

// newChecker returns a Checker for a node that starts after a clean shutdown.
func newChecker(t *testing.T, data string) *Checker {
	t.Helper()
	marker, err := checkpoint.Open(data)
	must.NoError(t, err)
	must.NoError(t, marker.Settle(orders.Stream()))
	must.NoError(t, marker.MarkClean())
	marker, err = checkpoint.Open(data)
	must.NoError(t, err)
	return New(Config{Data: data, Marker: marker, Writable: func() bool { return true }, Log: slog.New(slog.DiscardHandler)})
}

func repair(t *testing.T, c *Checker, wantFindings int) {
	t.Helper()
	findings, err := c.Repair()
	if err != nil || len(findings) != wantFindings {
		t.Fatalf("the findings are %q, want %d (%v)", findings, wantFindings, err)
	}
}

// decay changes a file's content, but not its modification time.
func decay(t *testing.T, path string, edit func([]byte) []byte) {
	t.Helper()
	v, err := readVersion(path)
	must.NoError(t, err)
	v.Data = edit(v.Data)
	must.NoError(t, writeVersion(path, v))
}

// ownStream is a client's stream, whose consumers are JetStream's.
const ownStream = "OWN"

// createConsumer creates a log and a client's stream with ten messages each, and a consumer on one of them that has acknowledged some.
func createConsumer(t *testing.T, data, stream string, acknowledged int) (dir string) {
	t.Helper()
	withBroker(t, data, func(b *broker.Broker, js jetstream.JetStream) {
		must.Get(b.OpenOrigin(t.Context(), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}}))(t)
		must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: ownStream, Subjects: []string{"own"}}))(t)
		for i := range 10 {
			must.Get(js.Publish(t.Context(), "orders.created", nil, jetstream.WithMsgID(fmt.Sprint(i))))(t)
			must.Get(js.Publish(t.Context(), "own", nil, jetstream.WithMsgID(fmt.Sprint(i))))(t)
		}
		consumer, err := js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "AUDIT"})
		must.NoError(t, err)
		for range acknowledged {
			m, err := consumer.Next()
			must.NoError(t, err)
			must.NoError(t, m.DoubleAck(t.Context()))
		}
	})
	return filepath.Join(datadir.Stream(data, stream), "obs", "AUDIT")
}

func nextOffset(t *testing.T, data, stream string) (offset uint64) {
	t.Helper()
	withBroker(t, data, func(_ *broker.Broker, js jetstream.JetStream) {
		consumer, err := js.Consumer(t.Context(), stream, "AUDIT")
		must.NoError(t, err)
		offset = consumer.CachedInfo().Delivered.Stream + 1
	})
	return offset
}

func TestConsumerFilesAreRestored(t *testing.T) {
	damages := map[string]func(t *testing.T, path string){
		// In the state, this bit belongs to the last delivered offset. The file stays valid, and skips four messages.
		"flipped bit": func(t *testing.T, path string) {
			decay(t, path, func(data []byte) []byte { data[5] ^= 4; return data })
		},
		"emptied": func(t *testing.T, path string) { must.NoError(t, os.Truncate(path, 0)) },
		"removed": func(t *testing.T, path string) { must.NoError(t, os.Remove(path)) },
	}
	data := t.TempDir()
	dir := createConsumer(t, data, ownStream, 3)
	newChecker(t, data).Close()
	for _, file := range consumerFiles {
		for name, damage := range damages {
			t.Run(file+" "+name, func(t *testing.T) {
				damage(t, filepath.Join(dir, file))
				newChecker(t, data).Close() // must not copy the damage
				repair(t, newChecker(t, data), 1)
				if next := nextOffset(t, data, ownStream); next != 4 {
					t.Errorf("the consumer continues at offset %d, not 4", next)
				}
				newChecker(t, data).Close()
			})
		}
	}
}

func TestRecreatedConsumerDoesNotGetStateOfItsPredecessor(t *testing.T) {
	data := t.TempDir()
	dir := createConsumer(t, data, ownStream, 3)
	newChecker(t, data).Close()
	must.NoError(t, os.RemoveAll(dir))
	createConsumer(t, data, ownStream, 0)
	must.NoError(t, os.RemoveAll(filepath.Join(dir, datadir.ConsumerStateFile)))
	repair(t, newChecker(t, data), 0)
	if next := nextOffset(t, data, ownStream); next != 1 {
		t.Errorf("the new consumer starts at offset %d", next)
	}
}

func TestSpareCopiesOfDeletedConsumersAreRemoved(t *testing.T) {
	data := t.TempDir()
	dir := createConsumer(t, data, ownStream, 1)
	c := newChecker(t, data)
	c.Close()
	before, _ := os.ReadDir(c.spares.dir)
	must.NoError(t, os.RemoveAll(dir))
	c.Close()
	if after, _ := os.ReadDir(c.spares.dir); len(after) != len(before)-1 {
		t.Errorf("%d of %d spare copies are left", len(after), len(before))
	}
}

// damageMirror writes three keys to a bucket, and flips a bit of the second in its mirror.
func damageMirror(t *testing.T, data string) {
	t.Helper()
	withBucket(t, data, func(kv jetstream.KeyValue) {
		for _, key := range bucketKeys {
			must.Get(kv.PutString(t.Context(), key, "value of "+key))(t)
		}
		awaitKeys(t, kv)
	})
	decay(t, filepath.Join(datadir.Stream(data, bucketMirror), "msgs", "1.blk"), func(block []byte) []byte {
		block[bytes.Index(block, []byte("value of second"))] ^= 1
		return block
	})
}

const bucketMirror = "KV_conf"

var bucketKeys = []string{"first", "second", "third"}

func withBucket(t *testing.T, data string, use func(jetstream.KeyValue)) {
	t.Helper()
	withBroker(t, data, func(b *broker.Broker, js jetstream.JetStream) {
		id := geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: "us-east"}
		must.Get(b.OpenOrigin(t.Context(), logdef.LogConfig{ID: id, Topics: []geo.Topic{"$KV.conf.>"}, History: 1}))(t)
		must.NoError(t, b.Buckets().Open(t.Context(), id))
		use(must.Get(js.KeyValue(t.Context(), "conf"))(t))
	})
}

// awaitKeys reads the mirror, which a get does not.
func awaitKeys(t *testing.T, kv jetstream.KeyValue) {
	t.Helper()
	for _, key := range bucketKeys {
		testkit.Await(t, testkit.RequestTimeout, func(ctx context.Context) error {
			_, err := kv.History(ctx, key)
			return err
		})
	}
}

func TestDamagedMirrorIsRebuilt(t *testing.T) {
	data := t.TempDir()
	damageMirror(t, data)
	c := newChecker(t, data)
	repair(t, c, 1)
	if _, err := os.Stat(filepath.Join(c.damagedDir(bucketMirror), "msgs", "1.blk")); err != nil {
		t.Errorf("the original file was not kept: %v", err)
	}
	withBucket(t, data, func(kv jetstream.KeyValue) { awaitKeys(t, kv) })
	repair(t, newChecker(t, data), 0)
}

// The conversion salvages the streams of an earlier release, and needs their indexes to tell deleted messages from lost ones.
func TestStreamsOfEarlierReleaseAreLeftAlone(t *testing.T) {
	data := t.TempDir()
	keeps := map[string]bool{orders.Stream(): true, "GEOMQ-DELETIONS": true, ownStream: false}
	write := func(stream, name string) string {
		path := filepath.Join(datadir.Stream(data, stream), name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte("corrupt"), 0o600))
		return path
	}
	isKept := map[string]bool{}
	for stream, kept := range keeps {
		isKept[write(stream, "msgs/index.db")] = kept
		isKept[write(stream, "obs/AUDIT/o.dat")] = kept
		isKept[write(stream, "msgs/1.blk")] = true
	}
	c := newChecker(t, data)
	must.NoError(t, c.cfg.Marker.MarkRunning())
	c.cfg.Marker = must.Get(checkpoint.Open(data))(t)
	repair(t, c, 0)
	for path, want := range isKept {
		if text, _ := os.ReadFile(path); (string(text) == "corrupt") != want {
			t.Errorf("%s has %q after a kill", path, text)
		}
	}
}

// A broker of a 0.5.0 cluster has kept spare copies of the small files of its logs. A start that ends early must not prune them.
func TestFilesOfEarlierReleaseAreRestoredUntilTheyAreConverted(t *testing.T) {
	data := t.TempDir()
	stream := datadir.Stream(data, orders.Stream())
	consumer := filepath.Join(stream, "obs", "AUDIT")
	must.NoError(t, os.MkdirAll(consumer, 0o700))
	hash := blockfile.NewHash(orders.Stream())
	hash.Write([]byte("{}"))
	files := map[string]string{
		filepath.Join(stream, datadir.ConfigurationFile):   "{}",
		filepath.Join(stream, datadir.ChecksumFile):        fmt.Sprintf("%x", hash.Sum(nil)),
		filepath.Join(consumer, datadir.ConsumerStateFile): "\x16\x02\x03\x03\x03\x03\x00\x00",
	}
	for path, text := range files {
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	must.NoError(t, newSpares(data).update([]fileSet{
		{dir: stream, names: configurationFiles, valid: validServerFile(orders.Stream())},
		{dir: consumer, names: consumerFiles, valid: validServerFile(orders.Stream() + "/AUDIT")},
	}))
	start := func() *Checker {
		c := newChecker(t, data)
		c.cfg.Clustered = true
		return c
	}
	start().Close()

	must.NoError(t, os.WriteFile(filepath.Join(stream, datadir.ConfigurationFile), []byte("{ }"), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(consumer, datadir.ConsumerStateFile), []byte("corrupt"), 0o600))
	repair(t, start(), 2)
	for path, want := range files {
		if got := must.Get(os.ReadFile(path))(t); string(got) != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
}

func TestRunningNodeRestartsOnlyIfThatRepairsDamage(t *testing.T) {
	data := t.TempDir()
	damageMirror(t, data)
	restarts := func(c *Checker) (requested bool) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c.Run(ctx, func() { requested = true })
		})
		return requested
	}
	full := newChecker(t, data)
	full.cfg.Writable = func() bool { return false }
	if restarts(full) {
		t.Error("the node restarts although its disk is full")
	}
	if !restarts(newChecker(t, data)) {
		t.Error("the damage was not found")
	}
	repair(t, newChecker(t, data), 1)
	if restarts(newChecker(t, data)) {
		t.Error("the node restarts again after the repair")
	}
}

// A file is written, copied, and written again before the clock of the file system advances. The second write is not decay.
func TestSecondWriteWithSameModificationTimeIsKept(t *testing.T) {
	set := fileSet{names: []string{"tav.idx"}, valid: notEmpty}
	second := map[string]version{"tav.idx": {Modified: 7, Data: []byte("term 2")}}
	for recent, wantDamaged := range map[bool]int{true: 0, false: 1} {
		first := map[string]version{"tav.idx": {Modified: 7, Data: []byte("term 1"), Recent: recent}}
		if _, damaged := set.choose(second, first); len(damaged) != wantDamaged {
			t.Errorf("if the copy is recent (%t), the damaged files are %q", recent, damaged)
		}
	}
}
