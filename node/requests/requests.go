// Package requests has a region's nodes answer what clients ask geomq itself.
package requests

import (
	"context"
	"fmt"
	"sync"

	"github.com/nats-io/nats.go"
)

// queue is how many requests may wait until they are looked at.
const queue = 1024

// Serve has requests to subject and one more token answered until ctx ends, and returns when all are. Every node of a
// region does; each request goes to one. Beyond so many at once they are refused. Who names no reply subject would
// hear nothing, and is passed over.
func Serve(ctx context.Context, conn *nats.Conn, subject string, most int, answer, refuse func(*nats.Msg)) error {
	requests := make(chan *nats.Msg, queue)
	sub, err := conn.ChanQueueSubscribe(subject+"*", "geomq", requests)
	if err != nil {
		return fmt.Errorf("listen for requests of clients: %w", err)
	}
	var answering sync.WaitGroup
	defer answering.Wait()
	places := make(chan struct{}, most)
	for {
		select {
		case <-ctx.Done():
			_ = sub.Unsubscribe() // fails only on a connection that is gone
			return nil
		case m := <-requests:
			if m.Reply == "" {
				continue
			}
			select {
			case places <- struct{}{}:
				answering.Go(func() {
					answer(m)
					<-places
				})
			default:
				refuse(m)
			}
		}
	}
}
