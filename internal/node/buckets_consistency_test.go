package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// bucketTopologies have the bucket conf. Each returns a node of its home, and the nodes that accept puts.
var bucketTopologies = map[string]func(*testing.T) (w *deployment, home geo.Region, writers []geo.Region){
	"home is a cluster": func(t *testing.T) (*deployment, geo.Region, []geo.Region) {
		w, brokers := newCluster(t)
		return w, brokers[0], append(brokers, "eu-west")
	},
	"replica in a cluster": func(t *testing.T) (*deployment, geo.Region, []geo.Region) {
		w, brokers := newCluster(t)
		return w, "eu-west", append(brokers, "eu-west")
	},
	"master and slave": func(t *testing.T) (*deployment, geo.Region, []geo.Region) {
		w := newPairDeployment(t)
		master, _ := w.master()
		return w, "eu-west-1", []geo.Region{master, "eu-west-1"}
	},
}

// createConf creates the bucket conf, and opens it at each of the nodes once that accepts puts.
func (w *deployment) createConf(home geo.Region, history int, nodes ...geo.Region) map[geo.Region]jetstream.KeyValue {
	w.t.Helper()
	op := api.CreateBucketRequest{Bucket: "conf", Home: w.cfgs[home].Region, History: history}
	must.Get(w.nodes[home].Backend().CreateBucket(w.t.Context(), op, ignoreSteps))(w.t)
	all := map[geo.Region]jetstream.KeyValue{}
	for _, node := range nodes {
		js := w.client(node)
		testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
			if all[node], err = js.KeyValue(ctx, "conf"); err == nil {
				_, err = all[node].Put(ctx, "probe", nil)
			}
			return err
		})
	}
	return all
}

// readOwnWrites writes a key in every way, and reads it right after each.
func readOwnWrites(t *testing.T, kv jetstream.KeyValue, key string) {
	t.Helper()
	ctx := t.Context()
	wantRevision := func(after string, want uint64) {
		t.Helper()
		if e, err := kv.Get(ctx, key); err != nil || e.Revision() != want {
			t.Fatalf("a get of %s after %s with revision %d returns %+v, %v", key, after, want, e, err)
		}
	}
	wantAbsent := func(after string) {
		t.Helper()
		if e, err := kv.Get(ctx, key); !errors.Is(err, jetstream.ErrKeyNotFound) {
			t.Fatalf("a get of %s after %s returns %+v, %v", key, after, e, err)
		}
	}
	revision := must.Get(kv.Create(ctx, key, nil))(t)
	wantRevision("a create", revision)
	wantRevision("an update", must.Get(kv.Update(ctx, key, nil, revision))(t))
	must.NoError(t, kv.Delete(ctx, key))
	wantAbsent("a delete")
	wantRevision("a put", must.Get(kv.Put(ctx, key, nil))(t))
	must.NoError(t, kv.Purge(ctx, key))
	wantAbsent("a purge")
}

func TestBucketReadsItsWrites(t *testing.T) {
	for name, deploy := range bucketTopologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, home, writers := deploy(t)
			for node, kv := range w.createConf(home, 1, writers...) {
				for i := range 10 {
					readOwnWrites(t, kv, fmt.Sprintf("%s.%d", node, i%3))
				}
			}
		})
	}
}

// The new home accepts puts before the regions have replaced their mirrors.
func TestBucketReadsItsWritesWhileItMoves(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.createConf("us-east", 1, "us-east", "eu-west")
	moved := make(chan error, 1)
	go func() {
		_, err := w.move("conf", "eu-west", false)
		moved <- err
	}()
	for len(moved) == 0 {
		for region, bucket := range kv {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond) // a move refuses puts, and drops some gets
			revision, putErr := bucket.Put(ctx, "key", nil)
			e, err := bucket.Get(ctx, "key")
			cancel()
			if putErr == nil && (errors.Is(err, jetstream.ErrKeyNotFound) || (err == nil && e.Revision() < revision)) {
				t.Errorf("a get in %s after revision %d returns %+v, %v", region, revision, e, err)
			}
		}
	}
	must.NoError(t, <-moved)
}

func TestPutFailsUnlessItsRegionServesIt(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.createConf("us-east", 1, "us-east", "eu-west")
	id := must.Get(geo.ParseCommitLog("KV1=conf@us-east"))(t)
	must.NoError(t, w.nodes["eu-west"].WithLinkPaused(t.Context(), id, func() error {
		_, err := kv["eu-west"].PutString(t.Context(), "color", "red") // the client's own timeout is 5 s
		if err == nil || !strings.Contains(err.Error(), "has stored the put as revision 3") {
			t.Errorf("a put over a paused link: %v", err)
		}
		return nil
	}))
	w.awaitValue(kv["eu-west"], "color", "red", 3)
}
