package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/tool/lab"
)

const fetchSize = 100

var backlogSubjects = func() (subjects []string) {
	for i := range 100 {
		subjects = append(subjects, fmt.Sprint("orders.backlog.", i))
	}
	return subjects
}()

const (
	consumeCallback workload = "`Consume`"
	fetchBatches    workload = "`Fetch(100)`"
	confirmEach     workload = "`Next` and `DoubleAck`"
	readOrdered     workload = "An ordered consumer"
)

// compareDurableConsumers reads ORDERS in one of three regions, where it is a virtual stream, and on plain servers.
func compareDurableConsumers(brokers int) func(context.Context, *session) error {
	return func(ctx context.Context, s *session) error {
		var all []streamServer
		for _, b := range s.streamBinaries() {
			server, err := startStreamServer(ctx, s, b, brokers, nil)
			if err != nil {
				return err
			}
			if err := server.fill(ctx, s); err != nil {
				return err
			}
			all = append(all, server)
		}
		return alternate(ctx, s, all, streamServer.readBacklog)
	}
}

func (server streamServer) readBacklog(ctx context.Context, t turn) error {
	if err := server.measure(ctx, t, consumeCallback, server.messages, consumeAll); err != nil {
		return err
	}
	if err := server.measure(ctx, t, fetchBatches, server.messages, fetchAll); err != nil {
		return err
	}
	if err := server.measure(ctx, t, confirmEach, server.messages/100, confirmAll); err != nil {
		return err
	}
	return server.measureOrdered(ctx, t)
}

// measureOrdered reads the backlog with an ordered consumer.
func (server streamServer) measureOrdered(ctx context.Context, t turn) error {
	consumer, err := server.client.OrderedConsumer(ctx, lab.Log, jetstream.OrderedConsumerConfig{FilterSubjects: []string{"orders.backlog.>"}})
	if err != nil {
		return err
	}
	b := newBacklog(t.session.bodies[:server.messages])
	work := func() (float64, error) {
		if err := consume(ctx, consumer, b, func(m jetstream.Msg) error { return b.remove(m.Data()) }); err != nil {
			return 0, err
		}
		return perSecond(server.messages-1, time.Since(b.began)), nil
	}
	return t.throughput(ctx, server.messages, work, readOrdered)
}

func (server streamServer) fill(ctx context.Context, s *session) error {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	if err := server.client.publishAll(ctx, s.bodies[:s.events], backlogSubjects...); err != nil {
		return err
	}
	server.messages = s.events
	err := turn{session: s, system: server.system}.settle(ctx)
	server.pause = 0 // consumers leave nothing to seal
	return err
}

// measure reads the first count messages of the backlog with a new durable consumer.
func (server streamServer) measure(ctx context.Context, t turn, w workload, count int, read func(context.Context, jetstream.Consumer, *backlog) error) error {
	const durable = "reader"
	consumer, err := server.client.CreateConsumer(ctx, lab.Log, jetstream.ConsumerConfig{Durable: durable, FilterSubject: "orders.backlog.>"})
	if err != nil {
		return err
	}
	b := newBacklog(t.session.bodies[:count])
	work := func() (float64, error) {
		if err := read(ctx, consumer, b); err != nil {
			return 0, err
		}
		return perSecond(count-1, time.Since(b.began)), nil
	}
	if err := t.throughput(ctx, count, work, w); err != nil {
		return err
	}
	if err := lab.Within(ctx, "store the consumer's position", func(ctx context.Context) error { return checkPosition(ctx, consumer, server.messages-count) }); err != nil {
		return err
	}
	return server.client.DeleteConsumer(ctx, lab.Log, durable)
}

func checkPosition(ctx context.Context, consumer jetstream.Consumer, unread int) error {
	info, err := consumer.Info(ctx)
	if err != nil {
		return err
	}
	if info.NumPending != uint64(unread) || info.NumAckPending > 0 {
		return fmt.Errorf("%d messages are undelivered and %d unacknowledged", info.NumPending, info.NumAckPending)
	}
	return nil
}

// A backlog tracks the messages that a consumer has yet to receive.
type backlog struct {
	left     int
	checksum uint64    // the sum of the CRCs of their bodies
	began    time.Time // when the first message arrived
}

func newBacklog(bodies [][]byte) *backlog {
	b := &backlog{left: len(bodies)}
	for _, body := range bodies {
		b.checksum += uint64(crc32.ChecksumIEEE(body))
	}
	return b
}

// remove accounts for a received message. With the last one, it fails if any was missing, repeated or changed.
func (b *backlog) remove(body []byte) error {
	if b.began.IsZero() {
		b.began = time.Now()
	}
	b.left--
	b.checksum -= uint64(crc32.ChecksumIEEE(body))
	if b.left == 0 && b.checksum != 0 {
		return errors.New("the consumer has received other messages than were published")
	}
	return nil
}

func (b *backlog) acknowledge(m jetstream.Msg) error {
	if err := m.Ack(); err != nil {
		return err
	}
	return b.remove(m.Data())
}

func consumeAll(ctx context.Context, consumer jetstream.Consumer, b *backlog) error {
	return consume(ctx, consumer, b, b.acknowledge)
}

// consume calls handle for each message until the backlog is empty.
func consume(ctx context.Context, consumer jetstream.Consumer, b *backlog, handle func(jetstream.Msg) error) error {
	result := make(chan error, 1)
	finished := false
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		if finished {
			return
		}
		if err := handle(m); err != nil || b.left == 0 {
			finished = true
			result <- err
		}
	})
	if err != nil {
		return err
	}
	defer consuming.Stop()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func fetchAll(ctx context.Context, consumer jetstream.Consumer, b *backlog) error {
	for b.left > 0 && ctx.Err() == nil {
		batch, err := consumer.Fetch(min(b.left, fetchSize))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			if err := b.acknowledge(m); err != nil {
				return err
			}
		}
		if err := batch.Error(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// confirmAll reads one message at a time, and waits for the confirmation of each acknowledgement.
func confirmAll(ctx context.Context, consumer jetstream.Consumer, b *backlog) error {
	for b.left > 0 {
		m, err := consumer.Next()
		if err != nil {
			return err
		}
		if err := m.DoubleAck(ctx); err != nil {
			return err
		}
		if err := b.remove(m.Data()); err != nil {
			return err
		}
	}
	return nil
}
