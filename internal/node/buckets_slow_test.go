//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func putEventually(t *testing.T, kv jetstream.KeyValue, key, value string) (revision uint64) {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
		revision, err = kv.PutString(ctx, key, value)
		return err
	})
	return revision
}

func TestSlowBucketConvergesAfterItsHomeIsRestored(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = 2 * time.Second }, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	putEventually(t, kv["us-east"], "color", "old")
	w.awaitValue(kv["eu-west"], "color", "old", 1)
	created := func() time.Time {
		stream, err := w.client("us-east").Stream(t.Context(), "KV_conf")
		if err != nil {
			t.Fatal(err)
		}
		return stream.CachedInfo().Created
	}
	before := created()
	w.stop("us-east")
	data := w.cfgs["us-east"].Data
	if err := os.CopyFS(data+"-old", os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	putEventually(t, kv["us-east"], "color", "new")
	w.awaitValue(kv["eu-west"], "color", "newer", putEventually(t, kv["us-east"], "color", "newer")) // revision 1 leaves the history
	if after := created(); after.Sub(before).Abs() > 100*time.Millisecond {
		t.Errorf("a restart rebuilt the bucket: created at %v, then at %v", before, after)
	}
	w.stopAll()
	w.cfgs["us-east"].Data = data + "-old"
	w.start("us-east")
	w.await("us-east")
	w.start("eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		e, err := kv["eu-west"].Get(ctx, "color")
		if err == nil && string(e.Value()) != "old" {
			err = fmt.Errorf("color is %q", e.Value())
		}
		return err
	})
	if page, err := w.nodes["eu-west"].Backend().LedgerEntries(t.Context(), api.LedgerQuery{Limit: 10}); err != nil || len(page.Records) != 2 {
		t.Errorf("the ledger has %+v, want the two lost puts: %v", page.Records, err)
	}
	w.awaitEvent("eu-west", "eu-west", "bucket conf is being rebuilt")
}

func TestSlowBucketMoveOverPausedLinkAndRecreation(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	pause := api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 3600, Anyway: true}
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(ctx, pause, ignoreSteps))
	if _, err := w.nodes["eu-west"].Backend().MoveBucket(ctx, api.MoveBucketRequest{Bucket: "conf", Home: "eu-west"}, ignoreSteps); !errors.Is(err, api.ErrRefused) {
		t.Fatalf("move over a paused link: %v", err)
	}
	old := putEventually(t, kv["us-east"], "color", "old")
	pause.Seconds = 0
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(ctx, pause, ignoreSteps))

	wantOutcome(t, 0)(w.nodes["us-east"].Backend().DeleteBucket(ctx, api.DeleteBucketRequest{Bucket: "conf"}, ignoreSteps))
	kv = w.bucket("conf", "us-east", "us-east", "eu-west")
	revision := putEventually(t, kv["eu-west"], "color", "new")
	if revision <= old {
		t.Errorf("the recreated bucket reuses revision %d", revision)
	}
	w.awaitValue(kv["eu-west"], "color", "new", revision)
}

// The home of a bucket accepts puts until it learns of the deletion, which may take arbitrarily long.
func TestSlowBucketDeletedWithoutItsHomeReusesNoRevision(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	old := putEventually(t, kv["us-east"], "color", "old")
	w.stop("us-east")
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().DeleteBucket(t.Context(), api.DeleteBucketRequest{Bucket: "conf"}, ignoreSteps))
	w.start("us-east")
	w.await("us-east")
	kv = w.bucket("conf", "eu-west", "us-east", "eu-west")
	if revision := putEventually(t, kv["eu-west"], "color", "new"); geo.Offset(revision-old) < geo.GrowthBound(0) {
		t.Errorf("the recreated bucket continues at revision %d after %d", revision, old)
	}
}

// watchValues follows all keys of a bucket. The result waits until the watcher has the given values, and no others.
func watchValues(t *testing.T, kv jetstream.KeyValue) (await func(want map[string]string)) {
	watcher := must.Get(kv.WatchAll(t.Context()))(t)
	var mu sync.Mutex
	values := map[string]string{}
	go func() {
		for e := range watcher.Updates() {
			mu.Lock()
			if e != nil && e.Operation() == jetstream.KeyValuePut {
				values[e.Key()] = string(e.Value())
			} else if e != nil {
				delete(values, e.Key())
			}
			mu.Unlock()
		}
	}()
	return func(want map[string]string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			if !maps.Equal(values, want) {
				return fmt.Errorf("the watcher has %v, want %v", values, want)
			}
			return nil
		})
	}
}

// restoreAfter stops all regions, and starts the home with the data that it had before write was called.
func (w *deployment) restoreAfter(home geo.Region, write func()) {
	w.stop(home)
	data := w.cfgs[home].Data
	must.NoError(w.t, os.CopyFS(data+"-old", os.DirFS(data)))
	w.start(home)
	w.await(home)
	write()
	w.stopAll()
	w.cfgs[home].Data = data + "-old"
	w.start(home)
	w.await(home)
}

func TestSlowWatcherSeesKeysRevert(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = 2 * time.Second }, "us-east", "eu-west")
	kv := w.bucket("conf", "us-east", "us-east", "eu-west")
	putEventually(t, kv["us-east"], "color", "old")
	putEventually(t, kv["us-east"], "size", "old")
	inHome, elsewhere := watchValues(t, kv["us-east"]), watchValues(t, kv["eu-west"])
	w.restoreAfter("us-east", func() {
		putEventually(t, kv["us-east"], "color", "lost")
		putEventually(t, kv["us-east"], "shape", "lost")
		must.NoError(t, kv["us-east"].Delete(t.Context(), "size"))
		inHome(map[string]string{"color": "lost", "shape": "lost"})
		elsewhere(map[string]string{"color": "lost", "shape": "lost"})
	})
	// No running node knows the lost puts, so the watcher cannot learn that they have created a key.
	inHome(map[string]string{"color": "old", "size": "old", "shape": "lost"})
	w.start("eu-west")
	inHome(map[string]string{"color": "old", "size": "old"})
	elsewhere(map[string]string{"color": "old", "size": "old"})
	// A watcher that has received a later revision from its outdated mirror depends on the keys being written again.
	for _, key := range []string{"color", "size"} {
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			e, err := kv["eu-west"].Get(ctx, key)
			if err == nil && (e.Revision() <= 5 || string(e.Value()) != "old") {
				err = fmt.Errorf("%s is %q with revision %d", key, e.Value(), e.Revision())
			}
			return err
		})
	}
}

func TestSlowPurgedValuesLeaveAllFiles(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	kv := w.createConf("eu-west", 5, "eu-west")["eu-west"]
	w.putSecret(kv, "secret")
	must.NoError(t, kv.Purge(t.Context(), "customer"))
	testkit.Await(t, 10*time.Minute, func(ctx context.Context) error {
		_, _ = kv.PutString(ctx, "probe", "later") // so that the files are not simply removed
		for node := range w.nodes {
			if files := w.jetStreamFilesWith(node, "secret"); len(files) > 0 {
				return fmt.Errorf("%v have a purged value", files)
			}
		}
		return nil
	})
	for _, broker := range brokers { // the rewritten files must survive a restart
		w.stop(broker)
		w.start(broker)
		w.await(broker)
		w.awaitKeys(broker, []string{"other0", "other1", "other2", "probe"})
	}
}
