// Package rpc carries requests between the brokers of a region, over their internal NATS connections. A []byte is sent as it is,
// nil as an empty message, an error as its text, and any other value as JSON. Requests are not retried.
package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// ErrNoResponder is returned by Call if no broker serves the subject.
var ErrNoResponder = errors.New("the broker is down, or does not have that role now")

// InboxPrefix is the inbox prefix of the internal connections. Clients could subscribe to the default one.
const InboxPrefix = "geomq.inbox"

// FromBroker reports whether a message with this reply subject was sent by a broker. A client can make JetStream publish
// stored messages to any subject, but cannot choose their reply subjects.
func FromBroker(reply string) bool { return strings.HasPrefix(reply, InboxPrefix+".") }

// Call sends a request and returns the first reply. It fails when the timeout expires or ctx is cancelled.
func Call[Reply any](ctx context.Context, conn *nats.Conn, subject string, request any, timeout time.Duration) (reply Reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := conn.RequestWithContext(ctx, subject, encode(request))
	if errors.Is(err, nats.ErrNoResponders) {
		return reply, ErrNoResponder
	}
	if err != nil {
		return reply, err
	}
	return decode[Reply](m.Data)
}

// InOrder is the limit with which Serve queues the requests, and handles one at a time.
const InOrder = 0

// Serve subscribes to a subject until ctx is cancelled, and returns at once. It handles up to limit requests concurrently. It drops
// further requests, malformed ones, and those that no broker has sent. The handler may call Reply any number of times.
func Serve[Request any](ctx context.Context, conn *nats.Conn, subject string, limit int, handle func(*nats.Msg, Request)) error {
	serve := func(m *nats.Msg) {
		if request, err := decode[Request](m.Data); err == nil {
			handle(m, request)
		}
	}
	slots := make(chan struct{}, limit)
	sub, err := conn.Subscribe(subject, func(m *nats.Msg) {
		switch {
		case ctx.Err() != nil, !FromBroker(m.Reply):
		case limit == InOrder:
			serve(m)
		case len(slots) < limit: // only this goroutine takes slots
			slots <- struct{}{}
			go func() {
				serve(m)
				<-slots
			}()
		}
	})
	if err == nil {
		context.AfterFunc(ctx, func() { _ = sub.Unsubscribe() }) // fails only with the connection
	}
	return err
}

// Reply answers a request. If that fails, the caller times out.
func Reply(request *nats.Msg, reply any) { _ = request.Respond(encode(reply)) }

func encode(value any) []byte {
	switch value := value.(type) {
	case nil:
		return nil
	case []byte:
		return value
	case error:
		return []byte(value.Error())
	}
	data, _ := json.Marshal(value) // requests and replies are plain data
	return data
}

func decode[T any](data []byte) (value T, err error) {
	if raw, ok := any(data).(T); ok {
		return raw, nil
	}
	err = json.Unmarshal(data, &value)
	return value, err
}
