package rocketmq

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

func TestWhichTopicsAreNew(t *testing.T) {
	complete := jetstream.StreamState{FirstSeq: 1, LastSeq: 1000, Bytes: 1 << 20}
	truncated := jetstream.StreamState{FirstSeq: 1001, LastSeq: 2000, Bytes: 1 << 20}
	large := jetstream.StreamState{FirstSeq: 1, LastSeq: 1000, Bytes: 10 << 30}
	for _, test := range []struct {
		name   string
		state  jetstream.StreamState
		offset uint64
		age    time.Duration
		want   bool
	}{
		{"the first of a new log", complete, 1, time.Hour, true},
		{"the first of an added queue", jetstream.StreamState{FirstSeq: 2, LastSeq: 1000, Bytes: 1 << 20}, 2, time.Hour, true},
		{"days old", complete, 1, 100 * time.Hour, false},
		{"at the start of a truncated log", truncated, 1010, time.Minute, false},
		{"near the end of a truncated log", truncated, 1900, time.Minute, true},
		{"followed by gigabytes", large, 500, time.Minute, false},
		{"near the end of a large log", large, 990, time.Minute, true},
		{"newer than the state", jetstream.StreamState{}, 1, 0, true},
	} {
		if got := beginsRecently(test.state, test.offset, test.age); got != test.want {
			t.Errorf("a topic whose first message is %s: got %t", test.name, got)
		}
	}
}
