package client

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// flow is what a Producer has under way without anybody waiting. All of it is sent over one connection, in its order. When
// that is lost, what was not acknowledged is sent over the next one, before anything newer. A message that is refused, or
// not answered, is left to deliver, and what has its subject waits behind it.
type flow struct {
	p *Producer
	// ending ends when nothing more is taken.
	ending context.Context
	end    context.CancelFunc

	room     chan struct{} // holds a place for each message until done has returned, so that no other channel is ever full
	taken    chan *parcel  // from ProduceAsync
	answers  chan *nats.Msg
	opened   chan *outlet
	stir     chan struct{} // has run look whether an outlet is lost, or all is done
	tried    chan *parcel  // by deliver
	finished chan *parcel

	mu     sync.Mutex
	empty  chan struct{} // closed when no message is under way; nil while nobody waits for that
	failed error         // of the first message since the last Flush that had nobody to tell

	// What follows belongs to run.
	newest  uint64
	waiting []*parcel // to be sent, in this order
	sent    map[uint64]*parcel
	bytes   int // of what was sent
	// queues are subjects of which one message goes alone, with those that wait behind it.
	queues  map[string][]*parcel
	outlets []*outlet // by address
	opening bool
}

// parcel is a message of ProduceAsync.
type parcel struct {
	ctx    context.Context
	cfg    PublishConfig
	done   func(Ack, error)
	hook   func(Ack, error) // of Hooks.Produce
	number uint64           // in the order of ProduceAsync
	outlet *outlet          // by which it was sent last
	sent   time.Time
	alone  bool // others wait behind it
	doubt  bool // it may be in a log
	ack    Ack
	err    error
}

// outlet is a connection by which messages are sent, with the subject for their answers.
type outlet struct {
	*line
	at    int // the address
	inbox string
	// heard is when the last answer came, and reached when the newest message was sent that has one.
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

// look wakes run.
func (f *flow) look() {
	select {
	case f.stir <- struct{}{}:
	default: // it will look
	}
}

// leave gives a place back.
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

// tell calls back.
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
