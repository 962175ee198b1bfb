//go:build slow

package chaos

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geotest"
)

// storeVariable names the file that a release's store is written to.
const storeVariable = "GEOMQ_WRITE_STORE"

// TestSlowAStoreIsWritten makes the store of a release, for TestStoresOfReleasesOpen. Build
// that release's program, and name both:
//
//	GEOMQ_BINARY=/tmp/geomq GEOMQ_WRITE_STORE=$PWD/chaos/testdata/stores/2.tar.gz go test -tags slow -run SlowAStoreIsWritten ./chaos
func TestSlowAStoreIsWritten(t *testing.T) {
	path := os.Getenv(storeVariable)
	if path == "" {
		t.Skip(storeVariable + " names no file")
	}
	folder, datas := t.TempDir(), map[string]string{}
	r := StartRegions(t, Options{Regions: storedRegions, Configure: func(c *configs.Config) {
		storedLogs(c)
		datas[string(c.Region)] = c.Data
	}})
	for i, region := range r.All() {
		fillStore(t, region, i*100)
	}
	order(t, r, "group", "create", storedGroup, "--topic", Topic, "--max-deliver", "1")
	workSome(t, r.All()[0])
	order(t, r, "log", "queues", Log, "3", "--region", "us-east")
	fillStore(t, r.All()[0], 1000)
	order(t, r, "log", "purge", "EVENTS@us-east", "--before", "10")
	order(t, r, "log", "delete", "EVENTS@us-east", "15")
	verified(t, r)
	loseATail(t, r)

	var is contents
	geotest.Await(t, time.Minute, func(ctx context.Context) (err error) {
		if is, err = contentsOf(ctx, t, r); err == nil && (len(is.Ledger) == 0 || len(is.DeadLetters) == 0) {
			err = fmt.Errorf("ledgers hold %v, dead letters are %v", is.Ledger, is.DeadLetters)
		}
		return err
	})
	for _, region := range storedRegions {
		r.site(t, region).up = false
		r.site(t, region).process.Interrupt()
		if err := os.CopyFS(filepath.Join(folder, region), os.DirFS(datas[region])); err != nil {
			t.Fatal(err)
		}
		_ = os.Remove(filepath.Join(folder, region, "peers.json")) // addresses that are somebody else's by then
	}
	text, err := json.Marshal(is)
	if err := errors.Join(err, os.WriteFile(filepath.Join(folder, contentsFile), text, 0o600), pack(folder, path)); err != nil {
		t.Fatal(err)
	}
}

// fillStore publishes as plain clients do, some messages under the same ids everywhere.
func fillStore(t *testing.T, region Region, from int) {
	t.Helper()
	js := connect(t, region)
	for i := range 60 {
		for _, m := range []*nats.Msg{
			{Subject: fmt.Sprintf("orders.%d.paid", i%7), Data: fmt.Appendf(nil, "order %d", from+i),
				Header: nats.Header{"Nats-Msg-Id": {fmt.Sprintf("o%d", from+i)}, "Trace": {"a b", "c"}}},
			{Subject: fmt.Sprintf("events.%d", i), Data: []byte(strings.Repeat("e", i*i)), Header: nats.Header{"Nats-Msg-Id": {fmt.Sprintf("e%d", i)}}},
		} {
			if _, err := js.PublishMsg(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// workSome has a member of the group do some of its work, and fail in some.
func workSome(t *testing.T, region Region) {
	t.Helper()
	js := connect(t, region)
	var messages jetstream.MessageBatch
	geotest.Await(t, 30*time.Second, func(ctx context.Context) error {
		c, err := js.Consumer(ctx, Log+"-0@us-east", storedGroup)
		if err == nil {
			messages, err = c.Fetch(20, jetstream.FetchMaxWait(2*time.Second))
		}
		return err
	})
	n := 0
	for m := range messages.Messages() {
		if n++; n%5 == 0 {
			_ = m.Nak()
		} else if err := m.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n < 10 {
		t.Fatalf("the group got %d messages", n)
	}
}

// loseATail puts an old image of us-east's disk back while eu-west is down: what only
// eu-west has then goes to its ledger.
func loseATail(t *testing.T, r *Regions) {
	t.Helper()
	image := r.Image(t, "us-east")
	fillStore(t, r.All()[0], 2000)
	verified(t, r)
	r.Kill(t, "eu-west")
	r.Kill(t, "us-east")
	r.PutBack(t, "us-east", image)
	r.Restart(t, "us-east")
	fillStore(t, r.All()[0], 3000)
	r.Restart(t, "eu-west")
	verified(t, r)
}

// pack writes a folder into a file that unpack reads.
func pack(folder, path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(file)
	all := tar.NewWriter(compressed)
	return errors.Join(all.AddFS(os.DirFS(folder)), all.Close(), compressed.Close(), file.Close())
}
