package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logstore"
	"geomq/internal/testkit/must"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"
)

// conf is the log of a bucket whose home is us-east.
var conf = geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: "us-east"}

// openBucket opens the bucket and its log.
func openBucket(t testing.TB, b *Broker, open func(context.Context) (*CommitLog, error)) *CommitLog {
	t.Helper()
	log, err := open(deadline(t))
	if err == nil {
		b.own.Reserve([]geo.Topic{geo.Bucket("conf").Topic()})
		err = b.Buckets().Open(deadline(t), conf)
	}
	if err != nil {
		t.Fatal(err)
	}
	return log
}

func openHomeBucket(t *testing.T) (*Broker, *CommitLog) {
	b := openBroker(t, testConfig(t, "us-east"))
	return b, openBucket(t, b, func(ctx context.Context) (*CommitLog, error) {
		return b.OpenOrigin(ctx, logdef.LogConfig{ID: conf, Topics: []geo.Topic{"$KV.conf.>"}, History: 2})
	})
}

func keyValue(t *testing.T, b *Broker) jetstream.KeyValue {
	t.Helper()
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	kv, err := js.KeyValue(deadline(t), "conf")
	if err != nil {
		t.Fatal(err)
	}
	return kv
}

// awaitHistory waits until a key's history has exactly the given revisions.
func awaitHistory(t *testing.T, kv jetstream.KeyValue, key string, want ...uint64) {
	t.Helper()
	await(t, func() bool {
		var got []uint64
		entries, err := kv.History(deadline(t), key)
		for _, e := range entries {
			got = append(got, e.Revision())
		}
		return err == nil && slices.Equal(got, want)
	})
}

// The revisions are the log's offsets.
func TestBucketOperationsInHomeRegion(t *testing.T) {
	t.Parallel()
	b, _ := openHomeBucket(t)
	kv := keyValue(t, b)
	ctx := deadline(t)
	revision, err := kv.Create(ctx, "color", []byte("red"))
	if err != nil || revision != 1 {
		t.Fatal(revision, err)
	}
	if revision, err = kv.Update(ctx, "color", []byte("blue"), revision); err != nil || revision != 2 {
		t.Fatal(revision, err)
	}
	var refused *jetstream.APIError
	if _, err = kv.Update(ctx, "color", []byte("green"), 1); !errors.As(err, &refused) || refused.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequence {
		t.Errorf("an old revision: %v", err)
	}
	if _, err = kv.Create(ctx, "color", nil); !errors.Is(err, jetstream.ErrKeyExists) {
		t.Errorf("create it again: %v", err)
	}
	if _, err = kv.Create(ctx, "short", nil, jetstream.KeyTTL(1e9)); err == nil {
		t.Error("a TTL was accepted but would not be enforced")
	}
	if _, err = kv.Put(ctx, "color", []byte("green")); err != nil {
		t.Fatal(err)
	}
	awaitHistory(t, kv, "color", 2, 3)
	if err = kv.Purge(ctx, "color"); err != nil {
		t.Fatal(err)
	}
	awaitHistory(t, kv, "color", 4)
	if revision, err = kv.Create(ctx, "color", []byte("new")); err != nil || revision != 5 {
		t.Errorf("create it after a purge: %d, %v", revision, err)
	}
}

// The bucket has the same revisions as at its home, and clients do not see it as a mirror.
func TestBucketMirrorsReplica(t *testing.T) {
	t.Parallel()
	home, origin := openHomeBucket(t)
	first := keyValue(t, home)
	for _, key := range []string{"a", "b", "a", "a"} {
		if _, err := first.Put(deadline(t), key, []byte(key)); err != nil {
			t.Fatal(err)
		}
	}
	if err := first.Purge(deadline(t), "b"); err != nil {
		t.Fatal(err)
	}
	b := openBroker(t, testConfig(t, "eu-west"))
	replica := openBucket(t, b, func(ctx context.Context) (*CommitLog, error) {
		return b.OpenReplica(ctx, logdef.ReplicaConfig{ID: conf, History: 2, First: 3})
	})
	entries := readTo(t, origin, 3, 5)
	appendAll(t, replica, logstore.AppenderConfig{Last: 2}, slices.Collect(func(yield func(entry.Entry) bool) {
		for _, e := range entries {
			yield(e)
		}
	}))
	kv := keyValue(t, b)
	awaitHistory(t, kv, "a", 3, 4)
	awaitHistory(t, kv, "b", 5)
	if stream := kv.(interface{ Bucket() string }).Bucket(); stream != "conf" {
		t.Errorf("clients see the bucket as %s", stream)
	}
}

// Only a create request with the same settings succeeds.
func TestClientsCannotChangeMultiRegionBucket(t *testing.T) {
	t.Parallel()
	b, _ := openHomeBucket(t)
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	same := jetstream.KeyValueConfig{Bucket: "conf", History: 2}
	if _, err := js.CreateKeyValue(deadline(t), same); err != nil {
		t.Errorf("make the same: %v", err)
	}
	kv, err := js.CreateOrUpdateKeyValue(deadline(t), same)
	if err != nil {
		t.Fatalf("make the same again: %v", err)
	}
	if _, err := kv.Put(deadline(t), "a", nil); err != nil {
		t.Errorf("put: %v", err)
	}
	if _, err := js.CreateKeyValue(deadline(t), jetstream.KeyValueConfig{Bucket: "conf", History: 5}); err == nil || !strings.Contains(err.Error(), "history of 2") {
		t.Errorf("make another: %v", err)
	}
	if err := js.DeleteKeyValue(deadline(t), "conf"); err == nil || !strings.Contains(err.Error(), "geomq bucket delete conf") {
		t.Errorf("delete: %v", err)
	}
	if own, err := b.OwnStreams(deadline(t)); err != nil || len(own) > 0 {
		t.Errorf("the stream is listed as a client's stream: %v, %v", own, err)
	}
	if err := b.Buckets().Close(deadline(t), "conf"); err != nil {
		t.Fatal(err)
	}
}

// The client's bucket is left unchanged.
func TestClientBucketConflictsWithMultiRegionBucket(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "eu-west"))
	js, err := testkit.JetStream(connect(t, b))
	if err == nil {
		_, err = js.CreateKeyValue(deadline(t), jetstream.KeyValueConfig{Bucket: "conf"})
	}
	if err == nil {
		_, err = b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: conf, History: 1})
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Buckets().Open(deadline(t), conf); !errors.Is(err, jsapi.ErrConflict) || !strings.Contains(err.Error(), "nats kv del conf") {
		t.Errorf("open it: %v", err)
	}
	if err := b.Buckets().Close(deadline(t), "conf"); err != nil {
		t.Error(err)
	}
	if _, err := js.KeyValue(deadline(t), "conf"); err != nil {
		t.Errorf("the client's is gone: %v", err)
	}
	b.own.Reserve([]geo.Topic{geo.Bucket("conf").Topic()})
	if err := js.DeleteKeyValue(deadline(t), "conf"); err != nil {
		t.Errorf("a client cannot delete its conflicting bucket: %v", err)
	}
}

// The history limit is suspended while the log is fenced.
func TestBucketHistoryLimitSurvivesFence(t *testing.T) {
	t.Parallel()
	b, log := openHomeBucket(t)
	kv := keyValue(t, b)
	put := func() {
		t.Helper()
		for range 3 {
			if _, err := kv.Put(deadline(t), "a", nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	put()
	if _, err := log.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := kv.Put(deadline(t), "a", nil); err == nil {
		t.Error("a put gets past the fence")
	}
	if err := log.Unfence(deadline(t), []geo.Topic{"$KV.conf.>"}); err != nil {
		t.Fatal(err)
	}
	put()
	await(t, func() bool { return extentOf(t, log).Entries <= 2 }) // it is compacted in the background
	if e := extentOf(t, log); e.Entries != 2 || e.Last != 6 {
		t.Errorf("the log holds %+v", e)
	}
}

// bucketAfterGap mirrors an empty log that does not begin at offset 1, and whose first entry is in a new epoch.
func bucketAfterGap(t *testing.T, brokers []*Broker) {
	const first, gapEnd = 101, 200
	l := openBucket(t, brokers[0], func(ctx context.Context) (*CommitLog, error) {
		return brokers[0].OpenReplica(ctx, logdef.ReplicaConfig{ID: conf, First: first, Replicas: len(brokers)})
	})
	await(t, func() bool {
		state, err := brokers[0].Buckets().State(deadline(t), "conf")
		return err == nil && state.Revision == first-1
	})
	l = atLeader(t, brokers, l)
	skip(t, l, first-1, gapEnd)
	appendAll(t, l, logstore.AppenderConfig{Last: gapEnd}, []entry.Entry{{Offset: gapEnd + 1, Time: 1, Subject: []byte("$KV.conf.key")}})
	await(t, func() bool {
		current := true
		for _, b := range brokers {
			if err := b.engine.Failing(); err != nil {
				t.Fatal(err)
			}
			current = current && localLastSeq(b, "KV_conf") == gapEnd+1
			if err := b.CloseDivergedBucket(deadline(t), "conf"); err != nil {
				t.Log(err)
			}
		}
		return brokers[0].Buckets().Open(deadline(t), conf) == nil && current
	})
}

// localLastSeq returns the end of a broker's own replica of a stream, or zero.
func localLastSeq(b *Broker, name string) uint64 {
	if info := b.api.CopyInfo(name); info != nil {
		return info.State.LastSeq
	}
	return 0
}

// filledBucket is a bucket in its home whose keys are spread over many chunks of its log.
type filledBucket struct {
	*testing.T
	cfg    Config
	broker *Broker
	kv     jetstream.KeyValue
	values map[string]string
}

// lossless is the catalog of a node that has recorded no loss.
type lossless struct {
	emptyCatalog
	noReasons
}

func newFilledBucket(t *testing.T) *filledBucket {
	t.Parallel()
	f := &filledBucket{T: t, values: map[string]string{}}
	f.broker, _ = openHomeBucket(t)
	f.cfg = f.broker.cfg
	f.cfg.Catalog = lossless{}
	f.kv = keyValue(t, f.broker)
	for i := range 21 { // with an odd number, the middle of a file is in a value
		value := make([]byte, 50_000)
		rand.Read(value)
		key := fmt.Sprint("key", i)
		f.values[key] = fmt.Sprintf("%s=%x", key, value)
		must.Get(f.kv.PutString(deadline(t), key, f.values[key]))(t)
	}
	await(t, func() bool { return localLastSeq(f.broker, "KV_conf") == uint64(len(f.values)) })
	return f
}

// restartWithDamage flips a bit in the middle of the largest file that matches a pattern.
func (f *filledBucket) restartWithDamage(pattern string) {
	f.broker.Close()
	size := func(path string) int64 { return must.Get(os.Stat(path))(f).Size() }
	files := must.Get(filepath.Glob(pattern))(f)
	flipMiddle(f.T, slices.MaxFunc(files, func(a, b string) int { return cmp.Compare(size(a), size(b)) }))
	f.broker = openBroker(f.T, f.cfg)
	must.Get(f.broker.OpenOrigin(deadline(f), logdef.LogConfig{ID: conf, Topics: []geo.Topic{"$KV.conf.>"}, History: 2}))(f)
	f.kv = keyValue(f.T, f.broker)
}

// unreadable returns the keys for which either kind of get fails. None may return a wrong answer.
func (f *filledBucket) unreadable() (keys []string) {
	f.Helper()
	js := must.Get(connect(f, f.broker).JetStream())(f)
	for key, want := range f.values {
		direct, directErr := f.kv.Get(deadline(f), key)
		stored, err := js.GetLastMsg("KV_conf", "$KV.conf."+key)
		switch {
		case errors.Is(directErr, jetstream.ErrKeyNotFound), errors.Is(err, nats.ErrMsgNotFound):
			f.Errorf("%s reads as missing", key)
		case directErr != nil || err != nil:
			keys = append(keys, key)
		case string(direct.Value()) != want || string(stored.Data) != want:
			f.Errorf("%s has another value", key)
		}
	}
	return keys
}

// listsKeys reports whether the keys can be listed. The list must then be complete.
func (f *filledBucket) listsKeys() bool {
	f.Helper()
	keys, err := f.kv.Keys(deadline(f))
	if (err == nil || errors.Is(err, jetstream.ErrNoKeysFound)) && len(keys) != len(f.values) {
		f.Errorf("%d of %d keys are listed", len(keys), len(f.values))
	}
	return err == nil
}

func TestBucketWithCorruptMirrorLosesNoKey(t *testing.T) {
	f := newFilledBucket(t)
	f.restartWithDamage(filepath.Join(datadir.Stream(f.cfg.Data, "KV_conf"), "msgs", "*.blk"))
	if keys := f.unreadable(); len(keys) > 0 {
		t.Errorf("%v cannot be read, although the log is intact", keys)
	}
	buckets := f.broker.Buckets()
	await(t, func() bool { return f.listsKeys() || buckets.Damage("conf") != nil })
	if buckets.Damage("conf") == nil {
		t.Fatal("the damage was not noticed")
	}
	if !must.Get(buckets.Rebuild(deadline(t), "conf"))(t) {
		t.Fatal("the mirror was not rebuilt")
	}
	await(t, f.listsKeys)
	must.NoError(t, buckets.Damage("conf"))
}

func TestBucketWithDamagedLogGivesNoWrongAnswer(t *testing.T) {
	f := newFilledBucket(t)
	f.restartWithDamage(filepath.Join(logstore.Dir(f.cfg.Data), "*", "parts", "*", "*"))
	hidden := f.unreadable()
	if len(hidden) == 0 {
		t.Fatal("the damage hides no key")
	}
	for _, key := range hidden {
		if revision, err := f.kv.Update(deadline(t), key, nil, 0); err == nil {
			t.Fatalf("%s was created again, with revision %d", key, revision)
		}
	}
	if !f.listsKeys() {
		t.Error("the keys cannot be listed, although the mirror is intact")
	}

	must.Get(f.broker.Buckets().Rebuild(deadline(t), "conf"))(t)
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := f.broker.Buckets().Open(short, conf); err == nil {
		t.Error("the mirror counts as complete")
	}
	if f.listsKeys() {
		t.Error("the keys of an incomplete mirror are listed")
	}
	f.unreadable()
}

// Until the log is compacted, it has revisions that the mirror has dropped.
func TestBucketMirrorMayDropSupersededRevisions(t *testing.T) {
	t.Parallel()
	b, _ := openHomeBucket(t)
	kv := keyValue(t, b)
	for _, key := range []string{"a", "a", "a", "b", "b", "c"} {
		must.Get(kv.Put(deadline(t), key, nil))(t)
	}
	must.NoError(t, kv.Purge(deadline(t), "b"))
	must.NoError(t, kv.Delete(deadline(t), "c"))
	awaitHistory(t, kv, "a", 2, 3)
	must.NoError(t, b.Buckets().Damage("conf"))
	for revision, key := range map[uint64]string{1: "a", 5: "b"} {
		if _, err := kv.GetRevision(deadline(t), key, revision); !errors.Is(err, jetstream.ErrKeyNotFound) {
			t.Errorf("the dropped revision %d: %v", revision, err)
		}
	}
	must.Get(kv.GetRevision(deadline(t), "a", 2))(t)
	for _, key := range []string{"b", "c", "d"} {
		if _, err := kv.Get(deadline(t), key); !errors.Is(err, jetstream.ErrKeyNotFound) {
			t.Errorf("the absent key %s: %v", key, err)
		}
	}
}

// The mirrors of 0.5.0 received a replica's headers in the escaped form.
func TestBucketMirrorThatIgnoredAPurgeIsRebuilt(t *testing.T) {
	t.Parallel()
	b, _ := openHomeBucket(t)
	kv := keyValue(t, b)
	must.Get(kv.PutString(deadline(t), "customer", "secret"))(t)
	must.NoError(t, kv.Purge(deadline(t), "customer"))
	awaitHistory(t, kv, "customer", 2)

	mirror := must.Get(b.api.LocalStore("KV_conf"))(t)
	purge := entry.Entry{Offset: 2, Subject: []byte("$KV.conf.customer"), Header: []byte("NATS/1.0\r\nKV-Operation: PURGE\r\nNats-Rollup: sub\r\n\r\n")}
	_, escaped, _ := purge.Stored(nil)
	must.NoError(t, mirror.Truncate(0))
	must.NoError(t, mirror.StoreRawMsg("$KV.conf.customer", nil, []byte("secret"), 1, 1, 0, false))
	must.NoError(t, mirror.StoreRawMsg("$KV.conf.customer", escaped, nil, 2, 2, 0, false))
	cfg := b.cfg
	b.Close()
	b = openBroker(t, cfg)
	must.NoError(t, b.Buckets().Compact(deadline(t), "conf"))
	await(t, func() bool { return b.Buckets().Damage("conf") != nil })
	if damage := b.Buckets().Damage("conf"); !strings.Contains(damage.Error(), "purge at revision 2") {
		t.Errorf("the mirror %v", damage)
	}
}

// nats.go ends a running watcher unless the refusal has this code.
func TestWatcherAheadOfItsRegionTriesAgain(t *testing.T) {
	t.Parallel()
	b, _ := openHomeBucket(t)
	kv := keyValue(t, b)
	must.Get(kv.Put(deadline(t), "a", nil))(t)
	_, err := kv.WatchAll(deadline(t), jetstream.ResumeFromRevision(3))
	if refusal, ok := errors.AsType[*nats.APIError](err); !ok || refusal.ErrorCode != nats.JSErrCodeJetStreamNotAvailable {
		t.Errorf("a watcher that resumes after revision 2 of 1: %v", err)
	}
	must.Get(kv.Put(deadline(t), "a", nil))(t)
	must.Get(kv.WatchAll(deadline(t), jetstream.ResumeFromRevision(3)))(t)
}
