package chaos

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

const (
	// keyLifetime is how long one key is written. If keys were written for the whole run, later writes would hide a lost one.
	keyLifetime   = 3 * time.Second
	bucketTimeout = 2 * time.Second
)

func openBucket(t *testing.T, region Region) (kv jetstream.KeyValue) {
	t.Helper()
	js := connect(t, region)
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
		defer cancel()
		if kv, err = js.KeyValue(ctx, featureBucket); err != nil {
			return fmt.Errorf("open bucket %s in %s: %w", featureBucket, region.Name, err)
		}
		return nil
	})
	return kv
}

func currentKey() string { return time.Now().UTC().Truncate(keyLifetime).Format("key-150405") }

func newBucketRead(e jetstream.KeyValueEntry) bucketRead {
	return bucketRead{key: e.Key(), value: string(e.Value()), revision: e.Revision(), at: time.Now()}
}

// writeBucket does a put, or more often a get and a compare-and-set.
func (w *featureWorkload) writeBucket(c *featureClient) {
	write := &bucketWrite{key: currentKey(), compare: w.random(4) > 0}
	if write.compare {
		ctx, cancel := context.WithTimeout(w.ctx, bucketTimeout)
		defer cancel()
		if e, err := c.bucket.Get(ctx, write.key); err == nil {
			write.expected = e.Revision()
			w.locked(func() { w.history.bucket.reads = append(w.history.bucket.reads, newBucketRead(e)) })
		}
	}
	_ = w.sendWrite(c, write)
}

func (w *featureWorkload) sendWrite(c *featureClient, write *bucketWrite) error {
	ctx, cancel := context.WithTimeout(w.ctx, bucketTimeout)
	defer cancel()
	write.value = w.newID("value")
	w.locked(func() { w.history.bucket.writes = append(w.history.bucket.writes, write) })
	return w.record(&write.call, c, wrongRevision, func() (err error) {
		var revision uint64
		if write.compare {
			revision, err = c.bucket.Update(ctx, write.key, []byte(write.value), write.expected)
		} else {
			revision, err = c.bucket.Put(ctx, write.key, []byte(write.value))
		}
		w.locked(func() { write.revision, write.conflict = revision, wrongRevision(err) })
		return err
	})
}

func wrongRevision(err error) bool {
	apiErr, ok := errors.AsType[*jetstream.APIError](err)
	return ok && apiErr.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence
}

// watchBucket records the updates of one watcher until the client library ends it.
func (w *featureWorkload) watchBucket(c *featureClient) {
	watcher, err := c.bucket.WatchAll(w.ctx)
	if err != nil {
		return
	}
	watch := &bucketWatch{region: c.Name}
	w.locked(func() { w.history.bucket.watches = append(w.history.bucket.watches, watch) })
	for e := range watcher.Updates() {
		if e != nil {
			w.locked(func() { watch.updates = append(watch.updates, newBucketRead(e)) })
		}
	}
	w.locked(func() { watch.closed = true })
}

// readFinalBucket records the content of the bucket in every region.
func (w *featureWorkload) readFinalBucket(ctx context.Context) error {
	final := map[string]map[string]bucketRead{}
	for _, c := range w.clients {
		content, err := c.readBucket(ctx)
		if err != nil {
			return fmt.Errorf("I12: read bucket %s in %s: %w", featureBucket, c.Name, err)
		}
		final[c.Name] = content
	}
	w.locked(func() { w.history.bucket.final = final })
	return nil
}

func (c *featureClient) readBucket(ctx context.Context) (map[string]bucketRead, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*bucketTimeout)
	defer cancel() // stops the watcher
	watcher, err := c.bucket.WatchAll(ctx)
	if err != nil {
		return nil, err
	}
	content := map[string]bucketRead{}
	for e := range watcher.Updates() {
		if e == nil { // marks the end of the existing keys
			return content, nil
		}
		content[e.Key()] = newBucketRead(e)
	}
	return nil, fmt.Errorf("the watcher ended after %d keys", len(content))
}
