//go:build slow

package chaos

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
	"geomq/internal/testkit"
)

const (
	// retriesInterval is the time between two messages, which the regions take turns to publish.
	retriesInterval = 33 * time.Millisecond
	// retriesAttemptTimeout is the publish timeout that the manual recommends.
	retriesAttemptTimeout = 5 * time.Second
	// rejectEvery selects the messages whose first delivery members reject, so that not every received copy is acknowledged.
	rejectEvery = 23
)

// retriesWorkload has the producers and members of the retries mix. A message's body is its number and an event.
type retriesWorkload struct {
	t         *testing.T
	stop      context.CancelFunc
	producers sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	published map[int]position
	processed map[string][]*processing // by group
}

func newRetriesWorkload(t *testing.T) *retriesWorkload {
	return &retriesWorkload{t: t, published: map[int]position{}, processed: map[string][]*processing{}}
}

// startProducers publishes at a constant rate, regardless of the latency.
func (w *retriesWorkload) startProducers(gateways []jetstream.JetStream) {
	events := testkit.Events(w.t, 4000)
	ctx, cancel := context.WithCancel(w.t.Context())
	w.stop = cancel
	w.t.Cleanup(w.producers.Wait)
	w.producers.Go(func() {
		began := time.Now()
		for n := 1; sys.Sleep(ctx, time.Until(began.Add(time.Duration(n)*retriesInterval))); n++ {
			w.producers.Go(func() { w.publish(gateways, n, events[n%len(events)].Body) })
		}
	})
}

// stopProducers returns when all messages are acknowledged.
func (w *retriesWorkload) stopProducers() {
	w.stop()
	w.producers.Wait()
}

// publish retries a message until it is acknowledged, each time through the next region's gateway.
func (w *retriesWorkload) publish(gateways []jetstream.JetStream, n int, event []byte) {
	subject := fmt.Sprint("orders.created.", n%retriesKeys)
	body := fmt.Appendf(nil, "%d %s", n, event)
	began := time.Now()
	for turn := n; ; turn++ {
		ctx, cancel := context.WithTimeout(w.t.Context(), retriesAttemptTimeout)
		ack, err := gateways[turn%len(gateways)].Publish(ctx, subject, body, jetstream.WithMsgID(strconv.Itoa(n)))
		cancel()
		if err == nil {
			w.mu.Lock()
			w.published[n] = position{ack.Stream, ack.Sequence}
			w.mu.Unlock()
			return
		}
		if time.Since(began) > resumeTimeout {
			w.t.Errorf("I15: no region acknowledged message %d within %s: %v", n, resumeTimeout, err)
			return
		}
		if !sys.Sleep(w.t.Context(), retryInterval) {
			return
		}
	}
}

// messageNumber returns the number in a body, or 0 if it has none.
func messageNumber(body string) int {
	digits, _, _ := strings.Cut(body, " ")
	n, _ := strconv.Atoi(digits)
	return n
}

// startMember consumes until the test ends.
func (w *retriesWorkload) startMember(js jetstream.JetStream, group string) {
	consumeUntilEnd(w.t, js, group, func(m jetstream.Msg) { w.process(group, js.Conn().ConnectedServerName(), m) })
}

func (w *retriesWorkload) process(group, node string, m jetstream.Msg) {
	meta, err := m.Metadata()
	if err != nil {
		return // the checker reports the message as unprocessed
	}
	p := &processing{message: messageNumber(string(m.Data())), at: position{meta.Stream, meta.Sequence.Stream}, node: node}
	if p.message%rejectEvery == 0 && meta.NumDelivered == 1 {
		_ = m.NakWithDelay(100 * time.Millisecond) // otherwise it is redelivered after ack_wait
		return
	}
	w.mu.Lock()
	p.began = time.Now()
	w.processed[group] = append(w.processed[group], p)
	w.mu.Unlock()
	sys.Sleep(w.t.Context(), 5*time.Millisecond)

	// The handler does not wait for a stalled broker, because it would record the next deliveries too late.
	go func() {
		ctx, cancel := context.WithTimeout(w.t.Context(), resumeTimeout)
		defer cancel()
		if m.DoubleAck(ctx) == nil {
			w.mu.Lock()
			p.acked = time.Now()
			w.mu.Unlock()
		}
	}()
}

// history returns a snapshot for the checker.
func (w *retriesWorkload) history(stored regionContent, outages []regionOutage) *retriesHistory {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := &retriesHistory{published: maps.Clone(w.published), stored: map[position]int{}, processed: map[string][]processing{}, outages: outages}
	for stream, bodies := range stored {
		for offset, body := range bodies {
			h.stored[position{stream, uint64(offset)}] = messageNumber(body)
		}
	}
	for group, all := range w.processed {
		for _, p := range all {
			h.processed[group] = append(h.processed[group], *p)
		}
	}
	return h
}
