package logstream

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/natstest"
)

const stream = "ORDERS@us-east"

// broker starts a NATS server with a log of n entries.
func broker(t *testing.T, n int) jetstream.JetStream {
	t.Helper()
	s := natstest.Start(t, &server.Options{JetStream: true})
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: stream, Subjects: []string{"orders.>"}}); err != nil {
		t.Fatal(err)
	}
	for i := range n {
		if _, err := js.Publish(t.Context(), "orders.x", fmt.Append(nil, i+1)); err != nil {
			t.Fatal(err)
		}
	}
	return js
}

func remove(t *testing.T, js jetstream.JetStream, offsets ...uint64) {
	t.Helper()
	s, err := js.Stream(t.Context(), stream)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range offsets {
		if err := s.DeleteMsg(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}
}

func TestBoundedReadEndsDespiteDeletedEntries(t *testing.T) {
	js := broker(t, 10)
	remove(t, js, 2, 9, 10)
	for _, c := range []struct {
		start, until geo.Offset
		want         string
	}{
		{0, 5, "[1 3 4 5]"}, {4, 8, "[4 5 6 7 8]"}, {7, 10, "[7 8]"}, {9, 10, "[]"}, {2, 2, "[]"}, {6, 5, "[]"}, {11, 20, "[]"},
	} {
		got := []geo.Offset{}
		err := Read(t.Context(), js, ReadConfig{Stream: stream, Start: c.start, Until: c.until}, func(m Message) error {
			if string(m.Data()) != fmt.Sprint(m.Offset) || m.Stored.IsZero() {
				t.Errorf("offset %d holds %q of %s", m.Offset, m.Data(), m.Stored)
			}
			got = append(got, m.Offset)
			return nil
		})
		if err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("%d to %d: %v, %v", c.start, c.until, got, err)
		}
	}
}

// nats.go recovers from most failures itself. If it does not, the next consumer resumes where the last one ended.
func TestNextAttemptResumesAfterTheLastDelivery(t *testing.T) {
	js := broker(t, 6)
	cfg := ReadConfig{Stream: stream, Until: 6, Batch: 10}
	var got []geo.Offset
	for range 2 {
		ctx, cancel := context.WithCancel(t.Context())
		err := attempt(ctx, js, &cfg, func(m Message) error {
			if got = append(got, m.Offset); m.Offset == 3 {
				cancel()
			}
			return nil
		})
		cancel()
		// Buffered messages may be delivered before the cancellation is noticed.
		if !errors.Is(err, context.Canceled) && !errors.Is(err, errDone) {
			t.Fatal(err)
		}
	}
	if fmt.Sprint(got) != "[1 2 3 4 5 6]" {
		t.Fatalf("read %v", got)
	}
}

func TestReadTerminationErrors(t *testing.T) {
	js := broker(t, 3)
	own := errors.New("enough")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		ctx  context.Context
		cfg  ReadConfig
		want error
	}{
		"the caller":  {t.Context(), ReadConfig{Stream: stream}, own},
		"the context": {ended, ReadConfig{Stream: stream}, context.Canceled},
		"no stream":   {t.Context(), ReadConfig{Stream: "NONE@us-east"}, ErrGone},
	} {
		if err := Read(c.ctx, js, c.cfg, func(Message) error { return own }); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// laggingFollower reports consumers as a cluster does for one on a broker that has not applied any entry yet.
type laggingFollower struct{ jetstream.JetStream }

func (l laggingFollower) OrderedConsumer(ctx context.Context, stream string, cfg jetstream.OrderedConsumerConfig) (jetstream.Consumer, error) {
	c, err := l.JetStream.OrderedConsumer(ctx, stream, cfg)
	if err == nil {
		c.CachedInfo().NumPending, c.CachedInfo().Cluster = 0, &jetstream.ClusterInfo{Leader: "follower"}
	}
	return c, err
}

func TestBoundedReadAtALaggingFollowerMissesNothing(t *testing.T) {
	js := broker(t, 5)
	remove(t, js, 4, 5)
	read := 0
	err := Read(t.Context(), laggingFollower{js}, ReadConfig{Stream: stream, Start: 1, Until: 5}, func(Message) error { read++; return nil })
	if err != nil || read != 3 {
		t.Errorf("read %d entries, %v; want 3", read, err)
	}
}
