package client

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/internal/logbatch"
	"geomq/internal/sys"
)

// pipeline holds the asynchronous messages of a Producer and sends them in order over one connection. If the connection
// is lost, unacknowledged messages are resent on the next one before any newer message. A message that is rejected or
// times out is retried by deliver, and later messages with the same subject wait for it.
type pipeline struct {
	p *Producer
	// ending is cancelled when no more messages are accepted.
	ending context.Context
	end    context.CancelFunc

	slots     chan struct{}      // one slot per message until its callback has returned, so that no other channel can fill up
	submitted chan *asyncMessage // receives from ProduceAsync
	replies   chan *nats.Msg
	opened    chan *route
	wakeup    sys.Signal         // makes run check for lost routes and for completion
	retried   chan *asyncMessage // receives from deliver
	finished  chan *asyncMessage
	empty     sys.Notifier // notified when no message is in flight any more

	mu     sync.Mutex
	failed error // first error since the last Flush of a message without a callback

	// The remaining fields are owned by run.
	lastNumber uint64
	waiting    []*asyncMessage // send queue, in order
	sent       map[uint64]*asyncMessage
	bytes      int // total body size of sent
	batches    map[uint64]*sentBatch
	// linger is not nil while messages wait for a batch to fill, and lingered is set when that time is over.
	linger   <-chan time.Time
	lingered bool
	// queues has a key for each subject with an exclusive message in flight, and holds the messages that wait for it.
	queues  map[string][]*asyncMessage
	routes  []*route // by address
	opening bool
	acks    ackDecoder
}

// asyncMessage is a message submitted with ProduceAsync.
type asyncMessage struct {
	ctx           context.Context
	cfg           PublishConfig
	done          func(Ack, error)
	hook          func(Ack, error) // returned by Hooks.Produce
	number        uint64           // position in ProduceAsync call order
	route         *route           // route of the last attempt
	batch         *sentBatch       // in which it is in flight, or nil
	sent          time.Time
	exclusive     bool // later messages with the same subject wait for this one
	indeterminate bool // may have been stored
	ack           Ack
	err           error
}

// route is a connection and the inbox for its acknowledgements.
type route struct {
	*connection
	at         int // index of the address
	inbox      string
	batches    *logbatch.Sender
	unanswered int // batches
	// lastReply is the time of the last reply. newestAcked is the send time of the newest message that has a reply.
	lastReply, newestAcked time.Time
}

func (pl *pipeline) start(p *Producer) {
	limit := cmp.Or(max(p.cfg.UnderWay, 0), defaultMaxInFlight)
	pl.p = p
	pl.ending, pl.end = context.WithCancel(context.Background())
	pl.slots = make(chan struct{}, limit)
	pl.submitted = make(chan *asyncMessage, limit)
	pl.retried = make(chan *asyncMessage, limit)
	pl.finished = make(chan *asyncMessage, limit)
	pl.replies = make(chan *nats.Msg, 2*limit)
	pl.opened = make(chan *route, 1)
	pl.wakeup = sys.NewSignal()
	pl.sent = map[uint64]*asyncMessage{}
	pl.batches = map[uint64]*sentBatch{}
	pl.queues = map[string][]*asyncMessage{}
	pl.routes = make([]*route, len(p.endpoints))
	go pl.run()
	go pl.runCallbacks()
}

// release frees an in-flight slot.
func (pl *pipeline) release() {
	<-pl.slots
	if len(pl.slots) > 0 {
		return
	}
	pl.wakeup.Notify()
	pl.empty.Notify()
}

func (pl *pipeline) flush(ctx context.Context) error {
	for {
		empty := pl.empty.Receive()
		pl.mu.Lock()
		if len(pl.slots) == 0 {
			failed := pl.failed
			pl.failed = nil
			pl.mu.Unlock()
			return failed
		}
		pl.mu.Unlock()
		select {
		case <-empty:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (pl *pipeline) runCallbacks() {
	for x := range pl.finished {
		if x.hook != nil {
			x.hook(x.ack, x.err)
		}
		if x.done != nil {
			x.done(x.ack, x.err)
		} else if x.err != nil {
			pl.mu.Lock()
			pl.failed = firstFailure(pl.failed, x.err)
			pl.mu.Unlock()
		}
		pl.release()
	}
}
