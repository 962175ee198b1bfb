package broker

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit"
)

// fencedCopiesAgree checks that every copy stores entries under their original subjects, even if the log was fenced or
// unfenced before the copy applied them.
func fencedCopiesAgree(t *testing.T, brokers []*Broker) {
	s, topics := geo.Spread{Queues: 2, Key: 3}, []geo.Topic{"keyed.>"}
	var queues []*CommitLog
	for _, id := range s.CommitLogs("KEYED", "us-east") {
		l, err := brokers[0].OpenOrigin(deadline(t), logdef.LogConfig{ID: id, Topics: topics, Spread: s, Replicas: len(brokers)})
		if err != nil {
			t.Fatal(err)
		}
		queues = append(queues, l)
	}
	if err := brokers[0].gate.Spread("KEYED", topics, s); err != nil {
		t.Fatal(err)
	}
	js, err := connect(t, brokers[0]).JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan map[string]map[uint64]string)
	go func() { written <- publishKeyed(ctx, js) }()
	for range 15 {
		for _, l := range queues {
			ctx := deadline(t) // a busy machine may cause an election
			err := jsapi.Retry(ctx, func() error { _, err := l.Fence(ctx); return err })
			if err == nil {
				err = jsapi.Retry(ctx, func() error { return l.Unfence(ctx, topics) })
			}
			if err != nil {
				t.Error(err)
			}
		}
	}
	stop()
	all := <-written
	if len(all) == 0 {
		t.Fatal("no message was acknowledged")
	}
	for _, b := range brokers {
		own, err := connect(t, b).JetStream() // whose direct gets b answers from its own copy
		if err != nil {
			t.Fatal(err)
		}
		for stream, subjects := range all {
			for offset, subject := range subjects {
				var got *nats.RawStreamMsg
				await(t, func() bool { got, err = own.GetMsg(stream, offset, nats.DirectGet()); return err == nil })
				if got.Subject != subject {
					t.Fatalf("%s has %s at offset %d of %s, not %s", b.cfg.Name, got.Subject, offset, stream, subject)
				}
			}
		}
	}
}

// publishKeyed publishes until ctx is cancelled, and returns the acknowledged subjects by stream and offset.
func publishKeyed(ctx context.Context, js nats.JetStreamContext) map[string]map[uint64]string {
	all := map[string]map[uint64]string{}
	for n := 0; ctx.Err() == nil; n++ {
		subject := fmt.Sprintf("keyed.created.%d", n%20)
		ack, err := js.Publish(subject, nil, nats.AckWait(time.Second), nats.RetryAttempts(0))
		if err != nil {
			continue // it is fenced
		}
		if all[ack.Stream] == nil {
			all[ack.Stream] = map[uint64]string{}
		}
		all[ack.Stream][ack.Sequence] = subject
	}
	return all
}
