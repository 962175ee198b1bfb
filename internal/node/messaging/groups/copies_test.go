package groups

import (
	"testing"

	"geomq/dedupe"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/sys"
)

func TestMessagesWithOneIDAreCopiesOnlyWithinTheWindow(t *testing.T) {
	first := entry.Entry{Offset: 1, Subject: []byte("orders.x"), Header: []byte("NATS/1.0\r\nNats-Msg-Id: a\r\n\r\n")}
	for delay, want := range map[int64]bool{int64(dedupe.CopyWindow): true, int64(dedupe.CopyWindow) + 1: false} {
		second := first
		second.Time += delay
		if areCopies(&first, &second) != want || areCopies(&second, &first) != want {
			t.Errorf("messages that are %d ns apart should be copies: %t", delay, want)
		}
	}
}

// A node of 0.4.0 acknowledges the messages that a filter has rejected like any others.
func TestAcknowledgementFromAnEarlierReleaseIsNoEvidence(t *testing.T) {
	ack := group.Ack{Kind: group.AckReply, Offset: 7, Body: "+ACK"}
	for marks, want := range map[bool]group.Ack{true: ack, false: unprocessedAck(7)} {
		r := &ackRouter{wake: sys.NewSignal(), queues: map[string]*ackQueue{}}
		r.addForwarded(&ForwardedAcks{PositionKey: PositionKey{Group: "billing"}, Acks: []group.Ack{ack}, MarksUnprocessed: marks})
		if got := r.queues["billing"].acks[0].Ack; got != want {
			t.Errorf("with MarksUnprocessed=%t, %+v is queued, want %+v", marks, got, want)
		}
	}
}
