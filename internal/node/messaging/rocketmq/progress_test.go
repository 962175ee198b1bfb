package rocketmq

import (
	"testing"
	"time"
)

func TestLaneWidthFollowsTheClient(t *testing.T) {
	var p progress
	now := time.Now()
	run := func(seconds, perSecond, uncommitted int) (width int) {
		for range seconds {
			now = now.Add(time.Second)
			p.committed(perSecond, false, now)
			width = p.width(uncommitted, now)
		}
		return width
	}
	for _, step := range []struct {
		client                          string
		seconds, perSecond, uncommitted int
		low, high                       int
	}{
		{"new", 1, 0, 0, 32, 32},
		{"fast", 3, 100, 10, 256, 256},
		{"slow", 30, 1, 10, 33, 40},
		{"idle", 600, 0, 0, 32, 32},
		{"stuck for a minute", 60, 0, 10, 90, 95},
		{"stuck for long", 600, 0, 10, 256, 256},
	} {
		if got := run(step.seconds, step.perSecond, step.uncommitted); got < step.low || got > step.high {
			t.Errorf("a client that is %s gets %d messages, want %d to %d", step.client, got, step.low, step.high)
		}
	}
}
