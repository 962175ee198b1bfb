package virtual

import (
	"bytes"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo/group"
)

// batchedAcks serves group.AckBatchSubject. A batch has the same effect as one acknowledgement for each of its lines.
type batchedAcks struct {
	subscribers *embedded.Subscribers
	sender      atomic.Pointer[Sender] // nil until the broker has one
}

// start serves the batches for a broker until unsubscribe is called.
func (b *batchedAcks) start(app *server.Account, broker string) (unsubscribe func(), err error) {
	suffix := "batch." + broker
	return embedded.Subscribe(app, group.AckBatchSubject("*", "*", broker), func(subject, _, _, body []byte) {
		b.acknowledge(string(subject[:len(subject)-len(suffix)]), body)
	})
}

// refresh follows a change of the broker's Sender. Finding it may wait for a stream's lock, which acknowledge must not.
func (b *batchedAcks) refresh(broker Broker) {
	if sender, err := broker.Sender(); err == nil {
		b.sender.Store(&sender)
	}
}

// acknowledge applies a batch for the consumer whose ack subjects begin with prefix. It does not block.
func (b *batchedAcks) acknowledge(prefix string, body []byte) {
	subjects := ackSubjects(prefix, body)
	sender := b.sender.Load()
	if sender == nil || len(subjects) == 0 {
		return // the messages are redelivered
	}
	// If the part's cursors are the only subscriber, they take the whole batch. Otherwise they are observed, as during a handover.
	whole := cursors.AckBatchPrefix + strings.Split(prefix, ".")[2]
	if b.subscribers.Count(subjects[0]) == 1 && (*sender).HasInterest(whole) {
		(*sender).Send(whole, "", "", nil, []byte(strings.Join(subjects, "\n")))
		return
	}
	for _, subject := range subjects {
		(*sender).Send(subject, "", "", nil, nil)
	}
}

// ackSubjects returns the lines of a batch that are ack subjects below prefix. The sender's rights were checked only for
// that consumer, so all other lines are ignored.
func ackSubjects(prefix string, body []byte) []string {
	const numbers = 5 // the delivery count, two sequences, the time and the backlog
	text := string(body)
	subjects := make([]string, 0, min(strings.Count(text, "\n")+1, len(body)/len(prefix)))
	for len(body) > 0 {
		line, rest, _ := bytes.Cut(body, []byte("\n"))
		subject := text[len(text)-len(body):][:len(line)]
		body = rest
		fields, below := strings.CutPrefix(subject, prefix)
		if !below || strings.Count(fields, ".") != numbers-1 {
			continue
		}
		if _, ok := jsapi.ParseDelivery(line); ok {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}
