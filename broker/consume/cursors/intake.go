package cursors

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	"geomq/broker/consume/demand"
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
	fetchPrefix    = "geomq.consumers.fetch."
)

// ackFields matches what follows the stream's name in an ack subject.
const ackFields = "*.*.*.*.*.*"

const (
	// maxQueued bounds the inputs that wait for a part. Members repeat further pull requests, and the
	// messages of further acknowledgements are redelivered.
	maxQueued = 1 << 17
	// maxInputBody is the number of bytes of an input that are kept. Only the reason of a term can be longer.
	maxInputBody = 4 << 10
)

type inputKind int

const (
	pullInput  inputKind = iota // a client's pull request
	ackInput                    // its reply to a delivery
	flowInput                   // a push subscriber's reply to flow control
	fetchInput                  // a relay's request
)

// input is a message for a consumer.
type input struct {
	kind                 inputKind
	consumer             string
	subject, reply, body string
	delivery             jsapi.Delivery // of an ackInput
	fetch                *fetch         // of a fetchInput
}

// intake receives the messages for a part on the server's goroutines.
//
// It has one wildcard subscription for the pull requests to all cursors, and one for their acknowledgements. Those for each cursor
// would have to be announced to all brokers at every change of leader.
type intake struct {
	host                  Host
	stream                string
	pullPrefix, ackPrefix string
	onRequest             func(reply string, body []byte)
	onError               func(error)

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

func (q *intake) init(host Host, stream string, onRequest func(reply string, body []byte), onError func(error)) {
	*q = intake{
		host: host, stream: stream, pullPrefix: jsapi.Prefix + jsapi.NextEndpoint + stream + ".", ackPrefix: "$JS.ACK." + stream + ".",
		onRequest: onRequest, onError: onError, wake: sys.NewSignal(), id: rand.Text(), superseded: sys.NewSignal(),
	}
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
	q.subscribe(&q.brokers, fetchPrefix+q.stream, func(_, reply, _, body []byte) {
		f := &fetch{inbox: string(reply)}
		if rpc.FromBroker(f.inbox) && json.Unmarshal(body, f) == nil {
			q.addFetch(f)
		}
	})
	q.subscribe(&q.brokers, LeaderPrefix+q.stream, func(_, _, _, body []byte) {
		if string(body) != q.id {
			q.superseded.Notify()
		}
	})
}

// listen starts or ends the subscriptions for clients.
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
		in := newInput(pullInput, subject, reply, body)
		in.consumer = in.subject[len(q.pullPrefix):]
		q.add(in)
	})
	q.subscribe(&q.members, q.ackPrefix+ackFields, func(subject, reply, _, body []byte) { q.addAck(subject, reply, body) })
	q.subscribe(&q.members, demand.FlowPrefix(q.stream, "*")+"*", func(subject, _, _, _ []byte) {
		in := newInput(flowInput, subject, nil, nil)
		in.consumer = strings.Split(in.subject, ".")[3]
		q.add(in)
	})
	q.subscribe(&q.members, AckBatchPrefix+q.stream, func(_, _, _, body []byte) {
		for subject := range bytes.SplitSeq(body, []byte("\n")) {
			q.addAck(subject, nil, nil)
		}
	})
}

// closeToBrokers ends the subscriptions for other brokers.
func (q *intake) closeToBrokers() {
	q.subscribing.Lock()
	defer q.subscribing.Unlock()
	unsubscribeAll(&q.brokers)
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
	unsubscribe, err := q.host.Subscribe(subject, handler)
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

func newInput(kind inputKind, subject, reply, body []byte) input {
	return input{kind: kind, subject: string(subject), reply: string(reply), body: string(body[:min(len(body), maxInputBody)])}
}

func (q *intake) addAck(subject, reply, body []byte) {
	delivery, valid := jsapi.ParseDelivery(subject)
	in := newInput(ackInput, subject, reply, body)
	rest, own := strings.CutPrefix(in.subject, q.ackPrefix)
	if valid && own {
		in.consumer, _, _ = strings.Cut(rest, ".")
		in.delivery = delivery
		q.add(in)
	}
}

func (q *intake) addFetch(f *fetch) { q.add(input{kind: fetchInput, consumer: f.Consumer, fetch: f}) }

func (q *intake) add(in input) {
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

// hasOtherSubscriber reports whether an input has also reached an observer of acknowledgements. It discounts the
// subscriptions that match any name.
func (q *intake) hasOtherSubscriber(in *input) bool {
	unnamed := strings.Replace(in.subject, q.stream+"."+in.consumer, q.stream+"."+q.id, 1)
	return q.host.Subscribers(in.subject) > q.host.Subscribers(unnamed)
}
