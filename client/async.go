package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// underWay is how many messages ProduceAsync has under way by default.
const underWay = 4000

// ProduceAsync produces m as Produce does, without waiting for its acknowledgement: done is told of it, or of the error
// that Produce would return. Only while ProducerConfig.UnderWay messages are under way does it wait until one of them is
// done. An error of its own says that m was not taken, and done is not called: it wraps ErrSubject, ErrHeader, ErrClosed, or
// ctx's where there was no room before ctx ended. m is given up when ctx ends, and its body must not change before done is
// called.
//
// What one goroutine produces comes to stand in a log in that order, also when a region is lost. A log that refuses some
// messages for a moment, as when its broker changes, may take those first that were under way behind them; not so among
// messages with one Key, of which each waits until the one before it is acknowledged.
//
// done is called from one goroutine, for one message at a time, and must not wait for the Producer. It may be nil: Flush
// returns the error then.
func (p *Producer) ProduceAsync(ctx context.Context, m Message, done func(Ack, error)) error {
	x := &parcel{ctx: ctx, done: done, hook: p.cfg.Hooks.produce(ctx, &m)}
	var err error
	if x.cfg, x.ack, err = p.ready(m); err == nil {
		err = p.flow.admit(ctx, x)
	}
	if err != nil && x.hook != nil {
		x.hook(x.ack, err)
	}
	return err
}

// ProduceAll produces many messages as ProduceAsync does, and returns when each is acknowledged or has failed. The Acks are
// in the order of the messages. It is no transaction: the error is that of the first message that failed, and those
// that have an Offset are in a log. The others may be produced again, each with the MsgID of its Ack, if that has one.
// The error also wraps ErrNoAck if the outcome of any message is unknown.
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

// admit takes a message when there is room for it.
func (f *flow) admit(ctx context.Context, x *parcel) error {
	select {
	case f.room <- struct{}{}:
	case <-f.ending.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("%d messages are under way, and none was done in time: %w", cap(f.room), ctx.Err())
	}
	if f.ending.Err() != nil {
		f.leave()
		return ErrClosed
	}
	f.taken <- x
	return nil
}

// Flush waits until no message of ProduceAsync is under way, and done has returned for each. The error is ctx's, or that of
// the first message that failed since the last Flush and had no done. It also wraps ErrNoAck if the outcome of any such
// message is unknown.
func (p *Producer) Flush(ctx context.Context) error {
	return p.flow.flush(ctx)
}

// Close ends the Producer: what ProduceAsync has under way is waited for, for 25 s at most; a Produce that waits returns an
// error. Calling it again does nothing.
func (p *Producer) Close() {
	f := &p.flow
	f.end()
	f.idle(finish)
	for _, d := range p.doors {
		d.close()
	}
	f.idle(ackTimeout) // all that is left is told
}

// idle is flush without its error.
func (f *flow) idle(patience time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_ = f.flush(ctx)
}
