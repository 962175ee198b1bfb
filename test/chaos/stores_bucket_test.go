package chaos

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// storedBucket is a fixture's replicated KV bucket. Its home is us-east.
const storedBucket = "conf"

// checkStoredBucket verifies the bucket's history in both regions, and that an update outside its
// home region is accepted and replicated.
func checkStoredBucket(t *testing.T, r *Regions, history []string) {
	t.Helper()
	awaitBucketHistory(t, r, history)
	js := connect(t, r.All()[1])
	var revision uint64
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		kv, err := js.KeyValue(ctx, storedBucket)
		if err != nil {
			return err
		}
		entry, err := kv.Get(ctx, "color")
		if err != nil {
			return err
		}
		if revision = entry.Revision(); string(entry.Value()) != "new" { // an attempt that timed out may have succeeded
			revision, err = kv.Update(ctx, "color", []byte("new"), revision)
		}
		return err
	})
	awaitBucketHistory(t, r, append(slices.Clone(history), bucketRevision(revision, jetstream.KeyValuePut, "color", []byte("new"))))
}

func awaitBucketHistory(t *testing.T, r *Regions, want []string) {
	t.Helper()
	for _, region := range r.All() {
		js := connect(t, region)
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			got, err := bucketHistory(ctx, js)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("bucket %s in %s has the history %q, want %q", storedBucket, region.Name, got, want)
			}
			return err
		})
	}
}

// bucketHistory returns all revisions of all keys of storedBucket, oldest first.
func bucketHistory(ctx context.Context, js jetstream.JetStream) (history []string, err error) {
	kv, err := js.KeyValue(ctx, storedBucket)
	if err != nil {
		return nil, err
	}
	watcher, err := kv.WatchAll(ctx, jetstream.IncludeHistory())
	if err != nil {
		return nil, err
	}
	defer watcher.Stop()
	for entry := range watcher.Updates() {
		if entry == nil { // marks the end of the stored revisions
			break
		}
		history = append(history, bucketRevision(entry.Revision(), entry.Operation(), entry.Key(), entry.Value()))
	}
	return history, ctx.Err()
}

func bucketRevision(revision uint64, op jetstream.KeyValueOp, key string, value []byte) string {
	return fmt.Sprintf("%d %s %s=%s", revision, op, key, value)
}
