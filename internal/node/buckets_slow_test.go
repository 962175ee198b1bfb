//go:build slow

package node_test

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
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
	w.awaitValue(kv["eu-west"], "color", "old", 1)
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
