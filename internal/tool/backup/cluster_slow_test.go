//go:build slow

package backup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
	"geomq/internal/tool/restoring"
)

// TestSlowClusterIsRestored restores a three-broker region after the loss of all disks: its log, and the streams,
// buckets, object stores and consumer positions of a client and a team.
func TestSlowClusterIsRestored(t *testing.T) {
	parallel.Deploy(t, 3)
	listed := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf("unlisted: allow\nusers: [{name: buyer, password: %q, team: shop}]\nteams: [{name: shop, read: [ORDERS]}]\n", must.Get(users.Hash("secret"))(t))
	if err := os.WriteFile(listed, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	brokers := func(key string) []*configs.Config {
		all := cluster(t, key)
		for _, cfg := range all {
			cfg.UsersFile = listed
		}
		return all
	}
	live := startAll(t, brokers("MDEyMzQ1Njc4OWFiY2RlZg=="))
	live[1].publish(t, 1, 3000)
	owners := func(of []*region) map[string]jetstream.JetStream {
		return map[string]jetstream.JetStream{"a client": of[0].js, "a team": of[1].as(t, "buyer")}
	}
	for owner, js := range owners(live) {
		createClientData(t, js, owner)
	}
	at := t.TempDir()
	index := live[2].backUp(t, at, 0)
	if r := check(t, at, index); len(r.Damage) > 0 {
		t.Errorf("%+v", r)
	}
	for _, r := range live {
		r.stop()
	}

	fresh := brokers("ZmVkY2JhOTg3NjU0MzIxMA==")
	if _, err := restoring.Into(t.Context(), restoring.Config{Store: openStore(t, at), Index: index}, fresh...); err != nil {
		t.Fatal(err)
	}
	restored := startAll(t, fresh)
	stream := must.Get(restored[0].js.Stream(t.Context(), "ORDERS@us-east"))(t)
	for _, offset := range []uint64{1, 1500, 3000} {
		if m := must.Get(stream.GetMsg(t.Context(), offset))(t); string(m.Data) != fmt.Sprintf("order %d", offset) {
			t.Errorf("offset %d has %q", offset, m.Data)
		}
	}
	for owner, js := range owners(restored) {
		checkClientData(t, js, owner)
	}
	if ack := must.Get(restored[2].js.Publish(t.Context(), "orders.1", nil))(t); ack.Sequence <= uint64(geo.GrowthBound(0)) {
		t.Errorf("I2: offset %d may have been used before the loss", ack.Sequence)
	}
}

// cluster configures a region of three brokers.
func cluster(t *testing.T, key string) (all []*configs.Config) {
	all = regionConfigs(t, lab.Topology{Brokers: 3})
	for _, cfg := range all {
		cfg.Gossip.Key = configs.GossipKey(key)
	}
	return all
}

// readers is the number of idle consumers on a stream.
const readers = 30

// createClientData creates the unreplicated stream STOCK, with 7 of 10 messages consumed, and a replicated bucket and
// object store. Each contains the owner's name.
func createClientData(t *testing.T, js jetstream.JetStream, owner string) {
	t.Helper()
	must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "STOCK", Subjects: []string{"stock"}}))(t)
	for range 10 {
		must.Get(js.Publish(t.Context(), "stock", []byte(owner)))(t)
	}
	reader := must.Get(js.CreateConsumer(t.Context(), "STOCK", jetstream.ConsumerConfig{Durable: "reader", AckPolicy: jetstream.AckExplicitPolicy}))(t)
	acked := 0
	await(t, "the reader has acknowledged 7 messages", func() bool { // a cluster can drop the first pull for a new consumer
		for m := range must.Get(reader.Fetch(7-acked, jetstream.FetchMaxWait(2*time.Second)))(t).Messages() {
			if err := m.DoubleAck(t.Context()); err != nil {
				t.Fatal(err)
			}
			acked++
		}
		return acked == 7
	})
	for i := range readers { // a cluster restores consumers one by one, after their stream
		must.Get(js.CreateConsumer(t.Context(), "STOCK", jetstream.ConsumerConfig{Durable: fmt.Sprint("reader-", i), AckPolicy: jetstream.AckExplicitPolicy}))(t)
	}
	var bucket jetstream.KeyValue
	await(t, "the brokers know each other", func() (known bool) {
		made, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "conf", Replicas: 3})
		bucket = made
		return err == nil
	})
	must.Get(bucket.PutString(t.Context(), "owner", owner))(t)
	store := must.Get(js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "files", Replicas: 3}))(t)
	must.Get(store.PutString(t.Context(), "large", strings.Repeat(owner, 100_000)))(t)
}

func checkClientData(t *testing.T, js jetstream.JetStream, owner string) {
	t.Helper()
	next := must.Get(must.Get(js.Consumer(t.Context(), "STOCK", "reader"))(t).Next())(t)
	if meta := must.Get(next.Metadata())(t); meta.Sequence.Stream != 8 || string(next.Data()) != owner {
		t.Errorf("the consumer of %s resumes at %d, with a message from %s", owner, meta.Sequence.Stream, next.Data())
	}
	for i := range readers {
		if _, err := js.Consumer(t.Context(), "STOCK", fmt.Sprint("reader-", i)); err != nil {
			t.Errorf("consumer %d of %s: %v", i, owner, err)
		}
	}
	if e := must.Get(must.Get(js.KeyValue(t.Context(), "conf"))(t).Get(t.Context(), "owner"))(t); string(e.Value()) != owner {
		t.Errorf("the bucket of %s has %q", owner, e.Value())
	}
	large := ""
	await(t, "the object can be read", func() bool { // fails during leader election
		text, err := must.Get(js.ObjectStore(t.Context(), "files"))(t).GetString(t.Context(), "large")
		large = text
		return err == nil
	})
	if large != strings.Repeat(owner, 100_000) {
		t.Errorf("%s has a different object of %d bytes", owner, len(large))
	}
}
