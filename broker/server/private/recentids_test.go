package private

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestRecentIDsForgetUnwrittenAndExpiredMessages(t *testing.T) {
	r := newRecentIDs()
	expect := func(when string, want map[string]uint64) {
		t.Helper()
		for _, id := range []string{"a", "b", "c"} {
			if got, _ := r.find(id); got != want[id] {
				t.Errorf("%s, ID %s has offset %d, want %d", when, id, got, want[id])
			}
		}
	}
	if !r.stage("a", 1) || !r.stage("b", 3) || r.stage("a", 4) {
		t.Fatal("a batch does not accept each ID exactly once")
	}
	r.commit(2, 100)
	expect("after a write through offset 2", map[string]uint64{"a": 1})

	r.stage("b", 3)
	r.stage("c", 4)
	r.commit(4, 200)
	r.expire(199)
	expect("after the first batch has expired", map[string]uint64{"b": 3, "c": 4})

	r.expire(200)
	expect("after both have expired", nil)
}

func TestGroupCommitDetectsDuplicatesOnlyWithinTheWindow(t *testing.T) {
	const window = 2 * time.Second
	s := newSyncedStream(t, jetstream.StreamConfig{Duplicates: window}, true)
	var messages []*nats.Msg
	for i := range 10 {
		messages = append(messages, &nats.Msg{Subject: "events.a", Reply: "reply.a", Header: nats.Header{jetstream.MsgIDHeader: {fmt.Sprint(i)}}})
	}
	began := time.Now()
	replies := s.publishTogether(t, messages)
	for range messages {
		if _, err := replies.NextMsg(time.Minute); err != nil {
			t.Fatal(err)
		}
	}

	// A repetition must not extend the window, or this loop would not end.
	for time.Since(began) < time.Minute {
		ack, err := s.js.Publish(t.Context(), "events.a", nil, jetstream.WithMsgID("9"))
		switch {
		case err != nil:
			t.Fatal(err)
		case ack.Duplicate && ack.Sequence != 10:
			t.Fatalf("the duplicate of message 10 is acknowledged as %d", ack.Sequence)
		case ack.Duplicate:
			time.Sleep(window / 20)
		case time.Since(began) < window:
			t.Fatalf("the message was stored again after %s", time.Since(began))
		default:
			return
		}
	}
	t.Error("the ID has not expired")
}
