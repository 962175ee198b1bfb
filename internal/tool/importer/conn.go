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
	"geomq/geo/batch"
	"geomq/geo/entry"
	"geomq/geo/jserr"
	"geomq/internal/logbatch"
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
	batches *logbatch.Sender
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
	w.batches = logbatch.NewSender(nc, cfg.AckWait)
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

// lineBreaks removes them from a header's value, as nats.go does.
var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// headerOf returns the header of a line with its ID. If keyHeader is not empty, that header carries the key.
func headerOf(p *pendingLine, id, keyHeader string) nats.Header {
	header := nats.Header{entry.MessageID: {id}}
	if keyHeader != "" && p.key != "" {
		header[keyHeader] = []string{lineBreaks.Replace(p.key)}
	}
	return header
}

// inbox returns the reply subject for a line. That of a batch has the first line's, a hyphen, and the number of lines.
func (c *publishConn) inbox(attempt, serial int64) string {
	return c.prefix + strconv.FormatInt(attempt, 10) + "." + strconv.FormatInt(serial, 10)
}

// send publishes a line.
func (c *publishConn) send(p *pendingLine, attempt int64, header nats.Header) error {
	return c.nc.PublishMsg(&nats.Msg{Subject: p.subject, Reply: c.inbox(attempt, p.serial), Header: header, Data: p.body})
}

// sendBatch publishes the lines that have been added to c.batches. They must have consecutive serials.
func (c *publishConn) sendBatch(attempt, first int64, lines int) error {
	return c.batches.Send(c.inbox(attempt, first) + "-" + strconv.Itoa(lines))
}

func (c *publishConn) receive(msg *nats.Msg) {
	for _, a := range c.parse(msg) {
		select {
		case <-c.done:
			return
		case c.replies <- a:
		}
	}
}

// parse returns the replies in a message.
func (c *publishConn) parse(msg *nats.Msg) []reply {
	attempt, rest, _ := strings.Cut(strings.TrimPrefix(msg.Subject, c.prefix), ".")
	serial, lines, isBatch := strings.Cut(rest, "-")
	var a reply
	var err error
	if a.attempt, err = strconv.ParseInt(attempt, 10, 64); err != nil {
		return nil
	}
	if a.serial, err = strconv.ParseInt(serial, 10, 64); err != nil {
		return nil
	}
	switch {
	case isBatch:
		return c.parseBatch(msg, a, lines)
	case len(msg.Data) == 0 && msg.Header.Get("Status") == "503":
		a.err = jetstream.ErrNoStreamResponse
	default:
		a.read(msg.Data)
	}
	return []reply{a}
}

// parseBatch omits the lines whose queue has not answered, so they time out like single publishes.
func (c *publishConn) parseBatch(msg *nats.Msg, first reply, lines string) []reply {
	count, err := strconv.Atoi(lines)
	if err != nil || count < 1 || count > batch.MaxMessages {
		return nil
	}
	replies := make([]reply, 0, count)
	for i, result := range c.batches.Results(msg, count) {
		a := reply{
			serial: first.serial + int64(i), attempt: first.attempt,
			stream: result.Stream, offset: result.Offset, duplicate: result.Status == batch.Duplicate, err: logbatch.Error(result),
		}
		if !errors.Is(a.err, nats.ErrTimeout) {
			replies = append(replies, a)
		}
	}
	return replies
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

// isOutcomeUnknown reports whether a line that was rejected with err may be in the log nevertheless.
func isOutcomeUnknown(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && jserr.OutcomeUnknown(uint16(api.ErrorCode))
}
