package consumers

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/group"
)

const (
	// maxAckBody is the number of bytes of a reply that are kept. Only the reason of a term can be longer.
	maxAckBody = 100
	// observerBuffer is the number of replies that may wait for the handler. Further ones are dropped.
	observerBuffer = 4096

	ackPrefix      = "$JS.ACK."
	returnedPrefix = "geomq.consumers.returned."
)

// ReturnedSubject is where a broker announces the deliveries that it has returned to a consumer. The payload lists their
// reply subjects.
func ReturnedSubject(stream, consumer string) string { return returnedPrefix + stream + "." + consumer }

// AckObserver receives the replies of members to some consumers of a stream, and the deliveries that are returned to them.
// Watch and Unwatch must not be called concurrently.
type AckObserver struct {
	conn     *nats.Conn
	stream   string
	messages chan *nats.Msg
	watched  map[string][]*nats.Subscription // keyed by consumer
}

// NewAckObserver returns an AckObserver that watches no consumer yet.
func NewAckObserver(conn *nats.Conn, stream string) *AckObserver {
	return &AckObserver{conn: conn, stream: stream, messages: make(chan *nats.Msg, observerBuffer), watched: map[string][]*nats.Subscription{}}
}

// Watch starts to observe a consumer, unless it is observed already.
func (o *AckObserver) Watch(name string) error {
	if o.watched[name] != nil {
		return nil
	}
	for _, subject := range []string{ackPrefix + o.stream + "." + name + ".>", ReturnedSubject(o.stream, name)} {
		sub, err := o.conn.ChanSubscribe(subject, o.messages)
		if err != nil {
			o.Unwatch(name)
			return fmt.Errorf("observe the consumer %s of %s: %w", name, o.stream, err)
		}
		o.watched[name] = append(o.watched[name], sub)
	}
	return nil
}

// Unwatch undoes Watch. Replies that were sent earlier still reach the handler.
func (o *AckObserver) Unwatch(name string) {
	for _, sub := range o.watched[name] {
		_ = sub.Drain() // fails only with the connection
	}
	delete(o.watched, name)
}

// Run calls handler for each reply until ctx is cancelled. confirm is nil unless the member waits for a confirmation,
// which the local cursor does not send for a message that it has not delivered.
func (o *AckObserver) Run(ctx context.Context, handler func(consumer string, ack group.Ack, confirm func())) {
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-o.messages:
			handleReply(m, handler)
		}
	}
}

func handleReply(m *nats.Msg, handler func(consumer string, ack group.Ack, confirm func())) {
	if rest, ok := strings.CutPrefix(m.Subject, returnedPrefix); ok {
		_, consumer, _ := strings.Cut(rest, ".")
		for reply := range bytes.FieldsSeq(m.Data) {
			if d, ok := jsapi.ParseDelivery(reply); ok && rpc.FromBroker(m.Reply) {
				handler(consumer, group.Ack{Kind: group.AckReturn, Offset: geo.Offset(d.Stream), Deliveries: d.Count}, nil)
			}
		}
		return
	}
	d, ok := jsapi.ParseDelivery([]byte(m.Subject))
	if !ok {
		return
	}
	ack := group.Ack{Offset: geo.Offset(d.Stream), Deliveries: d.Count, Body: string(m.Data[:min(len(m.Data), maxAckBody)])}
	var confirm func()
	switch {
	case bytes.HasPrefix(m.Data, server.AckNext): // the local consumer takes the pull request in it
		ack.Body = ""
	case m.Reply != "":
		confirm = func() { _ = m.Respond(nil) } // the member may have disconnected
	}
	consumer := strings.Split(m.Subject, ".")[3]
	handler(consumer, ack, confirm)
}
