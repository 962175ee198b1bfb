package cursors

import (
	"bytes"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/internal/sys"
)

// The subjects between brokers. A stream name follows each.
const (
	// LeaderPrefix is where a broker announces that it has taken over the cursors of a part.
	LeaderPrefix = "geomq.consumers.leader."
	// AckBatchPrefix is where a part that has cursors receives the ack subjects of several messages, one on each line.
	AckBatchPrefix = "geomq.consumers.acks."
	requestPrefix  = "geomq.consumers.cursors."
)

const (
	// maxQueued bounds the inputs that wait for a part, or for a suspended cursor. Members repeat further pull requests, and the
	// messages of further acknowledgements are redelivered.
	maxQueued = 1 << 17
	// maxInputBody is the number of bytes of an input that are kept. Only the reason of a term can be longer.
	maxInputBody = 4 << 10
)

// input is a pull request or an acknowledgement.
type input struct {
	subject, reply, body string
	consumer             string
	delivery             jsapi.Delivery // zero for a pull request
	// shared is set if it arrived before the cursors were loaded, and has also reached a JetStream consumer or an observer.
	shared bool
}

func (in *input) isPull() bool { return in.delivery.Stream == 0 }

// completes reports whether the input acknowledges or terminates a message.
func (in *input) completes() bool { return !in.isPull() && isFinal(in.body) }

// isIdempotent reports whether a consumer may receive the input twice.
func (in *input) isIdempotent() bool {
	return !in.isPull() && in.body != replyNak && !strings.HasPrefix(in.body, replyNext)
}

// intake receives the messages for a part on the server's goroutines.
//
// It has one wildcard subscription for the pull requests to all cursors, and one for their acknowledgements. Those for each cursor
// would have to be announced to all brokers at every change of leader.
type intake struct {
	app                   *server.Account
	subscribers           *embedded.Subscribers
	stream                string
	pullPrefix, ackPrefix string
	onRequest             func(reply string, body []byte)
	onError               func(error)
	loaded                <-chan struct{} // closed once the part has its cursors

	wake sys.Signal
	// id is the body of this part's announcement. superseded is signalled by that of another.
	id         string
	superseded sys.Signal

	subscribing      sync.Mutex // guards the fields below
	members, brokers []func()   // each ends a subscription
	closed           bool

	mu     sync.Mutex // guards the fields below
	inputs []input
	timers []*consumer // those whose timers have fired
}

// open subscribes to all subjects.
func (q *intake) open() {
	q.listen(true)
	q.subscribing.Lock()
	defer q.subscribing.Unlock()
	q.subscribe(&q.brokers, requestPrefix+q.stream, func(_, reply, _, body []byte) {
		if rpc.FromBroker(string(reply)) {
			go q.onRequest(string(reply), bytes.Clone(body))
		}
	})
	q.subscribe(&q.brokers, LeaderPrefix+q.stream, func(_, _, _, body []byte) {
		if string(body) != q.id {
			q.superseded.Notify()
		}
	})
}

// listen starts or ends the subscriptions for members. A part without cursors needs none.
func (q *intake) listen(on bool) {
	q.subscribing.Lock()
	defer q.subscribing.Unlock()
	if !on {
		unsubscribeAll(&q.members)
	}
	if !on || q.closed || q.members != nil {
		return
	}
	q.subscribe(&q.members, q.pullPrefix+"*", func(subject, reply, _, body []byte) {
		in := newInput(string(subject), reply, body)
		in.consumer = in.subject[len(q.pullPrefix):]
		q.add(in)
	})
	q.subscribe(&q.members, q.ackPrefix+"*.*.*.*.*.*", func(subject, reply, _, body []byte) { q.addAck(subject, reply, body) })
	q.subscribe(&q.members, AckBatchPrefix+q.stream, func(_, _, _, body []byte) {
		for subject := range bytes.SplitSeq(body, []byte("\n")) {
			q.addAck(subject, nil, nil)
		}
	})
}

// close ends all subscriptions for good.
func (q *intake) close() {
	q.subscribing.Lock()
	defer q.subscribing.Unlock()
	q.closed = true
	unsubscribeAll(&q.members)
	unsubscribeAll(&q.brokers)
	q.superseded.Notify()
}

func (q *intake) subscribe(list *[]func(), subject string, handler func(subject, reply, header, body []byte)) {
	unsubscribe, err := embedded.Subscribe(q.app, subject, handler)
	if err != nil {
		q.onError(fmt.Errorf("subscribe to %s: %w", subject, err))
		return
	}
	*list = append(*list, unsubscribe)
}

func unsubscribeAll(list *[]func()) {
	for _, unsubscribe := range *list {
		unsubscribe()
	}
	*list = nil
}

func newInput(subject string, reply, body []byte) input {
	return input{subject: subject, reply: string(reply), body: string(body[:min(len(body), maxInputBody)])}
}

func (q *intake) addAck(subject, reply, body []byte) {
	delivery, valid := jsapi.ParseDelivery(subject)
	in := newInput(string(subject), reply, body)
	rest, own := strings.CutPrefix(in.subject, q.ackPrefix)
	if valid && own {
		in.consumer, _, _ = strings.Cut(rest, ".")
		in.delivery = delivery
		q.add(in)
	}
}

func (q *intake) add(in input) {
	// Loading takes time, in which a client's own consumer may answer the request and then stop. A later check would take that
	// for a missing consumer, and answer a second time.
	in.shared = !sys.IsClosed(q.loaded) && q.hasConsumer(&in)
	q.mu.Lock()
	first := len(q.inputs) == 0
	if len(q.inputs) < maxQueued {
		q.inputs = append(q.inputs, in)
	}
	q.mu.Unlock()
	if first {
		q.wake.Notify()
	}
}

func (q *intake) addTimer(c *consumer) {
	q.mu.Lock()
	q.timers = append(q.timers, c)
	q.mu.Unlock()
	q.wake.Notify()
}

// take empties the queues. spare is the memory for the next inputs.
func (q *intake) take(spare []input) ([]input, []*consumer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	inputs, timers := q.inputs, q.timers
	q.inputs = spare[:0]
	q.timers = nil
	return inputs, timers
}

// hasConsumer reports whether an input has also reached a JetStream consumer. It discounts the subscriptions that match any name.
func (q *intake) hasConsumer(in *input) bool {
	unnamed := strings.Replace(in.subject, q.stream+"."+in.consumer, q.stream+"."+q.id, 1)
	return q.subscribers.Count(in.subject) > q.subscribers.Count(unnamed)
}
