package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/jserr"
)

const (
	// replyBuffer is the capacity of the reply channel. Further replies queue inside nats.go.
	replyBuffer = 1024
	dialTimeout = 2 * time.Second
)

// reply is the log's response to one send of a line.
type reply struct {
	serial, attempt int64
	stream          string
	offset          geo.Offset
	duplicate       bool
	// err is the reason why the line was rejected.
	err error
}

// publishConn is a connection for publishing lines and receiving replies.
//
// It never reconnects: after a transparent reconnect, new lines would overtake those lost with the old connection. For
// the same reason it does not use the asynchronous publisher of nats.go, which retries a rejected line after later
// ones.
type publishConn struct {
	nc      *nats.Conn
	prefix  string
	replies chan<- reply
	// lost receives the reason why the connection is unusable: it closed, or a publish was not permitted.
	lost   chan error
	done   chan struct{}
	closed sync.Once
}

// dial connects to one of the servers in url, allowing dialTimeout for each.
func dial(cfg *Config, url string, replies chan<- reply) (*publishConn, error) {
	w := &publishConn{replies: replies, lost: make(chan error, 1), done: make(chan struct{})}
	options := append(append([]nats.Option(nil), cfg.Options...),
		nats.NoReconnect(), nats.Timeout(dialTimeout),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { w.handleAsyncError(err) }),
		nats.ClosedHandler(func(nc *nats.Conn) { put(w.lost, lossOf(nc.LastError())) }),
	)
	nc, err := client.Connect(url, "geomq import", options...)
	if err != nil {
		return nil, err
	}
	w.nc, w.prefix = nc, nc.NewInbox()+"."
	sub, err := nc.Subscribe(w.prefix+"*.*", w.receive)
	if err == nil {
		err = sub.SetPendingLimits(-1, -1)
	}
	if err != nil {
		w.close()
		return nil, fmt.Errorf("%w: %w", ErrLog, err)
	}
	return w, nil
}

// target returns the log that this connection publishes to.
func (c *publishConn) target(ctx context.Context, cfg *Config) (target, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	js, err := jetstream.New(c.nc)
	if err != nil {
		return target{}, err
	}
	return findTarget(ctx, c.nc, js, cfg)
}

// close is idempotent, and safe to call on a nil receiver.
func (c *publishConn) close() {
	if c == nil {
		return
	}
	c.closed.Do(func() {
		close(c.done)
		c.nc.Close()
	})
}

func (c *publishConn) connected() bool { return c != nil && c.nc.IsConnected() }

// losses returns lost, or nil for a nil receiver.
func (c *publishConn) losses() <-chan error {
	if c == nil {
		return nil
	}
	return c.lost
}

// put stores the latest error without waiting.
func put(c chan error, err error) {
	select {
	case <-c:
	default:
	}
	select {
	case c <- err:
	default:
	}
}

func lossOf(err error) error {
	if err == nil {
		return errors.New("the connection was closed")
	}
	return fmt.Errorf("the connection was lost: %w", err)
}

// handleAsyncError detects forbidden publishes, which get no reply and are reported only asynchronously.
func (c *publishConn) handleAsyncError(err error) {
	if errors.Is(err, nats.ErrPermissionViolation) {
		put(c.lost, fmt.Errorf("%w: %w", ErrLog, err))
	}
}

// send publishes a line with its ID. If keyHeader is not empty, that header carries the key.
func (c *publishConn) send(p *pendingLine, attempt int64, id, keyHeader string) error {
	m := nats.Msg{
		Subject: p.subject,
		Reply:   c.prefix + strconv.FormatInt(attempt, 10) + "." + strconv.FormatInt(p.serial, 10),
		Header:  nats.Header{entry.MessageID: {id}},
		Data:    p.body,
	}
	if keyHeader != "" && p.key != "" {
		m.Header[keyHeader] = []string{p.key}
	}
	return c.nc.PublishMsg(&m)
}

func (c *publishConn) receive(msg *nats.Msg) {
	a, ok := c.parse(msg)
	if !ok {
		return
	}
	select {
	case <-c.done:
	case c.replies <- a:
	}
}

// parse decodes a reply, and reports whether msg is one.
func (c *publishConn) parse(msg *nats.Msg) (reply, bool) {
	attempt, serial, ok := strings.Cut(strings.TrimPrefix(msg.Subject, c.prefix), ".")
	var a reply
	var err error
	if a.attempt, err = strconv.ParseInt(attempt, 10, 64); err != nil || !ok {
		return a, false
	}
	if a.serial, err = strconv.ParseInt(serial, 10, 64); err != nil {
		return a, false
	}
	if len(msg.Data) == 0 && msg.Header.Get("Status") == "503" {
		a.err = jetstream.ErrNoStreamResponse
		return a, true
	}
	a.read(msg.Data)
	return a, true
}

// read decodes a JetStream acknowledgement.
func (r *reply) read(data []byte) {
	var ack struct {
		Error     *jetstream.APIError `json:"error"`
		Stream    string              `json:"stream"`
		Sequence  uint64              `json:"seq"`
		Duplicate bool                `json:"duplicate"`
	}
	if err := json.Unmarshal(data, &ack); err != nil {
		r.err = fmt.Errorf("invalid JetStream acknowledgement: %w", err)
		return
	}
	switch {
	case ack.Error != nil:
		r.err = ack.Error
	case ack.Stream == "" || ack.Sequence == 0:
		r.err = errors.New("an acknowledgement without an offset")
	}
	r.stream = ack.Stream
	r.offset = geo.Offset(ack.Sequence)
	r.duplicate = ack.Duplicate
}

// isPermanentRejection reports whether err is a rejection that retrying cannot fix.
func isPermanentRejection(err error) bool {
	if api, ok := errors.AsType[*jetstream.APIError](err); ok {
		return jserr.Classify(api.Code, uint16(api.ErrorCode), api.Description) == jserr.Final
	}
	return errors.Is(err, nats.ErrMaxPayload)
}
