package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	steadyInterval = time.Millisecond
	// steadyShare divides the flag -events into the length of a steady measurement.
	steadyShare = 50
)

// compareSteadyLinks measures the bytes and the latency of a link that has no backlog. It has no peer.
func compareSteadyLinks(ctx context.Context, s *session) error {
	var all []*geomqPair
	for _, b := range s.binaries() {
		pair, err := startGeomqPair(ctx, s, b)
		if err != nil {
			return err
		}
		pair.pause = 0 // this rate does not defer sealing
		all = append(all, pair)
	}
	return alternate(ctx, s, all, func(g *geomqPair, ctx context.Context, t turn) error {
		if err := measureSteadyLink(ctx, t, g, wanPath); err != nil {
			return err
		}
		return measureSteadyLink(ctx, t, g, loopbackPath)
	})
}

func measureSteadyLink(ctx context.Context, t turn, g *geomqPair, p path) error {
	g.wan.setPath(p)
	// Continue after the previous events, which may still be in the link's compression window.
	bodies := make([][]byte, t.session.events/steadyShare)
	for i := range bodies {
		bodies[i] = g.bodies[(g.messages+i)%len(g.bodies)]
	}

	var latencies []float64
	var wireBytes int
	name := "Over " + p.name
	cpu, err := t.cpuPerMessage(ctx, name, len(bodies), func() (err error) {
		g.wan.resetCount()
		latencies, err = publishSteadily(ctx, g, bodies)
		wireBytes, _ = g.wan.count()
		return err
	})
	if err != nil {
		return err
	}

	slices.Sort(latencies)
	t.record(row{label: name + ", TCP payload per event, bytes"}, float64(wireBytes)/float64(len(bodies)))
	t.record(row{label: name + ", median latency, ms", decimals: 2}, median(latencies))
	t.record(row{label: name + ", p99 latency, ms", decimals: 2}, latencies[len(latencies)*99/100])
	t.record(workload(name).cpuRow(), cpu)
	return checkCounts(ctx, g, g.messages)
}

// An arrival is a message at the consumer.
type arrival struct {
	at   time.Time
	body []byte
}

// publishSteadily returns the milliseconds from each publish until a consumer in the other region has the message.
func publishSteadily(ctx context.Context, g *geomqPair, bodies [][]byte) ([]float64, error) {
	consumer, err := g.replica.OrderedConsumer(ctx, originStream, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy})
	if err != nil {
		return nil, err
	}
	arrivals := make(chan arrival, len(bodies))
	consuming, err := consumer.Consume(func(m jetstream.Msg) { arrivals <- arrival{time.Now(), m.Data()} })
	if err != nil {
		return nil, err
	}
	defer consuming.Stop()

	sent := make([]time.Time, len(bodies))
	began := time.Now()
	for i, body := range bodies {
		sleepUntil(began.Add(time.Duration(i) * steadyInterval))
		sent[i] = time.Now()
		if _, err := g.origin.PublishAsync(ordersSubject, body); err != nil {
			return nil, err
		}
	}
	g.messages += len(bodies)
	if err := g.origin.awaitAcks(ctx); err != nil {
		return nil, err
	}

	var latencies []float64
	for i, body := range bodies {
		select {
		case a := <-arrivals:
			if !bytes.Equal(a.body, body) {
				return nil, fmt.Errorf("message %d arrived with another body", i+1)
			}
			latencies = append(latencies, a.at.Sub(sent[i]).Seconds()*1000)
		case <-ctx.Done():
			return nil, fmt.Errorf("%d of %d messages have arrived: %w", i, len(bodies), ctx.Err())
		}
	}
	return latencies, nil
}

// sleepUntil is more precise than Go's timers. They can be a millisecond late, which would send events in pairs that
// share a frame.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		duration := syscall.NsecToTimespec(left.Nanoseconds())
		_ = syscall.Nanosleep(&duration, nil) // the loop resumes after a signal
	}
}
