package private

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

func TestReturnedDeliveryIsNotCounted(t *testing.T) {
	for _, tap := range []string{"none", "before", "after"} {
		t.Run("tap "+tap, func(t *testing.T) {
			s := newSyncedStream(t, jetstream.StreamConfig{}, false)
			c, err := s.js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour, MaxDeliver: 3, MaxAckPending: 1})
			must.NoError(t, err)
			_, err = s.js.Publish(t.Context(), "events.a", nil)
			must.NoError(t, err)
			refuseAll := Tap{OwnInbox: "own.", Check: func(string, func(string) string) Verdict { return Verdict{Refusal: []byte("{}")} }}
			if tap == "before" {
				must.NoError(t, refuseAll.Install(s.Stream))
			}
			m := nextDelivery(t, c, 1)
			for count := uint64(1); count <= 3; count++ {
				for range 2 {
					must.NoError(t, (GroupConsumer{s.Stream, "c"}).Return([]Delivery{{1, count}, {1, count}, {2, 1}})) // repeated and unknown ones have no effect
					if tap == "after" {
						must.NoError(t, refuseAll.Install(s.Stream))
					}
					probe, err := s.js.Conn().Request("$JS.API.CONSUMER.MSG.NEXT."+stream+".c", []byte(`{"batch":1,"max_bytes":1}`), time.Minute)
					if err != nil || probe.Header.Get("Status") != "409" {
						t.Fatalf("a probe returned %v, %v", probe, err)
					}
					m = nextDelivery(t, c, count)
				}
				if count < 3 {
					must.NoError(t, m.Nak())
					nextDelivery(t, c, count+1)
				}
			}
			if tap != "none" {
				reply, err := s.js.Conn().RequestMsg(&nats.Msg{Subject: "events.a", Header: nats.Header{jetstream.ExpectedStreamHeader: {stream}}}, time.Minute)
				if err != nil || string(reply.Data) != "{}" {
					t.Errorf("the tap is not in effect: %v, %v", reply, err)
				}
			}
		})
	}
}

func TestReturnedMessageKeepsItsBackoff(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	const first = 300 * time.Millisecond
	c, err := s.js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "c", BackOff: []time.Duration{first, time.Hour}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.js.Publish(t.Context(), "events.a", nil); err != nil {
		t.Fatal(err)
	}
	nextDelivery(t, c, 1)
	if err := (GroupConsumer{s.Stream, "c"}).Return([]Delivery{{1, 1}}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * first) // the timer of the returned delivery expires
	nextDelivery(t, c, 1)
	nextDelivery(t, c, 2) // not after an hour
}

func nextDelivery(t *testing.T, c jetstream.Consumer, count uint64) jetstream.Msg {
	t.Helper()
	m, err := c.Next()
	if err != nil {
		t.Fatalf("waiting for delivery %d: %v", count, err)
	}
	if meta, err := m.Metadata(); err != nil || meta.NumDelivered != count {
		t.Fatalf("got the delivery %+v, %v; want number %d", meta, err, count)
	}
	return m
}
