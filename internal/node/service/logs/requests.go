package logs

import (
	"context"
	"fmt"
	"sync"

	"github.com/nats-io/nats.go"
)

// queue is the number of requests that are buffered.
const queue = 1024

// ServeRequests is like ReceiveRequests, but answers each request on its own goroutine, and waits for those in flight.
// Requests beyond limit are refused.
func ServeRequests(ctx context.Context, conn *nats.Conn, subject string, limit int, answer, refuse func(*nats.Msg)) error {
	var answering sync.WaitGroup
	defer answering.Wait()
	slots := make(chan struct{}, limit)
	return ReceiveRequests(ctx, conn, subject, queue, func(m *nats.Msg) {
		select {
		case slots <- struct{}{}:
			answering.Go(func() {
				answer(m)
				<-slots
			})
		default:
			refuse(m)
		}
	})
}

// ReceiveRequests passes the requests to subject plus one token to handle, one at a time, until ctx is cancelled. Every
// node of a region calls it, and each request goes to one node. Those without a reply subject are ignored.
func ReceiveRequests(ctx context.Context, conn *nats.Conn, subject string, buffer int, handle func(*nats.Msg)) error {
	requests := make(chan *nats.Msg, buffer)
	sub, err := conn.ChanQueueSubscribe(subject+"*", "geomq", requests)
	if err != nil {
		return fmt.Errorf("subscribe to client requests: %w", err)
	}
	for {
		select {
		case <-ctx.Done():
			_ = sub.Unsubscribe() // fails only on a closed connection
			return nil
		case m := <-requests:
			if m.Reply != "" {
				handle(m)
			}
		}
	}
}
