package rocketmq

import (
	"context"
	"testing"
	"time"
)

// Creating a reader's consumer can take longer than the pull may wait. The client must then get no messages, and no error.
func TestPullSucceedsIfItsContextHasAlreadyEnded(t *testing.T) {
	s := newSession(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.pull(ended, "ORDERS", "reader", pullRequest{Batch: 1, Expires: time.Minute}, nil); err != nil {
		t.Error(err)
	}
}
