package groups

import (
	"testing"

	"geomq/geo/group"
	"geomq/internal/sys"
)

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
