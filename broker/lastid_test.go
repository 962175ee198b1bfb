package broker

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

func TestWrongLastMessageIDDoesNotStopReplicatedStream(t *testing.T) {
	t.Parallel()
	brokers := openBrokers(t, clusterConfigs(t))
	js, err := testkit.JetStream(connect(t, brokers[0]))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "OWN", Subjects: []string{"own"}, Replicas: 3}); err != nil {
			return err
		}
		_, err := js.Publish(ctx, "own", nil, jetstream.WithMsgID("a"))
		return err
	})
	steps := []struct {
		id, lastID   string
		lastSequence uint64
		want         uint64
		refusal      server.ErrorIdentifier
	}{
		{id: "b", lastID: "other", refusal: server.JSStreamWrongLastMsgIDErrF},
		{lastID: "other", refusal: server.JSStreamWrongLastMsgIDErrF},
		{id: "b", lastID: "a", want: 2},
		{id: "b", lastID: "a", want: 2}, // a retry
		{id: "c", lastID: "a", lastSequence: 2, refusal: server.JSStreamWrongLastMsgIDErrF},
		{id: "c", lastID: "b", lastSequence: 1, refusal: server.JSStreamWrongLastSequenceErrF},
		{id: "c", lastID: "b", lastSequence: 2, want: 3},
		{lastID: "c", want: 4},
	}
	for _, step := range steps {
		options := []jetstream.PublishOpt{jetstream.WithMsgID(step.id), jetstream.WithExpectLastMsgID(step.lastID)}
		if step.lastSequence > 0 {
			options = append(options, jetstream.WithExpectLastSequence(step.lastSequence))
		}
		ack, err := js.Publish(deadline(t), "own", nil, options...)
		if refused, ok := errors.AsType[*jetstream.APIError](err); ok && refused.ErrorCode == jetstream.ErrorCode(step.refusal) {
			continue
		}
		if err != nil || ack.Sequence != step.want {
			t.Fatalf("%+v: got %+v, %v", step, ack, err)
		}
	}
	for _, b := range brokers {
		if err := b.engine.Failing(); err != nil {
			t.Error(err)
		}
	}
}
