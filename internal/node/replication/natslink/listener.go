package natslink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/embedded"
	"geomq/geo/wan"
	"geomq/mirror"
)

// Listener accepts the sessions that sinks of other regions open.
type Listener struct {
	// URL, User and Password are for this node's own broker.
	URL, User, Password string
	// TLS configures encryption for that connection; nil disables it.
	TLS  *tls.Config
	Name string
	// Node, if set, makes the listener receive requests for this specific node instead of those for its region.
	Node string
	// Serve runs one session and closes conn.
	Serve func(ctx context.Context, conn mirror.Conn, hello []byte)
	// Answer handles a query from Dialer.Ask.
	Answer func(ctx context.Context, request []byte) []byte
	// OnNotify handles a notification from Dialer.Notify. Calls are sequential, so it must not block. It may be nil.
	OnNotify func(data []byte) []byte
	// Put handles a message from Dialer.Put. It may be nil.
	Put func(ctx context.Context, m *nats.Msg) []byte
	// Sockets, if not nil, are the broker's connections, whose counters Dialer.Monitor requests. It requires Node.
	Sockets *wan.Sockets
	Log     *slog.Logger
}

func (l *Listener) connect() (*nats.Conn, error) {
	return nats.Connect(l.URL, embedded.Secure(l.TLS), nats.Name("geomq sources "+l.Name), nats.UserInfo(l.User, l.Password),
		nats.FlusherTimeout(writeTimeout), nats.SyncQueueLen(sourceQueueLen), nats.MaxReconnects(-1), nats.ReconnectWait(200*time.Millisecond), nats.ReconnectBufSize(-1))
}

// Run serves sessions until ctx is cancelled, waits for them to end, and returns nil. It returns an error if the local
// broker is unreachable.
func (l *Listener) Run(ctx context.Context) error {
	nc, err := l.connect()
	for late := (net.Error)(nil); errors.As(err, &late) && late.Timeout() && ctx.Err() == nil; { // the machine may be overloaded
		nc, err = l.connect()
	}
	if err != nil {
		return fmt.Errorf("listen for links at %s: %w", l.URL, err)
	}
	defer nc.Close()
	var sessions sync.WaitGroup
	sub, err := nc.QueueSubscribe(l.subject(openSubject), queueGroup, func(m *nats.Msg) {
		token, ok := session(m.Reply)
		if !ok {
			l.Log.Warn("refused to open a link: invalid reply subject", "reply", m.Reply)
			return
		}
		c, err := open(nc, prefix+token+toSource, m.Reply, false)
		if err != nil {
			l.Log.Warn("could not open a link", "error", err)
			return
		}
		sessions.Go(func() { l.Serve(ctx, c, m.Data) })
	})
	if err != nil {
		return fmt.Errorf("listen for links at %s: %w", l.URL, err)
	}
	asks, err := nc.QueueSubscribe(l.subject(querySubject), queueGroup, func(m *nats.Msg) {
		// One goroutine per query, since the broker may be slow.
		sessions.Go(func() {
			_ = m.Respond(l.Answer(ctx, m.Data)) // the requester retries
		})
	})
	if err != nil {
		return fmt.Errorf("listen for queries at %s: %w", l.URL, err)
	}
	requests := []*nats.Subscription{asks}
	if l.Put != nil {
		puts, err := nc.QueueSubscribe(putSubject+">", queueGroup, func(m *nats.Msg) {
			put := &nats.Msg{Subject: strings.TrimPrefix(m.Subject, putSubject), Header: m.Header, Data: m.Data}
			sessions.Go(func() { _ = m.Respond(l.Put(ctx, put)) }) // the requester reports an unknown outcome to its client
		})
		if err != nil {
			return fmt.Errorf("listen for puts at %s: %w", l.URL, err)
		}
		requests = append(requests, puts)
	}
	if l.OnNotify != nil {
		// No queue group: every node of a region receives all notifications.
		if _, err := nc.Subscribe(l.subject(notifySubject), func(m *nats.Msg) { _ = m.Respond(l.OnNotify(m.Data)) }); err != nil {
			return fmt.Errorf("listen for notifications at %s: %w", l.URL, err)
		}
	}
	if l.Sockets != nil {
		_, err := nc.Subscribe(l.subject(countersSubject), func(m *nats.Msg) { _ = m.Respond(answerCounters(l.Sockets, m.Data)) })
		if err != nil {
			return fmt.Errorf("listen for path monitors at %s: %w", l.URL, err)
		}
	}
	<-ctx.Done()
	_ = sub.Unsubscribe() // fails only if the connection is gone
	drain(requests)
	sessions.Wait()
	_ = nc.FlushTimeout(drainTimeout) // for the final Byes; otherwise peers time out
	return nil
}

// drain ends subscriptions, and waits until their handlers have received the requests that the broker has already sent.
// Without a reply, such a request would wait for its timeout, although another node of the region could serve it.
func drain(subscriptions []*nats.Subscription) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	drained := make(chan struct{}, len(subscriptions))
	for _, sub := range subscriptions {
		sub.SetClosedHandler(func(string) { drained <- struct{}{} })
		if sub.Drain() != nil { // the connection is gone
			return
		}
	}
	for range subscriptions {
		select {
		case <-drained:
		case <-ctx.Done():
			return
		}
	}
}

func (l *Listener) subject(base string) string {
	if l.Node == "" {
		return base
	}
	return base + "." + l.Node
}
