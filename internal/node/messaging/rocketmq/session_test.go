package rocketmq

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/natstest"
)

// Creating a reader's consumer can take longer than the pull may wait. The client must then get no messages, and no error.
func TestPullSucceedsIfItsContextHasAlreadyEnded(t *testing.T) {
	broker := natstest.Start(t, &server.Options{DontListen: true})
	nc := natstest.Connect(t, broker, nats.SyncQueueLen(1))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	s := &session{nc: nc}
	request := pullRequest{Batch: 1, Expires: time.Minute}
	const clients, pulls = 200, 20
	var wg sync.WaitGroup
	for range clients { // they delay each other at the connection's lock
		wg.Go(func() {
			for range pulls {
				if err := s.pull(ended, "ORDERS", "reader", request, nil); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()

	// The error needs a long stall. Its cause, an inbox that is closed too early, is frequent and shows in the number
	// of replies: the broker answers "no responders" only to an open inbox.
	if replies := nc.Stats().InMsgs; replies != clients*pulls {
		t.Errorf("the inbox was open for %d of %d requests", replies, clients*pulls)
	}
}
