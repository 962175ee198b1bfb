package natslink

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/mirror"
)

const (
	openSubject = "geomq.open"
	prefix      = "geomq.l."
	toSink      = ".k"
	toSource    = ".s"
	queueGroup  = "source"
	// writeTimeout limits a write to a peer that accepts nothing. The connection is then closed.
	writeTimeout = 3 * time.Second
	// sinkQueueLen limits the messages that wait for Receive; beyond it the session loses messages and ends. It is
	// twice the largest burst of seals, or 24 seconds of frames. The NATS client preallocates 8 bytes for each.
	sinkQueueLen = 8 << 10
	// sourceQueueLen is the limit for a source, which receives only credit.
	sourceQueueLen = 1 << 10
	// drainTimeout limits the flush of a session's last message.
	drainTimeout = 500 * time.Millisecond
)

// conn is one side of a session. It implements mirror.Conn.
type conn struct {
	nats *nats.Conn
	url  string // which nats no longer reports once it is closed
	sub  *nats.Subscription
	peer string // subject on which the other side listens
	// owned indicates that the connection is closed with the session.
	owned      bool
	unanswered func() // called if the hello has no responder; nil at the source
	// trip is the round trip to the server when the connection was opened.
	trip   time.Duration
	socket *socket // nil at the source
}

// Peer returns the subject on which only the other side listens.
func (c *conn) Peer() string { return c.peer }

// RoundTrip implements mirror.RoundTripper.
func (c *conn) RoundTrip() time.Duration { return c.trip }

// Came implements mirror.Counter.
func (c *conn) Came() uint64 { return c.socket.received.Load() }

func open(nc *nats.Conn, listen, peer string, owned bool) (*conn, error) {
	sub, err := nc.SubscribeSync(listen)
	if err != nil {
		return nil, fmt.Errorf("subscribe for the session: %w", err)
	}
	if err := sub.SetPendingLimits(-1, -1); err != nil {
		return nil, fmt.Errorf("subscribe for the session: %w", err)
	}
	return &conn{nats: nc, url: nc.ConnectedUrlRedacted(), sub: sub, peer: peer, owned: owned}, nil
}

// Send publishes a copy of data. It blocks for at most writeTimeout and ignores the context, because the NATS client
// has no other limit for a write.
func (c *conn) Send(_ context.Context, data []byte) error {
	if err := c.nats.Publish(c.peer, data); err != nil {
		return fmt.Errorf("send %d bytes to %s: %w", len(data), c.url, err)
	}
	return nil
}

func (c *conn) Receive(ctx context.Context) ([]byte, error) {
	m, err := c.sub.NextMsgWithContext(ctx)
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		if c.unanswered != nil {
			c.unanswered()
		}
		return nil, mirror.ErrNoSource
	case err != nil && c.nats.IsClosed():
		if cause := c.nats.LastError(); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return nil, fmt.Errorf("connection to %s ended: %w", c.url, err)
	case err != nil:
		return nil, err
	}
	return m.Data, nil
}

// Close flushes pending messages to the server, with a timeout.
func (c *conn) Close() error {
	if !c.nats.IsClosed() {
		_ = c.sub.Unsubscribe() // fails only if the connection is gone
		if c.owned {
			_ = c.nats.FlushTimeout(drainTimeout) // otherwise the peer times out
		}
	}
	if c.owned {
		c.nats.Close()
	}
	return nil
}

// newToken returns the random part of a session's subjects. It is short because every frame carries it: 16 characters
// hold 80 bits.
func newToken() string { return rand.Text()[:16] }

// session extracts the token from a sink's subject.
func session(subject string) (token string, ok bool) {
	token, ok = strings.CutPrefix(subject, prefix)
	if !ok {
		return "", false
	}
	token, ok = strings.CutSuffix(token, toSink)
	return token, ok && token != "" && !strings.ContainsAny(token, ".*> \t\r\n")
}
