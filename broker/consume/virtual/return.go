package virtual

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/consume/consumers"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/group"
)

// A message that was pulled, but that no application has received, is returned to its consumer. Sessions call
// returnDeliveries, and members of groups send the same batch to group.ReturnSubject.

const (
	// surplusTimeout is how long a message that needs an acknowledgement is kept after its client has left.
	surplusTimeout = 500 * time.Millisecond
	// maxReturns limits the requests to return messages that a broker serves at once.
	maxReturns = 64
)

// returnBatch lists deliveries of one consumer of a part.
type returnBatch struct {
	part     geo.CommitLog
	consumer string
	acks     []group.Ack
	replies  []string // the ack subject of each delivery
}

func (b *returnBatch) add(reply string, d jsapi.Delivery) {
	b.acks = append(b.acks, group.Ack{Kind: group.AckReturn, Offset: geo.Offset(d.Stream), Deliveries: d.Count})
	b.replies = append(b.replies, reply)
}

// parseReturn parses a request whose subject ends with a stream and a consumer, and whose body lists their ack subjects.
func parseReturn(m *nats.Msg) (b returnBatch, err error) {
	tokens := strings.Split(m.Subject, ".")
	stream := tokens[len(tokens)-2]
	b.consumer = tokens[len(tokens)-1]
	for reply := range strings.FieldsSeq(string(m.Data)) {
		d, ok := jsapi.ParseDelivery([]byte(reply))
		if !ok || !jsapi.IsDeliveryOf(reply, stream, b.consumer) {
			return b, fmt.Errorf("%q is not the reply subject of a message that %s has received from %s; send one such subject on each line", reply, b.consumer, stream)
		}
		b.add(reply, d)
	}
	b.part, err = geo.ParseCommitLog(stream)
	return b, err
}

// returner gives deliveries back to their cursors.
type returner struct {
	api       *jsapi.Client
	catalog   Catalog
	consumers *consumers.Manager
}

// returnDeliveries makes messages available again, and takes back their deliveries. If it fails, they are redelivered
// after the ack wait.
func (r *returner) returnDeliveries(b returnBatch) {
	stream := b.part.Stream()
	if err := r.consumers.Return(context.Background(), b.part, b.consumer, b.acks); err != nil {
		r.exempt(b)
		return
	}
	// If the group has moved to another region, the messages are pending there, and the announcement is forwarded.
	for replies := range slices.Chunk(b.replies, group.MaxReturned) {
		body := []byte(strings.Join(replies, "\n"))
		_ = r.api.Conn.PublishRequest(consumers.ReturnedSubject(stream, b.consumer), jsapi.NewInbox(), body) // otherwise the ack wait ends
	}
}

// exempt asks a group to raise its delivery limit for messages that could not be returned.
func (r *returner) exempt(b returnBatch) {
	if g := r.catalog.Group(b.consumer); g == nil || g.DeliveryLimit() == 0 {
		return
	}
	for _, ack := range b.acks {
		if _, err := r.api.Conn.Request(group.CancelSubject(b.part.Stream(), b.consumer), fmt.Append(nil, ack.Offset), time.Second); err != nil {
			return
		}
	}
}

// serveReturns starts to serve the requests of members to return messages, until ctx is cancelled.
func (r *returner) serveReturns(ctx context.Context) error {
	slots := make(chan struct{}, maxReturns)
	members, err := r.api.Conn.QueueSubscribe(group.ReturnSubject("*", "*"), "geomq", func(m *nats.Msg) {
		slots <- struct{}{}
		go func() {
			defer func() { <-slots }()
			b, err := parseReturn(m)
			if err == nil {
				r.returnDeliveries(b)
			}
			rpc.Reply(m, err)
		}()
	})
	if err == nil {
		context.AfterFunc(ctx, func() { _ = members.Unsubscribe() }) // fails only with the connection
	}
	return err
}
