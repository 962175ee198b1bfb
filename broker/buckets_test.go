package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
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
	await(t, func() bool { return extentOf(t, log).Entries <= 2 }) // the storage engine compacts in the background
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
	stream, err := private.StreamOf(b.server(), datadir.AppAccount, name)
	if err != nil {
		return 0
	}
	store, err := stream.Store()
	if err != nil {
		return 0
	}
	return store.State().LastSeq
}
