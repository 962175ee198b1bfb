package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// A client's own bucket rejects writes while the disk is full or own.max_bytes is exceeded. Surviving regions report
// the client streams of a stopped region.
func TestClientStreamsRespectDiskLimits(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) { c.Own.MaxBytes = 1 << 20 }, "us-east", "eu-west")
	js := w.client("us-east")
	kv, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "conf"})
	if err != nil {
		t.Fatal(err)
	}
	put := func(key string, size int) error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := kv.Put(ctx, key, make([]byte, size))
		return err
	}
	if err := put("a", 600<<10); err != nil {
		t.Fatal(err)
	}
	// closed waits until writes fail, and checks that creating a bucket fails with the reason.
	closed := func(reason string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			if put("c", 1) == nil {
				return fmt.Errorf("the bucket accepts keys")
			}
			_, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "more"})
			if err == nil || !strings.Contains(err.Error(), reason) {
				return fmt.Errorf("another bucket: %w", err)
			}
			return nil
		})
	}
	open := func() { testkit.Await(t, startTimeout, func(context.Context) error { return put("c", 1) }) }
	w.setFree("us-east", 2)
	closed("free")
	w.setFree("us-east", 50)
	open()
	w.stop("us-east")
	testkit.Await(t, startTimeout, func(context.Context) error { // the surviving region knows of the stream
		if own := w.nodes["eu-west"].Backend().Local().Own; len(own) != 1 || !slices.Equal(own[0].Streams, []string{"KV_conf"}) {
			return fmt.Errorf("status reports %+v", own)
		}
		return nil
	})
	w.start("us-east")
	w.await("us-east")
	open()
	if err := put("b", 600<<10); err != nil {
		t.Fatal(err)
	}
	closed("own.max_bytes")
	w.setFree("us-east", 2) // the reason changes, and the bucket is deleted before the next check
	if err := js.DeleteKeyValue(t.Context(), "conf"); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "more"})
		if err == nil || !strings.Contains(err.Error(), "free") {
			return fmt.Errorf("another bucket: %w", err)
		}
		return nil
	})
	w.setFree("us-east", 50)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "conf"})
		return err
	})
	open()
}

// JetStream's setting follows own.flush, whatever the logs use.
func TestClientStreamsAreSyncedIndependentlyOfLogs(t *testing.T) {
	for name, c := range map[string]struct {
		configure func(*configs.Config)
		synced    bool
	}{
		"asynchronous logs":    {func(c *configs.Config) { c.Logs[0].Flush = configs.FlushAsync }, true},
		"asynchronous streams": {func(c *configs.Config) { c.Own.Flush = configs.FlushAsync }, false},
	} {
		t.Run(name, func(t *testing.T) {
			parallel.Long(t)
			w := newDeployment(t, c.configure, "us-east")
			if synced := w.nodes["us-east"].Broker().Engine().Running().JetStreamConfig().SyncAlways; synced != c.synced {
				t.Errorf("JetStream syncs each write: %t, want %t", synced, c.synced)
			}
		})
	}
}
