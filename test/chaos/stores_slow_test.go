//go:build slow

package chaos

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// storeVariable is the environment variable that names the fixture to write.
const storeVariable = "GEOMQ_WRITE_STORE"

// TestSlowWriteStoreFixture writes a fixture for TestStoresFromEarlierReleasesOpen and checks it in the same way. By
// default the fixture is temporary. To record a release, build its binary and run:
//
//	GEOMQ_BINARY=$PWD/geomq GEOMQ_WRITE_STORE=$PWD/test/chaos/testdata/stores/NUMBER-COMMIT.tar.gz go test -tags slow -run TestSlowWriteStoreFixture ./test/chaos
func TestSlowWriteStoreFixture(t *testing.T) {
	path := cmp.Or(os.Getenv(storeVariable), filepath.Join(t.TempDir(), "store.tar.gz"))
	if t.Run("write", func(t *testing.T) { writeStore(t, path) }) {
		checkStore(t, path)
	}
}

func writeStore(t *testing.T, path string) {
	dir := t.TempDir()
	writeStoredUsers(t, filepath.Join(dir, storedUsersFile))
	allFeatures := contents{Delayed: &delayedContents{}, TeamStream: map[uint64]string{}}
	r := StartRegions(t, Options{Regions: storedRegions, Configure: func(c *configs.Config) { allFeatures.configureStore(c, dir) }})
	for i, region := range r.All() {
		fillStore(t, region, i*100)
	}
	runOperation(t, r, "group", "create", storedGroup, "--topic", Topic, "--max-deliver", "1")
	consumed, rejected := consumeSome(t, r.All()[0])
	runOperation(t, r, "log", "queues", Log, "3", "--region", "us-east")
	fillStore(t, r.All()[0], 1000)
	runOperation(t, r, "log", "purge", "EVENTS@us-east", "--before", "10")
	runOperation(t, r, "log", "delete", "EVENTS@us-east", "15")
	verified(t, r)
	loseTail(t, r)
	// A rejected message may become a dead letter only after the ack timeout. That must not happen
	// when the fixture is opened.
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error {
		got, err := contentsOf(ctx, t, r)
		if err == nil && (len(got.Ledger) == 0 || len(got.DeadLetters) < rejected) {
			err = fmt.Errorf("ledgers hold %v; dead letters are %v, want %d", got.Ledger, got.DeadLetters, rejected)
		}
		return err
	})
	bucket, teamStream, delayed := writeStoredBucket(t, r), writeTeamStream(t, r), writeDelayed(t, r)
	verified(t, r)

	var want contents
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		if want, err = contentsOf(ctx, t, r); err != nil {
			return err
		}
		// A consumer that is still crossing the gap before a new epoch does not count the messages after it.
		stored, left := 0, 0
		for log, n := range want.Left {
			stored += len(want.Streams["us-east"][log])
			left += int(n)
		}
		if left != stored-consumed {
			return fmt.Errorf("the backlog is %v, but %d of %d messages were consumed", want.Left, consumed, stored)
		}
		return nil
	})
	want.Bucket, want.TeamStream, want.Delayed, want.Backup = bucket, teamStream, delayed, true
	if err := os.Mkdir(filepath.Join(dir, backupDir), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, region := range r.All() {
		mustRun(t, "backup", filepath.Join(dir, backupDir, region.Name), "--region", region.Name, "--admin", region.Admin)
	}
	for _, region := range storedRegions {
		r.site(t, region).up = false
		r.site(t, region).process.Interrupt()
		// These files have addresses and paths of this machine. A node writes them again when it starts.
		_ = os.Remove(filepath.Join(dir, region, "peers.json"))
		_ = os.Remove(filepath.Join(dir, region, "server.conf"))
	}
	text, err := json.Marshal(want)
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, contentsFile), text, 0o600), pack(dir, path)); err != nil {
		t.Fatal(err)
	}
}

// writeStoredUsers writes a users file with one team and a user for each role.
func writeStoredUsers(t *testing.T, file string) {
	t.Helper()
	if err := os.WriteFile(file, []byte("unlisted: allow\n"), 0o600); err != nil { // the harness does not log in
		t.Fatal(err)
	}
	mustRun(t, "user", "team", "add", "shop", "--publish", "orders.created.>", "--read", Log, "--file", file)
	for _, args := range [][]string{
		{storedTeamUser, "--team", "shop"},
		{"view", "--admin", "view"}, {"operate", "--admin", "operate"}, {"admin", "--admin", "admin"},
	} {
		cmd := exec.Command(testkit.Binary(t), append([]string{"user", "add", "--password-stdin", "--file", file}, args...)...)
		cmd.Stdin = strings.NewReader(storedPassword + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("add user %s: %v\n%s", args[0], err, out)
		}
	}
}

// writeTeamStream creates the team's own stream and returns the digests of its messages.
func writeTeamStream(t *testing.T, r *Regions) map[uint64]string {
	t.Helper()
	js := connectAsTeam(t, r)
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: storedTeamStream, Subjects: []string{"carts.>"}}); err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if _, err := js.Publish(t.Context(), fmt.Sprintf("carts.%d", i), fmt.Appendf(nil, "cart %d", i)); err != nil {
			t.Fatal(err)
		}
	}
	digests, err := readAll(t.Context(), js, storedTeamStream)
	if err != nil {
		t.Fatal(err)
	}
	return digests
}

// writeStoredBucket creates a replicated bucket with overwritten and deleted keys, and returns its history.
func writeStoredBucket(t *testing.T, r *Regions) []string {
	t.Helper()
	runOperation(t, r, "bucket", "create", storedBucket, "--home", "us-east", "--history", "5")
	var kv jetstream.KeyValue
	for i, region := range r.All() {
		js := connect(t, region)
		for _, key := range []string{"color", "size", "obsolete"} {
			testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
				if kv, err = js.KeyValue(ctx, storedBucket); err == nil {
					_, err = kv.PutString(ctx, key, fmt.Sprintf("%s %d", key, i))
				}
				return err
			})
		}
	}
	if err := kv.Delete(t.Context(), "obsolete"); err != nil {
		t.Fatal(err)
	}
	history, err := bucketHistory(t.Context(), connect(t, r.All()[0]))
	if err != nil {
		t.Fatal(err)
	}
	awaitBucketHistory(t, r, history)
	return history
}

// writeDelayed leaves delayed messages and transactions in each of their states.
func writeDelayed(t *testing.T, r *Regions) *delayedContents {
	t.Helper()
	d := &delayedContents{}
	for _, region := range r.All() {
		js := connect(t, region)
		delay := func(name string, header nats.Header) (id, place string) {
			id = region.Name + "-" + name
			header.Set(jetstream.MsgIDHeader, id)
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				ack, err := js.PublishMsg(ctx, &nats.Msg{Subject: "later." + delayedSubject, Header: header, Data: []byte(id)})
				if err == nil {
					place = fmt.Sprintf("%s/%d", ack.Stream, ack.Sequence)
				}
				return err
			})
			return id, place
		}
		delivered, _ := delay("delivered", nats.Header{"Deliver-After": {"0s"}})
		d.Delivered = append(d.Delivered, delivered)
		_, dropped := delay("dropped", nats.Header{"Deliver-After": {"2m"}})
		decideDelayed(t, js, "Drop", dropped, "dropped")
		delay("transaction", nats.Header{"Deliver-On": {"commit"}, "Producer": {"SHOP"}})
		delay("next-year", nats.Header{"Deliver-After": {"366d"}})
		delay("overdue", nats.Header{"Deliver-After": {"2m"}}) // becomes due after the shutdown
	}
	testkit.Await(t, time.Minute, func(context.Context) error {
		var list api.DelayedList
		err := r.view(t, "us-east", &list, "delayed", "ls")
		d.Pending = list.Messages
		if want := 3 * len(storedRegions); err == nil && len(d.Pending) != want {
			err = fmt.Errorf("pending messages are %v, want %d", d.Pending, want)
		}
		return err
	})
	return d
}

// fillStore publishes as a plain client. Some message IDs are the same in all regions.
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

// consumeSome consumes some of the group's messages, and returns how many of them it rejected.
func consumeSome(t *testing.T, region Region) (consumed, rejected int) {
	t.Helper()
	js := connect(t, region)
	var messages jetstream.MessageBatch
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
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
	return n, n / 5
}

// loseTail restores an old image of us-east while eu-west is down, so that eu-west's extra entries move to its ledger.
func loseTail(t *testing.T, r *Regions) {
	t.Helper()
	image := r.Image(t, "us-east")
	fillStore(t, r.All()[0], 2000)
	verified(t, r)
	r.Kill(t, "eu-west")
	r.Kill(t, "us-east")
	r.RestoreImage(t, "us-east", image)
	r.Restart(t, "us-east")
	fillStore(t, r.All()[0], 3000)
	r.Restart(t, "eu-west")
	verified(t, r)
}

// pack archives a directory for unpack.
func pack(dir, path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(file)
	all := tar.NewWriter(compressed)
	return errors.Join(all.AddFS(os.DirFS(dir)), all.Close(), compressed.Close(), file.Close())
}
