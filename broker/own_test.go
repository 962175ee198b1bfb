package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit"
)

// Unmodified nats.go works as with any NATS server.
func TestClientsCanCreateOwnStreams(t *testing.T) {
	t.Parallel()
	b, _, _ := region(t)
	c, errs := plainClient(t, b)
	js, err := testkit.JetStream(c)
	if err != nil {
		t.Fatal(err)
	}
	useOwn(t, js, 1)
	if len(errs) > 0 {
		t.Error(<-errs)
	}
}

// Each broker is used, with one to three replicas.
func TestClusterClientsCanCreateOwnStreams(t *testing.T) {
	t.Parallel()
	for i, b := range openBrokers(t, clusterConfigs(t)) {
		js, err := testkit.JetStream(connect(t, b))
		if err != nil {
			t.Fatal(err)
		}
		useOwn(t, js, 1+i)
	}
}

// useOwn exercises streams, buckets and object stores as applications do.
func useOwn(t *testing.T, js jetstream.JetStream, replicas int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	// soon retries while a new stream has not propagated to this broker. Until then a client gets "no responders", or a
	// timeout through a leaf node.
	soon := func(what string, try func(context.Context) error, early ...error) {
		t.Helper()
		early = append(early, nats.ErrNoResponders, jetstream.ErrNoStreamResponse, context.DeadlineExceeded)
		var err error
		await(t, func() bool {
			short, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			err = try(short)
			return !slices.ContainsFunc(early, func(e error) bool { return errors.Is(err, e) })
		})
		must(what, err)
	}
	bucket := jetstream.KeyValueConfig{Bucket: "conf", History: 3, TTL: time.Hour, LimitMarkerTTL: time.Minute, Replicas: replicas}
	var kv jetstream.KeyValue
	var err error
	await(t, func() bool { // brokers that have just started may see each other as offline
		kv, err = js.CreateKeyValue(ctx, bucket)
		var refused *jetstream.APIError
		return !errors.As(err, &refused) || refused.Code != 503 && !strings.Contains(refused.Description, "peer offline")
	})
	must("create a bucket", err)
	var revision uint64
	soon("create a key", func(ctx context.Context) error {
		revision, err = kv.Create(ctx, "color", []byte("red"))
		return err
	})
	_, err = kv.Update(ctx, "color", []byte("blue"), revision)
	must("update it", err)
	if _, err = kv.Update(ctx, "color", []byte("green"), revision); err == nil {
		t.Error("an old revision is updated")
	}
	var key jetstream.KeyValueEntry
	soon("get it", func(ctx context.Context) error { // any copy may respond, including a lagging one
		if key, err = kv.Get(ctx, "color"); err == nil && key.Revision() == revision {
			return jetstream.ErrKeyNotFound
		}
		return err
	}, jetstream.ErrKeyNotFound)
	if string(key.Value()) != "blue" {
		t.Errorf("the key is %v", key)
	}
	watch, err := kv.WatchAll(ctx)
	must("watch", err)
	for e := jetstream.KeyValueEntry(nil); e == nil; { // nil marks the end of the initial values of a copy that may lag
		select {
		case e = <-watch.Updates():
		case <-ctx.Done():
			t.Fatal("no update for the key was received")
		}
	}
	must("stop watching", watch.Stop())
	must("purge a key", kv.Purge(ctx, "color"))
	must("purge what is deleted", kv.PurgeDeletes(ctx))
	bucket.History = 5
	_, err = js.CreateOrUpdateKeyValue(ctx, bucket)
	must("change a bucket", err)

	files, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files", Replicas: replicas})
	must("create an object store", err)
	soon("put an object", func(ctx context.Context) error {
		_, err = files.PutBytes(ctx, "large", make([]byte, 300_000))
		return err
	})
	var got []byte
	soon("get it", func(ctx context.Context) error { // the copy that is read may lag
		got, err = files.GetBytes(ctx, "large")
		return err
	}, jetstream.ErrDigestMismatch, jetstream.ErrObjectNotFound)
	if len(got) != 300_000 {
		t.Errorf("the object has %d bytes", len(got))
	}
	must("delete it", files.Delete(ctx, "large"))

	cfg := jetstream.StreamConfig{Name: "MINE", Subjects: []string{"mine.>"}, Replicas: replicas}
	_, err = js.CreateStream(ctx, cfg)
	must("create a stream", err)
	cfg.Subjects = append(cfg.Subjects, "ours")
	s, err := js.CreateOrUpdateStream(ctx, cfg)
	must("change it", err)
	_, err = js.Publish(ctx, "ours", nil)
	must("publish", err)
	_, err = s.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "reader"})
	must("create a consumer", err)
	paused, err := s.PauseConsumer(ctx, "reader", time.Now().Add(time.Hour))
	if must("pause it", err); !paused.Paused {
		t.Errorf("it is not paused: %+v", paused)
	}
	must("delete a message", s.DeleteMsg(ctx, 1))
	must("purge", s.Purge(ctx))
	must("delete a stream", js.DeleteStream(ctx, "MINE"))
	must("delete a bucket", js.DeleteKeyValue(ctx, "conf"))
	must("delete an object store", js.DeleteObjectStore(ctx, "files"))
}

func TestClientStreamsCannotOverlapLogs(t *testing.T) {
	t.Parallel()
	b, origin, replica := region(t)
	c, _ := plainClient(t, b)
	js, err := testkit.JetStream(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Block([]geo.Topic{"later.>"}); err != nil { // a log that is not open yet
		t.Fatal(err)
	}
	logsAreUntouched(t, js)
	all, err := js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "ORDERS@us-east"}}})
	if err != nil {
		t.Fatal(err)
	}
	await(t, func() bool {
		info, err := all.Info(deadline(t))
		return err == nil && info.State.Msgs == 10
	})
	if o, r := extentOf(t, origin), extentOf(t, replica); o.Entries != 10 || r.Entries != 10 {
		t.Errorf("something changed: origin %+v, replica %+v", o, r)
	}
}

// logsAreUntouched checks that clients cannot create streams that capture or republish to the topics of ORDERS.
func logsAreUntouched(t *testing.T, js jetstream.JetStream) {
	t.Helper()
	external := &jetstream.ExternalStream{APIPrefix: "$JS.other.API", DeliverPrefix: "deliver"}
	for what, c := range map[string]struct {
		cfg  jetstream.StreamConfig
		want string
	}{
		"a log's topic":             {jetstream.StreamConfig{Subjects: []string{"orders.x"}}, "orders.>"},
		"a log that opens later":    {jetstream.StreamConfig{Subjects: []string{"later.x"}}, "later.>"},
		"a wildcard":                {jetstream.StreamConfig{Subjects: []string{"*.x"}}, "orders.>"},
		"everything":                {jetstream.StreamConfig{Subjects: []string{">"}, NoAck: true}, "orders.>"},
		"geomq's own subjects":      {jetstream.StreamConfig{Subjects: []string{"GEOMQ.API.>"}}, "GEOMQ.>"},
		"republishing to a log":     {jetstream.StreamConfig{Subjects: []string{"a"}, RePublish: &jetstream.RePublish{Source: ">", Destination: "orders.x"}}, "orders.>"},
		"republishing to JetStream": {jetstream.StreamConfig{Subjects: []string{"a"}, RePublish: &jetstream.RePublish{Source: ">", Destination: "$JS.API.STREAM.PURGE.ORDERS@us-east"}}, "$JS.>"},
		"a mirror of a log":         {jetstream.StreamConfig{Mirror: &jetstream.StreamSource{Name: "ORDERS@us-east"}}, "as a source"},
		"another domain":            {jetstream.StreamConfig{Sources: []*jetstream.StreamSource{{Name: "X", External: external}}}, "this region directly"},
		"a log's name":              {jetstream.StreamConfig{Name: "NEW@us-east", Subjects: []string{"a"}}, "geomq config reference"},
	} {
		if c.cfg.Name == "" {
			c.cfg.Name = "MINE"
		}
		var refused *jetstream.APIError
		if _, err := js.CreateStream(deadline(t), c.cfg); !errors.As(err, &refused) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// The client's stream was created first.
func TestOpenOriginNamesOverlappingStream(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	js, err := testkit.JetStream(connect(t, b))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "MINE", Subjects: []string{"orders.old"}}); err != nil {
		t.Fatal(err)
	}
	for _, queues := range []int{0, 4} {
		cfg := logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Spread: geo.Spread{Queues: queues, Key: 2}}
		_, err := b.OpenOrigin(deadline(t), cfg)
		if conflict := new(jsapi.ConflictError); !errors.As(err, &conflict) || !slices.ContainsFunc(conflict.Differences, func(d string) bool { return strings.Contains(d, "MINE") }) {
			t.Errorf("with %d queues: %v", queues, err)
		}
	}
}
