package logreader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"encoding/hex"

	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// maxReplyBytes limits the entries of a reply, which delays the other messages between two brokers.
	maxReplyBytes = 1 << 20
	// maxReadRequests limits the requests that a broker serves at once. Most of them only wait.
	maxReadRequests = 4096
	// longPoll is how long the leader waits for an entry, and replyTimeout how much longer a Reader waits for the leader.
	longPoll     = 2 * time.Second
	replyTimeout = 2 * time.Second
	// leaderRetryDelay is the pause before a Reader looks for the leader again, which it does for up to leaderTimeout.
	leaderRetryDelay = 50 * time.Millisecond
	leaderTimeout    = 15 * time.Second
	// leaderValidity is how long after a reply a Reader assumes that its stream has not been replaced.
	leaderValidity = time.Second
)

var (
	errNotLeader = errors.New("the broker does not lead the log")
	errReplaced  = errors.New("the log has been removed and created again")
)

// readRequest asks a log's leader for one batch.
type readRequest struct {
	Stream   string     `json:"stream"`
	From     geo.Offset `json:"from"`
	MaxBytes int        `json:"max_bytes"`
	// Wait delays a reply without entries for up to longPoll.
	Wait bool `json:"wait"`
}

// readReply is a batch, and the error that has ended it.
type readReply struct {
	batch part.Batch
	err   error
}

// Server serves the logs that a broker leads to the Readers of the cluster's other brokers. It keeps no state for them.
type Server struct {
	Store *logstore.Store
	// Sender returns a Sender for the replies, which may exceed max_payload.
	Sender func() (*embedded.Sender, error)
}

// subjectOf returns the subject at which a broker serves the logs that it leads.
func subjectOf(broker string) string { return "geomq.read." + hex.EncodeToString([]byte(broker)) }

// Serve serves requests until conn is closed, and returns at once.
func (s Server) Serve(conn *nats.Conn, broker string) error {
	return rpc.Serve(context.Background(), conn, subjectOf(broker), maxReadRequests, func(m *nats.Msg, request readRequest) {
		reply := s.read(request)
		if len(reply.batch.Entries) == 0 && len(reply.batch.Holes) <= 1 {
			rpc.Reply(m, reply.encode())
			return
		}
		if sender, err := s.Sender(); err == nil { // otherwise the server has stopped, and the request is repeated
			sender.Send(m.Reply, m.Reply, "", nil, reply.encode())
		}
	})
}

func (s Server) read(request readRequest) (reply readReply) {
	id, err := geo.ParseLogOrView(request.Stream)
	if err != nil {
		return readReply{err: err}
	}
	store, err := s.Store.Open(id)
	if err != nil {
		return readReply{err: errNotLeader}
	}
	for wait := request.Wait; ; wait = false {
		appended := store.Appended()
		if !s.Store.Leads(id) {
			return readReply{err: errNotLeader}
		}
		reply.err = store.ReadBatch(request.From, min(request.MaxBytes, maxReplyBytes), &reply.batch)
		if errors.Is(reply.err, part.ErrClosed) {
			return readReply{err: errNotLeader}
		}
		suspectCorrupt(s.Store, id, &reply.batch)
		if !wait || reply.err != nil || len(reply.batch.Entries) > 0 {
			return reply
		}
		select {
		case <-appended:
		case <-store.Closed():
		case <-time.After(longPoll):
		}
	}
}

// leaderReader requests a Reader's batches from the log's leader, one at a time. A request runs in the background, because the
// context of Next may be only the caller's batching timeout.
type leaderReader struct {
	log        Source
	batchBytes int
	closed     context.Context
	pending    *leaderCall // nil if there is none
	route      leaderRoute // as of the last call that has ended
}

// leaderRoute is where a log was last read.
type leaderRoute struct {
	subject    string
	created    time.Time // of the stream on which the Reader was opened
	validUntil time.Time
}

// leaderCall is one request with its retries. Its goroutine owns route and reply until it closes done.
type leaderCall struct {
	request readRequest
	cancel  context.CancelFunc
	done    chan struct{}
	route   leaderRoute
	reply   readReply
}

// read returns the batch at from. The error is errReadAgain or that of ctx.
func (l *leaderReader) read(ctx context.Context, from geo.Offset, wait bool) (*readReply, error) {
	if c := l.pending; c == nil || c.request.From != from || (c.request.Wait && !wait) {
		l.start(from, wait)
	}
	c := l.pending
	select {
	case <-c.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	l.pending = nil
	l.route = c.route
	if l.closed.Err() != nil { // the next attempt reports that
		return nil, errReadAgain
	}
	return &c.reply, nil
}

// prefetch requests the batch at from while the caller processes the one before it.
func (l *leaderReader) prefetch(from geo.Offset) { l.start(from, false) }

func (l *leaderReader) start(from geo.Offset, wait bool) {
	if l.pending != nil {
		l.pending.cancel()
	}
	ctx, cancel := context.WithTimeout(l.closed, leaderTimeout)
	request := readRequest{Stream: l.log.ID.Stream(), From: from, MaxBytes: l.batchBytes, Wait: wait}
	c := &leaderCall{request: request, cancel: cancel, done: make(chan struct{}), route: l.route}
	l.pending = c
	go func() {
		defer close(c.done)
		defer cancel()
		c.run(ctx, l.log)
	}()
}

// run repeats the request while the leader changes.
func (c *leaderCall) run(ctx context.Context, log Source) {
	for {
		retry, err := c.attempt(ctx, log)
		if err == nil {
			c.route.validUntil = time.Now().Add(leaderValidity)
			return
		}
		c.route.validUntil = time.Time{}
		if !retry || !sys.Sleep(ctx, leaderRetryDelay) {
			c.reply = readReply{err: fmt.Errorf("request offset %d from the leader: %w", c.request.From, err)}
			return
		}
	}
}

func (c *leaderCall) attempt(ctx context.Context, log Source) (retry bool, err error) {
	if time.Now().After(c.route.validUntil) {
		info, err := log.Store.Info(ctx, log.ID)
		switch {
		case err != nil:
			return jsapi.Temporary(err), err
		case info.Cluster == nil || info.Cluster.Leader == "":
			return true, errNotLeader
		case !c.route.created.Equal(info.Created):
			return false, errReplaced
		}
		c.route.subject = subjectOf(info.Cluster.Leader)
	}
	timeout := replyTimeout
	if c.request.Wait {
		timeout += longPoll
	}
	data, err := rpc.Call[[]byte](ctx, log.Conn, c.route.subject, c.request, timeout)
	if err != nil {
		return !errors.Is(err, nats.ErrConnectionClosed), err
	}
	if c.reply, err = decodeReply(data); err != nil {
		return false, err
	}
	if errors.Is(c.reply.err, errNotLeader) {
		return true, errNotLeader
	}
	return false, nil
}
