package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
)

// traffic describes the messages that each region's producer publishes.
type traffic struct {
	rate    int // messages per second
	padding int // bytes added to each body
	// window is the number of messages in flight. If it is zero, the producer waits for each acknowledgement.
	window int
}

// sequenceOf returns a name that is equal for the keys whose messages must be stored in order.
func (t traffic) sequenceOf(key string) string {
	if t.window == 0 {
		return ""
	}
	return strconv.Itoa(positionOf(key) % t.window)
}

// producer publishes in one region.
type producer struct {
	js        jetstream.JetStream
	history   *History
	region    string
	throttled *atomic.Bool
	traffic
	rng  *rand.Rand
	stop chan struct{}
	done chan struct{}
}

func (p *producer) run(ctx context.Context) {
	defer close(p.done)
	if p.window > 0 {
		p.runPipelined(ctx)
		return
	}
	ticker := time.NewTicker(time.Second / time.Duration(p.rate))
	defer ticker.Stop()
	for n, tick := 1, 0; ; tick++ {
		select {
		case <-ticker.C:
		case <-p.stop:
			return
		case <-ctx.Done():
			return
		}
		if p.throttled.Load() && tick%16 > 0 {
			continue
		}
		p.publish(ctx, p.message(n))
		n++
	}
}

// runPipelined publishes up to a window of messages at a time. After an outage, it catches up with its schedule.
func (p *producer) runPipelined(ctx context.Context) {
	began := time.Now()
	next := 1
	for !sys.IsClosed(p.stop) && sys.Sleep(ctx, windowDelay) {
		due := int(time.Since(began).Seconds() * float64(p.rate))
		last := min(due, next+p.window-1)
		var inFlight sync.WaitGroup
		for ; next <= last; next++ {
			m := p.message(next)
			inFlight.Go(func() { p.publish(ctx, m) })
		}
		inFlight.Wait()
	}
}

// windowDelay is the pause between two windows.
const windowDelay = 20 * time.Millisecond

// message returns the producer's nth message.
func (p *producer) message(n int) *nats.Msg {
	m := &nats.Msg{Subject: "orders.created." + strconv.Itoa(p.rng.IntN(50)), Data: p.body(), Header: nats.Header{}}
	id := fmt.Sprintf("%s-%d", p.region, n)
	m.Header.Set("Nats-Msg-Id", id)
	m.Header["Trace"] = []string{id, "", "b"}
	return m
}

// publish tries until the message is acknowledged or ctx ends.
func (p *producer) publish(ctx context.Context, m *nats.Msg) {
	id := m.Header.Get("Nats-Msg-Id")
	p.history.Sent(lineOf(id))
	for ctx.Err() == nil {
		trying, cancel := context.WithTimeout(ctx, 2*time.Second)
		ack, err := p.js.PublishMsg(trying, m, jetstream.WithRetryAttempts(0))
		cancel()
		if err == nil {
			p.history.Acked(lineOf(id), ack.Sequence)
			p.history.RecordRead(p.region, ack.Sequence, DigestMessage(m.Subject, id, m.Data))
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// publishDelay is the pause between messages of producers that have no fixed rate. Without it, each would use a whole
// CPU.
const publishDelay = 2 * time.Millisecond

// letters is the alphabet of message bodies. It includes non-text bytes.
const letters = "abcdefgh\x00\xff{}\": ,"

// body returns a random body: usually a few hundred bytes, occasionally empty or large.
func (p *producer) body() []byte {
	size := 100 + p.rng.IntN(700)
	switch p.rng.IntN(200) {
	case 0:
		size = 0
	case 1:
		size = 20_000 + p.rng.IntN(60_000)
	}
	body := make([]byte, size)
	for i := range body {
		body[i] = letters[p.rng.IntN(len(letters))]
	}
	return append(body, make([]byte, p.padding)...)
}

// lineOf returns the numeric suffix of a message ID.
func lineOf(id string) string { return id[strings.LastIndexByte(id, '-')+1:] }

// positionOf returns the position of a key in its producer's sequence.
func positionOf(key string) int {
	n, err := strconv.Atoi(key)
	if err != nil {
		return -1
	}
	return n
}
