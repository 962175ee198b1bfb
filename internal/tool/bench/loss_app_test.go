package bench

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// slowRegion acknowledges every publish after a fixed delay.
type slowRegion struct {
	jetstream.JetStream
	after          time.Duration
	got, now, peak atomic.Int64
}

func (s *slowRegion) PublishMsg(ctx context.Context, _ *nats.Msg, _ ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	s.got.Add(1)
	s.peak.Store(max(s.peak.Load(), s.now.Add(1)))
	defer s.now.Add(-1)
	select {
	case <-time.After(s.after):
		return &jetstream.PubAck{Stream: "ORDERS@us-east"}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// One message is processed every 10 s, for minutes after the last publish.
func TestLateMessagesAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		known := newTally()
		for n := range 30 {
			id := strconv.Itoa(n)
			known.acked(id)
			time.AfterFunc(time.Duration(n)*10*time.Second, func() { known.processed(delivery{id: id}) })
		}
		known.acked("lost")
		known.idle(t.Context(), 15*time.Second)
		var r LossReport
		if known.count(&r); r.Gone != 1 || r.Worked != 30 {
			t.Errorf("%+v", r)
		}
	})
}

// With a 3 s ack latency, the application slows down and does not retry. Early retries would overload a slow region
// further.
func TestApplicationDoesNotRetrySlowAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		region := &slowRegion{after: 3 * time.Second}
		a := &app{region: "us-east", js: region, tally: newTally(), onAck: func(time.Time, string) {}}
		stop := make(chan struct{})
		time.AfterFunc(30*time.Second, func() { close(stop) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a.publish(ctx, 200, stop)
		for n := range int(region.got.Load()) {
			if id := "us-east-" + strconv.Itoa(n); !a.tally.of(id).acked {
				t.Fatalf("%d messages were sent, and %s was not acknowledged", region.got.Load(), id)
			}
		}
		if got, peak := region.got.Load(), region.peak.Load(); got < 4000 || peak > maxInFlight {
			t.Errorf("%d messages in 30 s, up to %d in flight", got, peak)
		}
	})
}
