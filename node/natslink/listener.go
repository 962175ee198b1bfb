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

	"geomq/broker"
	"geomq/mirror"
)

// Listener takes the sessions that sinks of other regions open here.
type Listener struct {
	// URL, User and Password lead to this node's own broker.
	URL, User, Password string
	// TLS is how that connection is encrypted; nil: not.
	TLS  *tls.Config
	Name string
	// Node has the listener take what is sent to this node by itself. Empty, it takes
	// what is sent to its region.
	Node string
	// Serve runs one session and closes conn.
	Serve func(ctx context.Context, conn mirror.Conn, hello []byte)
	// Answer answers a question that Dialer.Ask sent.
	Answer func(ctx context.Context, question []byte) []byte
	// Hear takes a word that Dialer.Tell sent and answers it at once: one word is
	// heard after the other. Nil hears none.
	Hear func(word []byte) []byte
	// Put takes what Dialer.Put sent, and answers it. Nil takes none.
	Put func(ctx context.Context, m *nats.Msg) []byte
	Log *slog.Logger
}

func (l *Listener) connect() (*nats.Conn, error) {
	return nats.Connect(l.URL, broker.Secure(l.TLS), nats.Name("geomq sources "+l.Name), nats.UserInfo(l.User, l.Password),
		nats.FlusherTimeout(writePatience), nats.SyncQueueLen(queuedAtSource), nats.MaxReconnects(-1), nats.ReconnectWait(200*time.Millisecond), nats.ReconnectBufSize(-1))
}

// Run serves sessions until ctx ends, waits for those under way to end, and
// returns nil then. An error means that the own broker could not be reached.
func (l *Listener) Run(ctx context.Context) error {
	nc, err := l.connect()
	for late := (net.Error)(nil); errors.As(err, &late) && late.Timeout() && ctx.Err() == nil; { // on a machine that has too much to do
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
			l.Log.Warn("refused to open a link: its reply subject is none of ours", "reply", m.Reply)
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
	asks, err := nc.QueueSubscribe(l.subject(askSubject), queueGroup, func(m *nats.Msg) {
		// Each in a goroutine of its own: a broker may take long over one.
		sessions.Go(func() {
			_ = m.Respond(l.Answer(ctx, m.Data)) // whoever asked asks again
		})
	})
	if err != nil {
		return fmt.Errorf("listen for questions at %s: %w", l.URL, err)
	}
	if l.Put != nil {
		_, err := nc.QueueSubscribe(putSubject+">", queueGroup, func(m *nats.Msg) {
			put := &nats.Msg{Subject: strings.TrimPrefix(m.Subject, putSubject), Header: m.Header, Data: m.Data}
			sessions.Go(func() { _ = m.Respond(l.Put(ctx, put)) }) // who asked tells its client that nobody knows
		})
		if err != nil {
			return fmt.Errorf("listen for puts at %s: %w", l.URL, err)
		}
	}
	if l.Hear != nil {
		// No queue group: each node of a region hears all.
		if _, err := nc.Subscribe(l.subject(tellSubject), func(m *nats.Msg) { _ = m.Respond(l.Hear(m.Data)) }); err != nil {
			return fmt.Errorf("listen for words at %s: %w", l.URL, err)
		}
	}
	<-ctx.Done()
	_, _ = asks.Unsubscribe(), sub.Unsubscribe() // fail only on a connection that is gone
	sessions.Wait()
	_ = nc.FlushTimeout(drainPatience) // the last Bye of each; silence tells the same
	return nil
}

func (l *Listener) subject(base string) string {
	if l.Node == "" {
		return base
	}
	return base + "." + l.Node
}
