package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/node/messaging/rocketmq/remoting"
)

// reader reads a stream for a client that keeps its own position, such as a broadcast consumer.
type reader struct {
	stream, filter string
	next           int64 // the offset from which the next read continues
	consumer       string
	expected       int    // the size of the last response, which is reserved for the next
	sequence       uint64 // of the consumer's last delivery
}

// readerConfig returns the configuration of a consumer that needs no acknowledgements.
func readerConfig(start jetstream.DeliverPolicy) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{DeliverPolicy: start, AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, Replicas: 1, InactiveThreshold: 2 * laneTimeout}
}

// read passes up to limit messages to receive. It waits for the first until ctx's deadline.
//
// It does not read ahead. A buffered message could be deleted, or the user could lose the right to read it, before the
// client asks for it.
func (r *reader) read(ctx context.Context, s *session, limit int, receive func(*stored)) error {
	if r.consumer == "" {
		cfg := readerConfig(jetstream.DeliverByStartSequencePolicy)
		cfg.FilterSubject = r.filter
		cfg.OptStartSeq = uint64(max(r.next, 1))
		creating, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendTimeout)
		defer cancel()
		consumer, err := s.js.CreateConsumer(creating, r.stream, cfg)
		if err != nil {
			return fmt.Errorf("read %s: %w", r.stream, err)
		}
		r.consumer, r.sequence = consumer.CachedInfo().Name, 0
	}
	deadline, _ := ctx.Deadline()
	request := pullRequest{Batch: limit, MaxBytes: maxPullBytes, NoWait: true, Expires: max(time.Until(deadline), 10*time.Millisecond)}
	// At the deadline, the broker ends the request with a status that follows its last message.
	pulling, interrupt := context.WithTimeout(context.WithoutCancel(ctx), request.Expires+statusTimeout)
	defer interrupt()
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			interrupt()
		}
	})
	defer stop()

	lost := false
	err := s.pull(pulling, r.stream, r.consumer, request, func(d *delivery, _ bool) {
		lost = lost || d.sequence != r.sequence+1
		if lost {
			return
		}
		r.sequence = d.sequence
		r.next = int64(d.offset) + 1
		receive(&d.stored)
	})
	// If the pull was interrupted, the broker may have sent a message to its closed inbox. The consumer does not
	// redeliver, so the next read creates another at r.next.
	if lost || pulling.Err() != nil {
		r.close(s)
	}
	return err
}

// close deletes the consumer without waiting. r may be nil.
func (r *reader) close(s *session) {
	if r != nil && r.consumer != "" {
		_ = s.nc.PublishRequest("$JS.API.CONSUMER.DELETE."+r.stream+"."+r.consumer, nats.NewInbox(), nil) // otherwise it expires
		r.consumer = ""
	}
}

// logOffset returns the offset in a stream that a MinOffset, MaxOffset or SearchOffset request asks for.
func (s *session) logOffset(ctx context.Context, name string, code int, at time.Time) (int64, error) {
	stream, err := s.js.Stream(ctx, name)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	switch state := stream.CachedInfo().State; code {
	case remoting.MinOffset:
		return int64(max(state.FirstSeq, 1)), nil
	case remoting.MaxOffset:
		return int64(state.LastSeq + 1), nil
	}
	cfg := readerConfig(jetstream.DeliverByStartTimePolicy)
	cfg.OptStartTime = &at
	consumer, err := stream.CreateConsumer(ctx, cfg)
	if err != nil {
		return 0, fmt.Errorf("search %s: %w", name, err)
	}
	(&reader{stream: name, consumer: consumer.CachedInfo().Name}).close(s)
	return int64(consumer.CachedInfo().Delivered.Stream + 1), nil
}
