package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// defaultMaxInFlight is the default of ProducerConfig.UnderWay.
const defaultMaxInFlight = 4000

// ProduceAsync is like Produce but does not wait for the acknowledgement. It calls done with the Ack, or with the error
// that Produce would return. It blocks only while ProducerConfig.UnderWay messages are in flight. If it returns an
// error, m was not accepted and done is not called; the error wraps ErrSubject, ErrHeader, ErrClosed, or ctx's error if
// ctx ended while it was blocked. Delivery of m is abandoned when ctx ends. The body must not be modified until done is
// called.
//
// Messages from one goroutine are stored in order, even across a failover. If a log briefly rejects some messages, for
// example during a leader change, later messages that are already in flight may be stored first. Messages with the same
// Key are never reordered, because each waits until the previous one is acknowledged.
//
// Messages that wait together travel in one request, and are acknowledged together. While many are in flight, a message may wait 1 ms
// for others.
//
// Calls to done are made sequentially from one goroutine and must not wait for the Producer. If done is nil, Flush
// returns the error.
func (p *Producer) ProduceAsync(ctx context.Context, m Message, done func(Ack, error)) error {
	x := &asyncMessage{ctx: ctx, done: done, hook: p.cfg.Hooks.produce(ctx, &m)}
	var err error
	if x.cfg, x.ack, err = p.prepare(m); err == nil {
		err = p.pipeline.admit(ctx, x)
	}
	if err != nil && x.hook != nil {
		x.hook(x.ack, err)
	}
	return err
}

// ProduceAll sends messages as ProduceAsync does and blocks until each is acknowledged or has failed. The Acks are in
// the order of the messages. The batch is not atomic: the error is that of the first failed message, and messages whose
// Ack has an Offset are stored. The others may be retried, each with the MsgID of its Ack if that is set. The error
// also wraps ErrNoAck if the outcome of any message is unknown.
func (p *Producer) ProduceAll(ctx context.Context, messages []Message) ([]Ack, error) {
	acks, errs := make([]Ack, len(messages)), make([]error, len(messages))
	var all sync.WaitGroup
	all.Add(len(messages))
	for i, m := range messages {
		done := func(ack Ack, err error) {
			acks[i], errs[i] = ack, err
			all.Done()
		}
		if err := p.ProduceAsync(ctx, m, done); err != nil {
			done(Ack{}, err)
		}
	}
	all.Wait()
	var failed error
	for i, err := range errs {
		if err != nil {
			failed = firstFailure(failed, fmt.Errorf("message %d of %d: %w", i+1, len(messages), err))
		}
	}
	return acks, failed
}

// admit blocks until an in-flight slot is free and then enqueues x.
func (pl *pipeline) admit(ctx context.Context, x *asyncMessage) error {
	select {
	case pl.slots <- struct{}{}:
	case <-pl.ending.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("%d messages are in flight, and none completed in time: %w", cap(pl.slots), ctx.Err())
	}
	if pl.ending.Err() != nil {
		pl.release()
		return ErrClosed
	}
	pl.submitted <- x
	return nil
}

// Flush blocks until no message of ProduceAsync is in flight and all callbacks have returned. It returns ctx's error,
// or the error of the first message without a callback that failed since the last Flush. The error also wraps ErrNoAck
// if the outcome of any such message is unknown.
func (p *Producer) Flush(ctx context.Context) error {
	return p.pipeline.flush(ctx)
}

// Close waits up to 25 s for in-flight messages of ProduceAsync and closes the Producer. Blocked calls to Produce
// return an error. Close is idempotent.
func (p *Producer) Close() {
	f := &p.pipeline
	f.end()
	f.drain(defaultFinishTimeout)
	for _, d := range p.endpoints {
		d.close()
	}
	f.drain(ackTimeout) // wait for the callbacks of the remaining messages
}

// drain is flush with a timeout, ignoring the error.
func (pl *pipeline) drain(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_ = pl.flush(ctx)
}
