package virtual

import (
	"testing"
	"time"

	"geomq/broker/server/wire"
	"geomq/geo/group"
)

// oneConnection is a Sender whose inboxes all belong to connection 7.
type oneConnection struct{ Sender }

func (oneConnection) Connections(string) []uint64 { return []uint64{7} }

// A gateway has moved the last member just after the session has pulled a message for it.
func TestDepartureWaitsForThePullInFlight(t *testing.T) {
	src := &source{pull: call{id: 1, messages: 1}}
	s := &session{relay: &relay{sessions: &sessionTable{}}, group: &group.Definition{Name: "billing"}, sources: []*source{src}}
	if closeIfUnused(s, "billing") || s.closed {
		t.Fatal("the session was closed, so the message would be redelivered only after the ack wait")
	}

	// In a cluster, this status overtakes the messages, which wait for their quorum.
	s.receiveStatus(src, &wire.Msg{Subject: []byte("inbox.1"), Header: statusHeader(statusBatchCompleted)})
	if closeIfUnused(s, "billing") || s.closed {
		t.Fatal("the session was closed after the status, but before the message")
	}

	src.countDelivery(100)
	if !closeIfUnused(s, "billing") || !s.closed {
		t.Error("the session is still open after its pull has ended")
	}
}

func TestPushSubscriberStaysAMemberWhileItWaits(t *testing.T) {
	rl := &relay{}
	s := &session{relay: rl, sender: oneConnection{}, group: &group.Definition{Name: "billing"}, waiting: []*request{{inbox: "deliver"}}}
	began := time.Now()
	for elapsed := time.Duration(0); elapsed < 3*memberTimeout; elapsed += time.Second {
		s.renewMembers(began.Add(elapsed))
		rl.members.removeExpired(began.Add(elapsed))
	}
	closed := func(uint64) bool { return false }
	if deserted := rl.members.removeClosed(closed); len(deserted) != 1 {
		t.Errorf("after its connection has closed, these groups have no members: %q", deserted)
	}
}
