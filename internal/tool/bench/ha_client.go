package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/tool/lab"
)

// bodySize is the message size in bytes.
const bodySize = 512

// customers is the number of subjects, which determine the queue.
const customers = 100

// haClient is a plain NATS client with default settings. It publishes numbered messages and retries each until it is
// acknowledged.
type haClient struct {
	conn *nats.Conn
	js   jetstream.JetStream

	mu        sync.Mutex
	sent      int                     // messages so far; the next one's number
	acked     map[int]haPosition      // by number
	tries     int                     // publishes that failed in spite of the library's own retries
	listeners map[chan<- ack]struct{} // subscribers to acks
}

// haPosition is where a message was stored.
type haPosition struct {
	stream string
	offset uint64
}

// ack describes one acknowledgement.
type ack struct {
	stream    string
	published time.Time
	took      time.Duration
}

func connect(ctx context.Context, address string) (*haClient, error) {
	c := &haClient{acked: map[int]haPosition{}, listeners: map[chan<- ack]struct{}{}}
	err := lab.Within(ctx, "a client at the gateway", func(context.Context) (err error) {
		c.conn, err = nats.Connect("nats://"+address, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // the default handler prints
		return err
	})
	if err != nil {
		return nil, err
	}
	if c.js, err = jetstream.New(c.conn); err != nil {
		return nil, err
	}
	return c, c.publish(ctx)
}

// publish retries one message until it is acknowledged or ctx is cancelled.
func (c *haClient) publish(ctx context.Context) error {
	c.mu.Lock()
	number := c.sent
	c.sent++
	c.mu.Unlock()
	m := nats.NewMsg(fmt.Sprintf("orders.created.%d", number%customers))
	m.Header.Set(jetstream.MsgIDHeader, strconv.Itoa(number))
	m.Data = bodyOf(number)
	published := time.Now()
	for ctx.Err() == nil {
		began := time.Now()
		result, err := c.js.PublishMsg(ctx, m)
		if err == nil {
			c.recordAck(number, result.Sequence, ack{result.Stream, began, time.Since(published)})
			return nil
		}
		c.mu.Lock()
		c.tries++
		c.mu.Unlock()
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// bodyOf puts the number in the body, because a replicated entry has its id in a different header.
func bodyOf(number int) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 0, bodySize), uint64(number))[:bodySize]
}

func numberOf(body []byte) int {
	if len(body) != bodySize {
		return -1
	}
	return int(binary.BigEndian.Uint64(body))
}

func (c *haClient) recordAck(number int, offset uint64, a ack) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acked[number] = haPosition{a.stream, offset}
	for to := range c.listeners {
		select {
		case to <- a:
		default: // the listener's buffer is full
		}
	}
}

// listen returns a channel of future acks. Acks are dropped when it is full.
func (c *haClient) listen(size int) (acks chan ack, stop func()) {
	acks = make(chan ack, size)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners[acks] = struct{}{}
	return acks, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.listeners, acks)
	}
}

// burst publishes as fast as a fixed number of messages in flight allows, and returns the rate.
func (c *haClient) burst(ctx context.Context, last time.Duration) (perSecond float64) {
	const inFlight = 256
	began := time.Now()
	var each sync.WaitGroup
	counts := make([]int, inFlight)
	for i := range counts {
		each.Go(func() {
			for time.Since(began) < last && c.publish(ctx) == nil {
				counts[i]++
			}
		})
	}
	each.Wait()
	sum := 0
	for _, n := range counts {
		sum += n
	}
	return float64(sum) / time.Since(began).Seconds()
}

// steady publishes rate messages per second, open loop, until stop is closed. It returns when all are acknowledged or
// ctx is cancelled.
func (c *haClient) steady(ctx context.Context, rate int, stop <-chan struct{}) {
	const beat = 5 * time.Millisecond
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	var each sync.WaitGroup
	defer each.Wait()
	began, sent := time.Now(), 0
	for {
		select {
		case <-ticker.C:
		case <-stop:
			return
		case <-ctx.Done():
			return
		}
		for due := int(time.Since(began).Seconds() * float64(rate)); sent < due; sent++ {
			each.Go(func() { _ = c.publish(ctx) }) // fails only if ctx is cancelled
		}
	}
}

// latencies measures ack latency for the given duration.
func (c *haClient) latencies(ctx context.Context, rate int, last time.Duration) (p50, p99 time.Duration, err error) {
	acks, stop := c.listen(2 * rate * int(last/time.Second+1))
	defer stop()
	select {
	case <-time.After(last):
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
	var took []time.Duration
	for len(acks) > 0 {
		took = append(took, (<-acks).took)
	}
	if len(took) == 0 {
		return 0, 0, fmt.Errorf("%w: no ack for %s", ErrStuck, last)
	}
	slices.Sort(took)
	return took[len(took)/2], took[len(took)*99/100], nil
}
