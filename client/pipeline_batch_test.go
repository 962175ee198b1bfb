package client

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/batch"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// batchRegion is a server with a log that takes only single publishes. The test answers its batches.
type batchRegion struct {
	*region
	producer *Producer
	service  *nats.Subscription
	batches  atomic.Int64
}

// newBatchRegion returns a region whose reply to a probe has that name. answer returns the result of a message in a batch.
func newBatchRegion(t *testing.T, name string, answer func(*region, batch.Message) batch.Result) *batchRegion {
	s := natstest.Start(t, &server.Options{Port: -1, JetStream: true, JetStreamDomain: "us-east", StoreDir: t.TempDir()})
	b := &testBroker{t: t, server: s}
	// On a busy machine, the test's answers can exceed the default timeouts. The retries would then reorder the subjects.
	cfg := ProducerConfig{URL: b.url(), AckTimeout: deadline, Options: []nats.Option{nats.PingInterval(deadline)}}
	r := &batchRegion{region: b.region(), producer: producer(t, cfg)}
	r.origin(east.Stream(), "orders.>")
	r.service = must.Get(r.nc.Subscribe(batch.Subject, func(m *nats.Msg) {
		messages, err := batch.DecodeMessages(nil, m.Data)
		if err != nil {
			_ = m.Respond([]byte(name))
			return
		}
		r.batches.Add(1)
		var results []batch.Result
		for _, message := range messages {
			results = append(results, answer(r.region, message))
		}
		_ = m.Respond(batch.AppendResults(nil, results))
	}))(t)
	must.NoError(t, r.nc.Flush())
	return r
}

// store publishes a message of a batch by itself.
func (r *region) store(m batch.Message) batch.Result {
	header, _ := nats.DecodeHeadersMsg(m.Header)
	ack, err := r.js.PublishMsg(r.t.Context(), &nats.Msg{Subject: string(m.Subject), Header: header, Data: m.Body})
	if err != nil {
		return batch.Result{}
	}
	return batch.Result{Status: batch.Stored, Stream: ack.Stream, Offset: geo.Offset(ack.Sequence)}
}

// produce publishes the next 200 messages. Each must be acknowledged with the offset after the previous one's.
func (r *batchRegion) produce(t *testing.T, last *geo.Offset, body func(i int) []byte) {
	t.Helper()
	messages := make([]Message, 200)
	for i := range messages {
		messages[i] = Message{Subject: fmt.Sprint("orders.", i%3), Body: body(i)}
	}
	for _, ack := range must.Get(r.producer.ProduceAll(t.Context(), messages))(t) {
		*last++
		if ack.Offset != *last || ack.Stream != east.Stream() {
			t.Fatalf("message %d has the acknowledgement %+v", *last, ack)
		}
	}
}

func emptyBody(int) []byte { return nil }

func (r *batchRegion) produceUntilBatched(t *testing.T) (last geo.Offset) {
	t.Helper()
	must.WaitFor(t, deadline, "a batch", func() bool {
		r.produce(t, &last, emptyBody)
		return r.batches.Load() > 0
	})
	return last
}

func TestOnlyWaitingMessagesAreBatched(t *testing.T) {
	t.Parallel()
	r := newBatchRegion(t, "us-east", (*region).store)
	last := r.produceUntilBatched(t)
	// These have to wait for the batches before them, because they do not fit into one.
	largest := make([]byte, r.nc.MaxPayload()-100)
	r.produce(t, &last, func(i int) []byte {
		if i%50 == 49 {
			return largest
		}
		return nil
	})

	before := r.batches.Load()
	must.Get(r.producer.ProduceAll(t.Context(), []Message{{Subject: "orders.lone"}}))(t)
	if r.batches.Load() != before {
		t.Error("a lone message was sent in a batch")
	}
}

func TestUnbatchedMessagesArePublishedInOrder(t *testing.T) {
	t.Parallel()
	t.Run("no log has the subject", func(t *testing.T) {
		r := newBatchRegion(t, "us-east", func(*region, batch.Message) batch.Result {
			time.Sleep(50 * time.Microsecond) // so that the replies to the batches in flight arrive one by one
			return batch.Result{Status: batch.Refused, Code: batch.CodeNoLog}
		})
		last := r.produceUntilBatched(t)
		r.produce(t, &last, emptyBody)
	})
	t.Run("a gateway moves the connection to 0.5.0", func(t *testing.T) {
		r := newBatchRegion(t, "us-east", (*region).store)
		last := r.produceUntilBatched(t)
		must.NoError(t, r.service.Unsubscribe())
		must.NoError(t, r.nc.Flush())
		r.produce(t, &last, emptyBody)
	})
	t.Run("the server is a leaf node", func(t *testing.T) {
		r := newBatchRegion(t, "hub", (*region).store)
		var last geo.Offset
		for range 5 {
			r.produce(t, &last, emptyBody)
		}
		if n := r.batches.Load(); n > 0 {
			t.Errorf("%d batches have bypassed the leaf node", n)
		}
	})
}

// Each key has one message in flight. Every fifth is stored without a known result, or refused.
func TestFailedMessagesOfABatchKeepTheirIDsAndTheOrderOfTheirKeys(t *testing.T) {
	t.Parallel()
	answered := 0
	r := newBatchRegion(t, "us-east", func(r *region, m batch.Message) batch.Result {
		if len(m.Body) == 0 {
			return r.store(m)
		}
		answered++
		switch answered % 10 {
		case 0:
			r.store(m)
			return batch.Result{Status: batch.Unknown, Code: batch.CodeTimeout}
		case 5:
			return batch.Result{Status: batch.Refused, Code: batch.CodeNoResponders}
		}
		return r.store(m)
	})
	first := r.produceUntilBatched(t) + 1
	const keys, rounds = 100, 5
	var messages []Message
	for i := range keys * rounds {
		messages = append(messages, Message{Subject: "orders", Key: new(fmt.Sprint(i % keys)), Body: fmt.Append(nil, i%keys, " ", i/keys)})
	}
	acks := must.Get(r.producer.ProduceAll(t.Context(), messages))(t)

	stored := r.bodies(east.Stream())
	duplicates := 0
	for i, ack := range acks {
		if stored[ack.Offset] != string(messages[i].Body) {
			t.Fatalf("%q was acknowledged at %d, which holds %q", messages[i].Body, ack.Offset, stored[ack.Offset])
		}
		if ack.Duplicate {
			duplicates++
		}
	}
	next := map[string]int{}
	for offset := first; int(offset) <= len(stored); offset++ {
		key, round, _ := strings.Cut(stored[offset], " ")
		if round != fmt.Sprint(next[key]) {
			t.Fatalf("key %s has message %s in the place of %d", key, round, next[key])
		}
		next[key]++
	}
	if duplicates == 0 {
		t.Error("no message with an unknown outcome was retried")
	}
}
