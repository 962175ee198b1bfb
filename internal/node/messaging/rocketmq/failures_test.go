package rocketmq

import (
	"testing"
	"time"
)

func TestRecordOfFailuresKeepsTheLatestCountsThatFit(t *testing.T) {
	const messages = 20_000
	p := &part{stream: "RMQ@us-east", consumer: "billing--orders"}
	east, west := failureCounts{region: "us-east"}, failureCounts{region: "eu-west"}
	now := time.Now()
	for i := range messages {
		east.add(&lease{part: p, offset: uint64(1e9 + i), failures: 2}, now.Add(time.Duration(i)))
	}
	for _, r := range east.takeUnwritten(now) {
		if _, err := r.Encode(); err != nil {
			t.Fatal(err)
		}
		if err := west.read(r); err != nil {
			t.Fatal(err)
		}
	}
	if got := west.before(&lease{part: p, offset: 1e9 + messages - 1, deliveries: 9}); got != 3 {
		t.Errorf("the latest message has failed %d times, want 3", got)
	}
	if got := west.before(&lease{part: p, offset: 1e9 + messages - 1, deliveries: 2}); got != 1 {
		t.Errorf("after a reset and one delivery, the message has failed %d times", got)
	}
}
