package client

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// pipeline holds the asynchronous messages of a Producer and sends them in order over one connection. If the connection
// is lost, unacknowledged messages are resent on the next one before any newer message. A message that is rejected or
// times out is retried by deliver, and later messages with the same subject wait for it.
type flow struct {
	p *Producer
	// ending is cancelled when no more messages are accepted.
	ending context.Context
	end    context.CancelFunc

	room     chan struct{} // one slot per message until its callback has returned, so that no other channel can fill up
	taken    chan *parcel  // from ProduceAsync
	answers  chan *nats.Msg
	opened   chan *outlet
	stir     chan struct{} // makes run check for lost routes and for completion
	tried    chan *parcel  // from deliver
	finished chan *parcel

	mu     sync.Mutex
	empty  chan struct{} // closed when no message is in flight; nil if there is no waiter
	failed error         // first error since the last Flush of a message without a callback

	// The remaining fields are owned by run.
	newest  uint64
	waiting []*parcel // to be sent, in this order
	sent    map[uint64]*parcel
	bytes   int // total body size of sent
	// queues has a key for each subject with an exclusive message in flight, and holds the messages that wait for it.
	queues  map[string][]*parcel
	outlets []*outlet // by address
	opening bool
}

// asyncMessage is a message submitted with ProduceAsync.
type parcel struct {
	ctx    context.Context
	cfg    PublishConfig
	done   func(Ack, error)
	hook   func(Ack, error) // of Hooks.Produce
	number uint64           // in the order of ProduceAsync
	outlet *outlet          // of the last attempt
	sent   time.Time
	alone  bool // later messages with the same subject wait for this one
	doubt  bool // may have been stored
	ack    Ack
	err    error
}

// route is a connection and the inbox for its acknowledgements.
type outlet struct {
	*line
	at    int // index of the address
	inbox string
	// lastReply is the time of the last reply. newestAcked is the send time of the newest message that has a reply.
	heard, reached time.Time
}

func (f *flow) start(p *Producer) {
	most := cmp.Or(max(p.cfg.UnderWay, 0), underWay)
	f.p = p
	f.ending, f.end = context.WithCancel(context.Background())
	f.room, f.taken, f.tried, f.finished = make(chan struct{}, most), make(chan *parcel, most), make(chan *parcel, most), make(chan *parcel, most)
	f.answers, f.opened, f.stir = make(chan *nats.Msg, 2*most), make(chan *outlet, 1), make(chan struct{}, 1)
	f.sent, f.queues, f.outlets = map[uint64]*parcel{}, map[string][]*parcel{}, make([]*outlet, len(p.doors))
	go f.run()
	go f.tell()
}

func (f *flow) look() {
	select {
	case f.stir <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// release frees an in-flight slot.
func (f *flow) leave() {
	<-f.room
	if len(f.room) > 0 {
		return
	}
	f.look()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.empty != nil {
		close(f.empty)
		f.empty = nil
	}
}

func (f *flow) flush(ctx context.Context) error {
	for {
		f.mu.Lock()
		if f.empty == nil {
			f.empty = make(chan struct{})
		}
		empty, failed := f.empty, f.failed
		if len(f.room) == 0 {
			f.failed = nil
			f.mu.Unlock()
			return failed
		}
		f.mu.Unlock()
		select {
		case <-empty:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *flow) tell() {
	for x := range f.finished {
		if x.hook != nil {
			x.hook(x.ack, x.err)
		}
		if x.done != nil {
			x.done(x.ack, x.err)
		} else if x.err != nil {
			f.mu.Lock()
			f.failed = firstFailure(f.failed, x.err)
			f.mu.Unlock()
		}
		f.leave()
	}
}
