package rocketmq

import (
	"slices"
	"testing"
)

// A group redelivers released messages after newer ones, and in any order.
func TestMemberPassesOnTheOldestMessagesFirst(t *testing.T) {
	m := &member{session: &session{server: &Server{}}, parts: map[string]*part{}, arrived: make(chan struct{})}
	for _, offset := range []uint64{5, 6, 3, 4, 1, 2} {
		m.receive(&delivery{stored: stored{stream: "RMQ@us-east", offset: offset}}, false)
	}
	messages, _ := m.take(taker{lane: &lane{}}, nil, 0, 1, 3)
	var got []uint64
	for _, message := range messages {
		got = append(got, message.offset)
	}
	if want := []uint64{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("got the offsets %v, want %v", got, want)
	}
}
