package virtual

import (
	"testing"
	"time"

	"geomq/geo/group"
)

// oneConnection is a Sender whose inboxes all belong to connection 7.
type oneConnection struct{ Sender }

func (oneConnection) Connections(string) []uint64 { return []uint64{7} }

func TestPushSubscriberStaysAMemberWhileItWaits(t *testing.T) {
	rl := &relay{}
	s := &session{relay: rl, sender: oneConnection{}, group: &group.Definition{Name: "billing"}, waiting: []*request{{Inbox: "deliver"}}}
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
