package virtual

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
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
	stream, consumer string
	deliveries       []consumers.Delivery
	replies          []string // the ack subject of each delivery
}

func (b *returnBatch) add(reply string, d jsapi.Delivery) {
	b.deliveries = append(b.deliveries, consumers.Delivery{Offset: d.Stream, Count: d.Count})
	b.replies = append(b.replies, reply)
}

// parseReturn parses a request whose subject ends with a stream and a consumer, and whose body lists their ack subjects.
func parseReturn(m *nats.Msg) (returnBatch, error) {
	tokens := strings.Split(m.Subject, ".")
	b := returnBatch{stream: tokens[len(tokens)-2], consumer: tokens[len(tokens)-1]}
	for reply := range strings.FieldsSeq(string(m.Data)) {
		d, ok := jsapi.ParseDelivery([]byte(reply))
		if !ok || !jsapi.IsDeliveryOf(reply, b.stream, b.consumer) {
			return b, fmt.Errorf("%q is not the reply subject of a message that %s has received from %s; send one such subject on each line", reply, b.consumer, b.stream)
		}
		b.add(reply, d)
	}
	return b, nil
}

// returner gives deliveries back to their consumers.
type returner struct {
	id        string // of this broker
	api       *jsapi.Client
	catalog   Catalog
	consumers *consumers.Manager
	reader    *partReader
}

// returnDeliveries makes messages available again, and takes back their deliveries. If it fails, they are redelivered
// after the ack wait.
func (r *returner) returnDeliveries(b returnBatch) {
	if r.returnToCursor(b) == nil {
		return
	}
	g := r.catalog.Group(b.consumer)
	if g == nil || g.DeliveryLimit() != 1 {
		if r.returnHere(b) == nil || r.returnAtLeader(b) == nil {
			return
		}
	}
	// The group allows one delivery, or the consumer's leader has failed. The deliveries then
	// remain counted, so the group raises its limit for them.
	conn := r.api.Conn
	exempt := g != nil && g.DeliveryLimit() > 0
	for i, reply := range b.replies {
		if exempt {
			offset := strconv.AppendUint(nil, b.deliveries[i].Offset, 10)
			_, err := conn.Request(group.CancelSubject(b.stream, b.consumer), offset, replyTimeout)
			exempt = err == nil
		}
		_ = conn.Publish(reply, server.AckNak) // otherwise the ack wait ends
	}
}

func (r *returner) returnToCursor(b returnBatch) error {
	id, err := geo.ParseCommitLog(b.stream)
	if err != nil {
		return err
	}
	acks := make([]group.Ack, len(b.deliveries))
	for i, d := range b.deliveries {
		acks[i] = group.Ack{Kind: group.AckReturn, Offset: geo.Offset(d.Offset), Deliveries: d.Count}
	}
	if err := r.consumers.AcknowledgeAtCursor(context.Background(), id, b.consumer, acks); err != nil {
		return err
	}
	r.announceReturn(b)
	return nil
}

// returnHere fails unless this broker leads the JetStream consumer.
func (r *returner) returnHere(b returnBatch) error {
	if err := consumers.Return(r.api.Server(), b.stream, b.consumer, b.deliveries); err != nil {
		return err
	}
	r.announceReturn(b)
	return nil
}

// announceReturn has a batch forwarded if its group has moved to another region, where the messages are then pending.
func (r *returner) announceReturn(b returnBatch) {
	for replies := range slices.Chunk(b.replies, group.MaxReturned) {
		body := []byte(strings.Join(replies, "\n"))
		_ = r.api.Conn.PublishRequest(consumers.ReturnedSubject(b.stream, b.consumer), jsapi.NewInbox(), body) // otherwise the ack wait ends
	}
}

// returnAtLeader forwards a batch to the broker that leads the consumer.
func (r *returner) returnAtLeader(b returnBatch) error {
	ctx, cancel := context.WithTimeout(context.Background(), partTimeout)
	defer cancel()
	info, err := r.reader.backingInfo(ctx, b.stream, b.consumer)
	if err != nil {
		return err
	}
	if info.Cluster == nil {
		return consumers.ErrNotLeader
	}
	subject := leaderReturnSubject(brokerID(info.Cluster.Leader), b.stream, b.consumer)
	for replies := range slices.Chunk(b.replies, group.MaxReturned) {
		failure, err := rpc.Call[[]byte](ctx, r.api.Conn, subject, []byte(strings.Join(replies, "\n")), partTimeout)
		if err != nil {
			return err
		}
		if len(failure) > 0 {
			return errors.New(string(failure))
		}
	}
	return nil
}

func leaderReturnSubject(broker, stream, consumer string) string {
	return peerPrefix + broker + ".return." + stream + "." + consumer
}

// serveReturns starts to serve the requests of members and of other brokers to return messages, until ctx is cancelled.
func (r *returner) serveReturns(ctx context.Context) error {
	conn := r.api.Conn
	slots := make(chan struct{}, maxReturns)
	members, err := conn.QueueSubscribe(group.ReturnSubject("*", "*"), "geomq", func(m *nats.Msg) {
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
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = members.Unsubscribe() }) // fails only with the connection
	return rpc.Serve(ctx, conn, leaderReturnSubject(r.id, "*", "*"), rpc.InOrder, func(m *nats.Msg, _ []byte) {
		b, err := parseReturn(m)
		if err == nil {
			err = r.returnHere(b)
		}
		rpc.Reply(m, err)
	})
}
