package chaos

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// publishLoad tries every message up to twice, with the client library's defaults.
type publishLoad struct {
	group                 sync.WaitGroup
	sent, retried, failed atomic.Int64
	last                  atomic.Value
	subject               string
}

// publishTo publishes rate messages a second from one client until ctx ends.
func publishTo(ctx context.Context, t *testing.T, rate int, subject, url string, options ...nats.Option) *publishLoad {
	t.Helper()
	nc, err := testkit.Connect(url, append(options, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	p := &publishLoad{subject: subject}
	p.group.Go(func() { atRate(ctx, rate, func(number int) { p.publish(js, strconv.Itoa(number)) }) })
	return p
}

// atRate calls each concurrently with 1, 2 and so on, rate times a second until ctx ends, and waits
// for the calls to return. At most 30 seconds' worth are in flight, which bounds the memory of a
// test on an overloaded machine.
func atRate(ctx context.Context, rate int, each func(number int)) {
	var all sync.WaitGroup
	defer all.Wait()
	inFlight := make(chan struct{}, 30*rate)
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for began, sent := time.Now(), 0; ctx.Err() == nil; <-ticker.C {
		for due := int(time.Since(began).Seconds() * float64(rate)); sent < due && len(inFlight) < cap(inFlight); {
			sent++
			number := sent
			inFlight <- struct{}{}
			all.Go(func() {
				each(number)
				<-inFlight
			})
		}
	}
}

func (p *publishLoad) publish(js jetstream.JetStream, id string) {
	p.sent.Add(1)
	_, err := js.Publish(context.Background(), p.subject, []byte(id), jetstream.WithMsgID(id))
	if err == nil {
		return
	}
	p.retried.Add(1)
	if _, err = js.Publish(context.Background(), p.subject, []byte(id), jetstream.WithMsgID(id)); err != nil {
		p.failed.Add(1)
		p.last.Store(err.Error())
	}
}
