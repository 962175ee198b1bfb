package publish

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/server/wire"
	"geomq/internal/sys"
)

const (
	// While more than slowIntake bytes wait, each further message delays its sender by up to intakeDelay. nats-server slows a
	// producer down for a slow subscriber in the same way.
	slowIntake  = 16 << 20
	intakeDelay = 10 * time.Millisecond
	// Beyond maxIntake bytes, messages are dropped without a reply.
	maxIntake = 256 << 20
	// intakeBlock is the largest allocation that several messages share, or that is reused.
	intakeBlock = 4 << 20
)

// intake passes messages from the goroutines that read connections and routes to one that calls the Ingester. That can wait for
// the disk, which must not stop the other traffic of a connection. It is safe for concurrent use.
type intake struct {
	backlog  *atomic.Int64 // the sum of size over a broker's intakes
	dropped  atomic.Uint64
	ready    sys.Signal
	progress sys.Notifier // size has fallen

	mu      sync.Mutex // guards the fields below
	next    arrivals
	size    int    // of next, and of the messages that are being handled
	added   uint64 // counts all messages
	handled uint64
	closed  bool
}

// arrivals are copies of messages, in their order of arrival.
type arrivals struct {
	messages []arrival
	block    []byte // has the bytes of the newest ones
	size     int
}

type arrival struct {
	wire.Msg
	sub *subscription // nil if it had ended
}

// add copies a message.
func (in *intake) add(sub *subscription, m wire.Msg) {
	size := len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Body) + overhead
	in.mu.Lock()
	if in.closed || in.size > maxIntake {
		in.mu.Unlock()
		in.dropped.Add(1)
		return
	}
	if sub.ended.Load() { // under the lock, so that a flush after the end covers all messages that have a subscription
		sub = nil
	}
	in.next.add(sub, m, size)
	in.size += size
	in.added++
	in.backlog.Add(int64(size))
	var progress <-chan struct{}
	if in.size > slowIntake {
		progress = in.progress.Receive()
	}
	in.mu.Unlock()

	in.ready.Notify()
	if progress != nil {
		select {
		case <-progress:
		case <-time.After(intakeDelay):
		}
	}
}

func (a *arrivals) add(sub *subscription, m wire.Msg, size int) {
	if cap(a.block)-len(a.block) < size {
		a.block = make([]byte, 0, max(size, min(2*cap(a.block), intakeBlock)))
	}
	copied := wire.Msg{Subject: a.copy(m.Subject), Reply: a.copy(m.Reply), Header: a.copy(m.Header), Body: a.copy(m.Body)}
	a.messages = append(a.messages, arrival{copied, sub})
	a.size += size
}

func (a *arrivals) copy(b []byte) []byte {
	start := len(a.block)
	a.block = append(a.block, b...)
	return a.block[start:len(a.block):len(a.block)]
}

// reset keeps the memory of an ordinary load.
func (a *arrivals) reset() {
	if a.size > intakeBlock || cap(a.block) > intakeBlock {
		*a = arrivals{}
		return
	}
	clear(a.messages)
	*a = arrivals{messages: a.messages[:0], block: a.block[:0]}
}

// run passes the messages to handle until ctx is cancelled, and then discards the rest. They are valid only during the call.
func (in *intake) run(ctx context.Context, handle func([]arrival)) {
	defer in.close()
	var current arrivals
	for {
		select {
		case <-in.ready:
		case <-ctx.Done():
			return
		}
		in.mu.Lock()
		current, in.next = in.next, current
		in.mu.Unlock()

		handle(current.messages)

		in.mu.Lock()
		in.size -= current.size
		in.handled += uint64(len(current.messages))
		in.mu.Unlock()
		in.backlog.Add(-int64(current.size))
		in.progress.Notify()
		current.reset()
	}
}

func (in *intake) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed = true
	in.backlog.Add(-int64(in.size))
	in.next = arrivals{}
	in.progress.Notify()
}

// flush returns once all earlier messages have been handled.
func (in *intake) flush(ctx context.Context) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	for added := in.added; !in.closed; {
		if in.handled >= added {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		progress := in.progress.Receive()
		in.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
		}
		in.mu.Lock()
	}
	return ErrStopped
}
