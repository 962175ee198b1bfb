package snapshot_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/testkit/must"
)

func open(t *testing.T, secret string) *broker.Broker {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Name: "us-east-1", Cluster: "us-east", Data: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0", Secret: []byte(secret)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

// messages iterates over a stream's messages for Restore.
func messages(ctx context.Context, b *broker.Broker, s saved.Stream) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		err := b.Archives().Messages(ctx, s.Team, s.Name, s.Range(), func(e *entry.Entry) error {
			if !yield(e, nil) {
				return fmt.Errorf("iteration stopped")
			}
			return nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// The target has a different secret. The data is a log with holes, a client's bucket, and a consumer with out-of-order
// acks.
func TestRestoreIntoAnotherBroker(t *testing.T) {
	t.Parallel()
	from, to := open(t, "one"), open(t, "another")
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	topics := []geo.Topic{"orders.>"}
	log := must.Get(from.OpenOrigin(t.Context(), logdef.LogConfig{ID: id, Topics: topics}))(t)
	js := must.Get(jetstream.New(must.Get(nats.Connect(from.URL()))(t)))(t)
	defer js.Conn().Close()
	for i := range 10 {
		must.Get(js.Publish(t.Context(), fmt.Sprintf("orders.%d", i), []byte("hello"), jetstream.WithMsgID(fmt.Sprint(i))))(t)
	}
	reader := must.Get(js.CreateConsumer(t.Context(), id.Stream(), jetstream.ConsumerConfig{Durable: "reader", AckPolicy: jetstream.AckExplicitPolicy}))(t)
	batch := must.Get(reader.Fetch(5))(t)
	for m := range batch.Messages() {
		if meta := must.Get(m.Metadata())(t); meta.Sequence.Stream != 2 {
			if err := m.DoubleAck(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := log.DeleteEntries(t.Context(), []geo.Offset{7, 10}); err != nil {
		t.Fatal(err)
	}
	bucket := must.Get(js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "conf"}))(t)
	for range 3 {
		must.Get(bucket.PutString(t.Context(), "a", "b"))(t)
	}

	listed := must.Get(from.Archives().Streams(t.Context()))(t)
	if len(listed) != 2 {
		t.Fatalf("%d streams: %v", len(listed), listed)
	}
	for _, brief := range listed {
		whole := must.Get(from.Archives().Stream(t.Context(), brief.Team, brief.Name))(t)
		if err := to.Archives().Restore(t.Context(), whole, messages(t.Context(), from, whole)); err != nil {
			t.Fatal(err)
		}
	}

	again := must.Get(to.OpenOrigin(t.Context(), logdef.LogConfig{ID: id, Topics: topics}))(t)
	if fenced := must.Get(again.Fenced(t.Context()))(t); !fenced {
		t.Error("the restored log is not fenced")
	}
	if err := again.Unfence(t.Context(), topics); err != nil {
		t.Fatal(err)
	}
	copied := must.Get(jetstream.New(must.Get(nats.Connect(to.URL()))(t)))(t)
	defer copied.Conn().Close()
	for offset, want := range map[uint64]bool{1: true, 6: true, 7: false, 9: true, 10: false} {
		here := must.Get(js.Stream(t.Context(), id.Stream()))(t)
		there := must.Get(copied.Stream(t.Context(), id.Stream()))(t)
		a, _ := here.GetMsg(t.Context(), offset)
		b, err := there.GetMsg(t.Context(), offset)
		switch {
		case !want && err == nil:
			t.Errorf("offset %d was deleted, and is back", offset)
		case want && (err != nil || a.Subject != b.Subject || !a.Time.Equal(b.Time) || string(a.Data) != string(b.Data)):
			t.Errorf("offset %d: %v, %v became %v", offset, err, a, b)
		}
	}
	if ack := must.Get(copied.Publish(t.Context(), "orders.x", nil))(t); ack.Sequence != 11 {
		t.Errorf("the log continues at %d", ack.Sequence)
	}
	if ack := must.Get(copied.Publish(t.Context(), "orders.3", nil, jetstream.WithMsgID("3")))(t); !ack.Duplicate {
		t.Error("a retried message is not deduplicated")
	}
	var info server.JSApiConsumerInfoResponse // it is a JetStream consumer until a node imports it
	reply := must.Get(copied.Conn().RequestWithContext(t.Context(), "$JS.API.CONSUMER.INFO."+id.Stream()+".reader", nil))(t)
	must.NoError(t, json.Unmarshal(reply.Data, &info))
	if info.AckFloor.Stream != 1 || info.NumAckPending != 1 || info.Delivered.Stream != 5 {
		t.Errorf("the consumer is at %+v", info.ConsumerInfo)
	}
	if e := must.Get(must.Get(copied.KeyValue(t.Context(), "conf"))(t).Get(t.Context(), "a"))(t); e.Revision() != 3 || time.Since(e.Created()) > time.Minute {
		t.Errorf("the key has revision %d", e.Revision())
	}
}
