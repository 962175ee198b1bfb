//go:build slow

package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// While a bucket's home region is down, plain clients can read it and their writes fail fast. Writes resume when the
// region returns or an operator moves the bucket.
func TestSlowBucketHomeRegionDown(t *testing.T) {
	t.Run("single broker", func(t *testing.T) { bucketHomeRegionDown(t, nil) })
	t.Run("move to a cluster", func(t *testing.T) { bucketHomeRegionDown(t, map[string]int{"eu-west": 3}) })
}

func bucketHomeRegionDown(t *testing.T, brokers map[string]int) {
	t.Parallel()
	r := StartRegions(t, Options{Brokers: brokers})
	run := func(args ...string) (string, int) {
		return testkit.Run(t, append(append([]string{"bucket"}, args...), "--admin", r.admin("eu-west"))...)
	}
	if out, code := run("create", "conf", "--home", "us-east", "--yes"); code != 0 {
		t.Fatal(out)
	}
	far, near := r.bucket(t, "ap-south"), r.bucket(t, "eu-west")
	watch, err := far.Watch(t.Context(), "color")
	if err != nil {
		t.Fatal(err)
	}
	awaitUpdate := func(value string) {
		t.Helper()
		for late := time.After(time.Minute); ; {
			select {
			case e := <-watch.Updates():
				if e != nil && string(e.Value()) == value {
					return
				}
			case <-late:
				t.Fatalf("the watcher did not receive %s", value)
			}
		}
	}
	putWhenOpen(t, near, "red")
	awaitUpdate("red")

	r.Kill(t, "us-east")
	began := time.Now()
	_, err = far.Put(t.Context(), "color", []byte("never"))
	if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "us-east") || took > 5*time.Second {
		t.Errorf("put without its home, after %v: %v", took, err)
	}
	if e, err := far.Get(t.Context(), "color"); err != nil || string(e.Value()) != "red" {
		t.Errorf("read without its home: %v, %v", e, err)
	}
	r.Launch(t, "us-east")
	putWhenOpen(t, near, "blue")
	awaitUpdate("blue")

	r.Kill(t, "us-east")
	testkit.Await(t, time.Minute, func(context.Context) error { // a region counts as lost only after a timeout
		if out, code := run("move", "conf", "--home", "eu-west", "--lost", "--yes"); code != 0 {
			return fmt.Errorf("%d: %s", code, out)
		}
		return nil
	})
	putWhenOpen(t, far, "green")
	awaitUpdate("green")
	r.Launch(t, "us-east")
	home := r.bucket(t, "us-east")
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		e, err := home.Get(ctx, "color")
		if err == nil && string(e.Value()) != "green" {
			err = fmt.Errorf("the old home still reports %s", e.Value())
		}
		return err
	})
	if out, code := run("show", "conf"); code != 0 || strings.Count(out, "open") != 3 {
		t.Errorf("%d: %s", code, out)
	}
}

// bucket opens the bucket "conf" in a region as a plain client.
func (r *Regions) bucket(t *testing.T, region string) (kv jetstream.KeyValue) {
	t.Helper()
	all := r.All()
	at := slices.IndexFunc(all, func(o Region) bool { return o.Name == region })
	nc, err := nats.Connect(all[at].NATS, nats.MaxReconnects(-1), nats.RetryOnFailedConnect(true))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		kv, err = js.KeyValue(ctx, "conf")
		return err
	})
	return kv
}

func putWhenOpen(t *testing.T, kv jetstream.KeyValue, value string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, err := kv.Put(ctx, "color", []byte(value))
		return err
	})
}
