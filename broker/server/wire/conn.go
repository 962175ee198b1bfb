package wire

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Conn is one connection to one server. It never reconnects: see the package
// comment.
type Conn struct {
	cfg    Config
	raw    net.Conn
	conn   net.Conn // raw, or TLS over it
	in     *inbound // owned by the read goroutine
	out    *outbox
	info   atomic.Pointer[serverInfo]
	server string // name, for logs

	subs    subscriptions
	pongs   pongs
	replies replies

	inboxes     atomic.Uint64
	inboxPrefix string // "_INBOX.<random>."

	running    sync.WaitGroup
	writerDone chan struct{}
	ending     sync.Once
	done       chan struct{}
	err        error // set before done is closed
}

// Dial connects and waits until the server has accepted the credentials, within ctx and Config.DialTimeout. Rejected
// credentials result in ErrAuth, and other rejections in a *ServerError. Any other error except ErrConfig may be
// temporary.
func Dial(ctx context.Context, cfg Config) (*Conn, error) {
	cfg = cfg.withDefaults()
	ctx, cancel := context.WithTimeout(ctx, cfg.DialTimeout)
	defer cancel()
	h, err := cfg.open(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to NATS: %w", err)
	}
	if err := h.run(ctx); err != nil {
		h.raw.Close()
		return nil, fmt.Errorf("connect to NATS at %s: %w", h.raw.RemoteAddr(), err)
	}
	return start(h), nil
}

func start(h *handshake) *Conn {
	c := &Conn{
		cfg: h.cfg, raw: h.raw, conn: h.conn, in: h.in,
		out:         newOutbox(h.conn, h.cfg.WriteBuffer, h.cfg.WriteTimeout),
		server:      h.info.Name,
		inboxPrefix: "_INBOX." + rand.Text() + ".",
		writerDone:  make(chan struct{}),
		done:        make(chan struct{}),
	}
	c.info.Store(&h.info)
	c.running.Go(func() { c.end(c.read()) })
	c.running.Go(c.write)
	return c
}

// MaxPayload returns the server's limit on headers plus body, in bytes. It is 0 or less if there is none.
func (c *Conn) MaxPayload() int64 { return c.info.Load().MaxPayload }

// Publish copies a message into the write buffer, and blocks while that is full. header is a complete block, which is
// sent unchanged, or empty. ErrSubject and ErrMaxPayload affect only this message. Any other error is the reason why
// the Conn was closed.
func (c *Conn) Publish(subject, reply string, header, body []byte) error {
	return send(c, subject, reply, header, body)
}

// PublishParts is Publish for subjects given as bytes.
func (c *Conn) PublishParts(p Pub) error {
	return send(c, p.Subject, p.Reply, p.Header, p.Body)
}

func send[S string | []byte](c *Conn, subject, reply S, header, body []byte) error {
	if err := checkSubject(subject); err != nil && (!c.cfg.AnySubject || !isProtocolField(string(subject))) {
		return err
	}
	if err := checkWord(reply); err != nil {
		return err
	}
	size := int64(len(header) + len(body))
	if limit := c.MaxPayload(); limit > 0 && size > limit {
		return fmt.Errorf("%w: %d bytes for %q, %d allowed", ErrMaxPayload, size, string(subject), limit)
	}
	if err := c.Err(); err != nil { // the outbox fails only after Done is closed
		return err
	}
	return publish(c.out, subject, reply, header, body)
}

// Flush waits until all earlier messages are written to the socket. It does not wait for the server; see Ping.
func (c *Conn) Flush() error { return c.out.flush() }

// NewInbox returns a unique subject, which may also serve as a prefix.
func (c *Conn) NewInbox() string {
	return c.inboxPrefix + strconv.FormatUint(c.inboxes.Add(1), 10)
}

// Done returns a channel that is closed when the connection ends. Err returns the reason. A handler may still be
// running until Close returns.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns nil while the connection is open. Afterwards it returns ErrClosed, ErrSilent, ErrProtocol, ErrTooLarge, a
// *ServerError or a network error.
func (c *Conn) Err() error {
	select {
	case <-c.done:
		return c.err
	default:
		return nil
	}
}

// Close flushes the write buffer within Config.CloseTimeout, closes the connection and waits for its goroutines,
// including a running handler. It must not be called from a handler. It returns an error if bytes were left unwritten.
// Close is idempotent.
func (c *Conn) Close() error {
	c.out.close()
	timeout := time.NewTimer(c.cfg.CloseTimeout)
	defer timeout.Stop()
	select {
	case <-c.writerDone:
	case <-c.done:
	case <-timeout.C:
	}
	c.end(ErrClosed)
	c.running.Wait()
	if left := c.out.unwritten(); left > 0 {
		return fmt.Errorf("close: %d bytes to server %q were not written", left, c.server)
	}
	return nil
}

// end records the first reason and stops both goroutines.
func (c *Conn) end(reason error) {
	c.ending.Do(func() {
		c.err = reason
		close(c.done)
		c.out.fail(reason)
		// Close the raw connection, because a TLS close could block on a stuck peer.
		c.raw.Close()
	})
}

func (c *Conn) write() {
	defer close(c.writerDone)
	if err := c.out.run(); err != nil {
		c.end(fmt.Errorf("write to server %q: %w", c.server, err))
	}
}
