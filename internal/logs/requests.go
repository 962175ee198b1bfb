package logs

import (
	"context"
	"fmt"
	"sync"

	"github.com/nats-io/nats.go"
)

// queue is the number of requests that are buffered.
const queue = 1024

// ServeRequests handles requests to subject plus one token until ctx is cancelled, and waits for those in flight. Every node of
// a region calls it, and each request goes to one node. Requests beyond limit are refused, and those without a reply
// subject are ignored.
func ServeRequests(ctx context.Context, conn *nats.Conn, subject string, limit int, answer, refuse func(*nats.Msg)) error {
	requests := make(chan *nats.Msg, queue)
	sub, err := conn.ChanQueueSubscribe(subject+"*", "geomq", requests)
	if err != nil {
		return fmt.Errorf("subscribe to client requests: %w", err)
	}
	var answering sync.WaitGroup
	defer answering.Wait()
	slots := make(chan struct{}, limit)
	for {
		select {
		case <-ctx.Done():
			_ = sub.Unsubscribe() // fails only on a closed connection
			return nil
		case m := <-requests:
			if m.Reply == "" {
				continue
			}
			select {
			case slots <- struct{}{}:
				answering.Go(func() {
					answer(m)
					<-slots
				})
			default:
				refuse(m)
			}
		}
	}
}
