package rocketmq

import (
	"bufio"
	"context"
	"crypto/subtle"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

// conn is a client's connection.
type conn struct {
	server        *Server
	node          Node
	ctx           context.Context // ends with the connection
	socket        net.Conn
	tcp           *net.TCPConn // socket, or the connection below its TLS
	local, remote netip.AddrPort
	opened        time.Time
	// session is set by the first request that needs the broker, before any goroutine that uses it is started.
	session      *session
	replyAddress string // its key in server.clients; guarded by server.mu

	// key is the access key of the last accepted request, and the zero value if none was required.
	key atomic.Pointer[configs.AccessKey]

	memory   *membudget.Receiver
	presence presence
	producer producer
	consumer consumer
	requests atomic.Int64 // in progress
	tasks    sync.WaitGroup
	closing  atomic.Bool // a shutdown is waiting for the requests in progress

	mu      sync.Mutex
	unsent  []byte
	writing int   // the bytes that the writer has taken from unsent
	queued  int64 // the bytes that were ever added to unsent
	closed  bool
	// halfClosed is set once a shutdown has ended the responses. The client's last requests are still read.
	halfClosed bool
	wake       sys.Signal
}

// request is a request in progress. It must be finished exactly once.
type request struct {
	*remoting.Command
	conn *conn
	size int64 // what it counts towards Server.received
}

// finish sends the response, unless it is nil or the request is one-way.
func (r *request) finish(response *remoting.Command) {
	defer r.conn.requests.Add(-1) // a shutdown must see either the request or its response
	r.conn.server.received.Add(-r.size)
	r.conn.server.traffic.count(r.Code, response)
	if response != nil && r.Flag&remoting.FlagOneway == 0 {
		response.Opaque, response.Flag = r.Opaque, remoting.FlagResponse
		r.conn.write(response)
	}
}

// async finishes the request with the result of a function that may block.
func (r *request) async(handle func() *remoting.Command) {
	r.conn.tasks.Go(func() { r.finish(handle()) })
}

func success(fields remoting.Fields) *remoting.Command { return &remoting.Command{Fields: fields} }

func failure(code int, format string, args ...any) *remoting.Command {
	return &remoting.Command{Code: code, Remark: fmt.Sprintf("%.1000s", fmt.Sprintf(format, args...))}
}

type object = map[string]any

func jsonResponse(o object) *remoting.Command {
	body, _ := json.Marshal(o) // strings, numbers and valid JSON
	return &remoting.Command{Body: body}
}

func itoa[N ~int | ~int64 | ~uint64](n N) string { return strconv.FormatInt(int64(n), 10) }

// bufferedConn is a connection from which r has read ahead.
type bufferedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

// submittingReader submits the sends that have been read before it waits for further requests.
type submittingReader struct {
	socket   net.Conn
	producer *producer
}

func (r submittingReader) Read(b []byte) (int, error) {
	r.producer.submitCollected()
	return r.socket.Read(b)
}

// handshake starts TLS if the client does, and returns the reader for its requests.
func (c *conn) handshake() (*bufio.Reader, error) {
	const tlsHandshake = 0x16 // as the first byte of a frame, it would exceed the limit
	_ = c.socket.SetDeadline(time.Now().Add(handshakeTimeout))
	r, cfg := bufio.NewReaderSize(submittingReader{c.socket, &c.producer}, 16<<10), &c.server.cfg
	switch first, err := r.Peek(1); {
	case err != nil:
		return nil, err
	case first[0] != tlsHandshake && (cfg.TLS == nil || cfg.OptionalTLS):
		return r, nil
	case first[0] != tlsHandshake:
		return nil, errors.New("the client does not use TLS; enable it in the client")
	case cfg.TLS == nil:
		return nil, errors.New("the client uses TLS, but tls.cert is not set")
	}
	secure := tls.Server(bufferedConn{c.socket, r}, cfg.TLS)
	c.socket = secure
	return bufio.NewReaderSize(secure, 16<<10), secure.Handshake()
}

// errNotServing closes a connection. Clients try another name server only then, and not after an error response.
var errNotServing = errors.New("no listener is known yet")

// read handles requests until the connection fails.
func (c *conn) read(r *bufio.Reader) error {
	defer c.producer.submitCollected()
	for {
		command, size, err := remoting.ReadHeader(r)
		if err != nil {
			return err
		}
		if r.Buffered() < size {
			_ = c.socket.SetReadDeadline(time.Now().Add(frameTimeout))
		}
		req := &request{Command: command, conn: c}
		c.requests.Add(1)
		key, refusal := c.admit(req, size)
		if refusal != nil {
			_, err = r.Discard(size)
		} else {
			req.Body = make([]byte, size)
			_, err = io.ReadFull(r, req.Body)
		}
		if err == nil && len(c.server.routes.listeners()) == 0 {
			err = errNotServing
		}
		// Clients retry a request that is lost with its connection, but not every request that is refused.
		tooLate := c.closing.Load() && req.Flag&remoting.FlagOneway == 0 && req.Code != remoting.PullMessage
		if err != nil || tooLate || req.Flag&remoting.FlagResponse != 0 {
			req.finish(nil)
		} else if refusal != nil {
			req.finish(refusal)
		} else if req.Code == remoting.Route { // as in RocketMQ, routes need no access key
			req.finish(c.server.route(req, c.home(req)))
		} else if refusal = c.login(req, key); refusal != nil {
			req.finish(refusal)
		} else {
			c.dispatch(req)
		}
		if err != nil {
			return err
		}
		_ = c.socket.SetReadDeadline(time.Now().Add(idleTimeout))
	}
}

// admit decides from its header whether a request's body is read. It returns the request's access key, if any is required.
func (c *conn) admit(req *request, size int) (key *configs.AccessKey, refusal *remoting.Command) {
	limit := maxRequestBody
	switch req.Code {
	case remoting.Route:
		limit = 0
	case remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatch, remoting.SendReply, remoting.SendReplyV2:
		limit = remoting.MaxFrame
	}
	if keys := c.node.Config().RocketMQ.AccessKeys; len(keys) > 0 && req.Code != remoting.Route {
		i := slices.IndexFunc(keys, func(k configs.AccessKey) bool { return k.Key == req.Fields["AccessKey"] })
		if i < 0 {
			return nil, c.deny()
		}
		key = &keys[i]
	}
	if size > limit {
		return nil, failure(remoting.IllegalMessage, "the body of request %d has %d bytes; the limit is %d", req.Code, size, limit)
	}
	req.size = int64(size)
	buffered := c.server.received.Add(req.size) // finish subtracts it, also after a refusal
	overLimit := size > 0 && buffered > c.server.maxReceived()
	if overLimit || c.requests.Load() > maxRequests {
		return nil, failure(remoting.Unavailable, "the listener in %s has too many requests in progress; retry", c.server.region)
	}
	return key, nil
}

func (c *conn) deny() *remoting.Command {
	const reason = "the access key is missing or unknown, or the signature is wrong; see rocketmq.access_keys"
	c.server.logRefusal(c.remote.String(), errors.New(reason))
	return failure(remoting.NoPermission, reason)
}

// login checks a request's signature, and connects to the broker as the user of its key.
func (c *conn) login(req *request, key *configs.AccessKey) (refusal *remoting.Command) {
	if key == nil {
		key = &noKey
	} else if subtle.ConstantTimeCompare([]byte(req.Signature(string(key.Secret))), []byte(req.Fields["Signature"])) != 1 {
		return c.deny()
	}
	user := key.User
	if c.session == nil {
		ctx, cancel := context.WithTimeout(c.ctx, sendTimeout)
		defer cancel()
		session, err := c.server.session(ctx, user)
		if errors.Is(err, nats.ErrAuthorization) {
			return failure(remoting.NoPermission, "the broker in %s refuses user %q: %v", c.server.region, user, err)
		} else if err != nil {
			return failure(remoting.Unavailable, "cannot connect to the broker in %s as user %q: %v", c.server.region, user, err)
		}
		c.session = session
		c.server.activate(c)
	}
	if c.session.user != user {
		return failure(remoting.NoPermission, "this connection belongs to another user; give clients with different access keys different instance names")
	}
	c.key.Store(key)
	return nil
}

var noKey configs.AccessKey

// revoked reports whether a reload has removed or changed the connection's access key.
func (c *conn) revoked() bool {
	key, keys := c.key.Load(), c.node.Config().RocketMQ.AccessKeys
	return key != nil && len(keys) > 0 && !slices.Contains(keys, *key)
}

// dispatch passes a request to its handler, which finishes it.
func (c *conn) dispatch(req *request) {
	switch req.Code {
	case remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatch:
		c.producer.send(req)
	case remoting.SendReply, remoting.SendReplyV2:
		req.finish(c.producer.reply(req))
	case remoting.EndTransaction:
		req.async(func() *remoting.Command { return c.producer.endTransaction(req) })
	case remoting.RecallMessage:
		req.async(func() *remoting.Command { return c.producer.recall(req) })
	case remoting.Heartbeat:
		req.finish(c.heartbeat(req))
	case remoting.Unregister:
		c.producer.unregister(req.Fields["producerGroup"])
		c.consumer.unregister(req.Fields["consumerGroup"])
		c.presence.leave(req.Fields["consumerGroup"])
		req.finish(success(nil))
	case remoting.ConsumerList:
		req.async(func() *remoting.Command { return c.consumer.members(req.Fields["consumerGroup"]) })
	case remoting.CheckConfig:
		req.finish(checkSubscription(req))
	case remoting.LockQueues:
		req.finish(c.consumer.lock(req))
	case remoting.UnlockQueues:
		req.finish(success(nil))
	case remoting.QueryOffset:
		req.async(func() *remoting.Command { return c.consumer.queryOffset(req) })
	case remoting.UpdateOffset:
		req.finish(c.consumer.updateOffset(req))
	case remoting.MinOffset, remoting.MaxOffset, remoting.SearchOffset:
		req.async(func() *remoting.Command { return c.consumer.findOffset(req) })
	case remoting.PullMessage, remoting.LitePull:
		c.consumer.pull(req)
	case remoting.SendBack:
		req.async(func() *remoting.Command { return c.consumer.sendBack(req) })
	default:
		req.async(func() *remoting.Command { return c.serveAdmin(req) })
	}
}

// heartbeat registers the producer groups and the subscriptions of a client.
func (c *conn) heartbeat(req *request) *remoting.Command {
	var body struct {
		ClientID        string
		ProducerDataSet []struct{ GroupName string }
		ConsumerDataSet []consumerData
	}
	if err := json.Unmarshal(req.Body, &body); err != nil {
		return failure(remoting.SystemError, "invalid heartbeat: %v", err)
	}
	c.server.register(c, body.ClientID)
	var errs []error
	for _, p := range body.ProducerDataSet {
		errs = append(errs, c.producer.register(p.GroupName))
	}
	if err := errors.Join(append(errs, c.consumer.register(body.ClientID, body.ConsumerDataSet))...); err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	c.presence.update(clientInfo{id: body.ClientID, language: req.Language, version: req.Version, groups: body.ConsumerDataSet})
	return success(nil)
}

// write queues a command. It does not block, and closes the connection of a client that does not read, or whose key has been revoked.
func (c *conn) write(command *remoting.Command) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.halfClosed {
		return
	}
	before := len(c.unsent)
	// When all connections together buffer too much, a much smaller backlog is enough to close this one.
	overflows := before > 4*maxUnsent || (before > 64<<10 && c.server.unsent.Load() > 2*maxBuffered)
	if c.revoked() || overflows {
		c.closed = true
		_ = c.socket.SetDeadline(time.Now())
	} else {
		c.unsent = command.Append(c.unsent)
		c.queued += int64(len(c.unsent) - before)
		c.server.unsent.Add(int64(len(c.unsent) - before))
	}
	c.wake.Notify()
}

// congested reports whether no more messages should be queued for the client.
func (c *conn) congested() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unsent)+c.writing > maxUnsent || c.server.unsent.Load() > maxBuffered
}

// flush sends the queued commands until the connection fails.
func (c *conn) flush() {
	var buffer []byte
	for failed := false; ; {
		select {
		case <-c.wake:
		case <-c.ctx.Done():
			failed = true
		}
		c.mu.Lock()
		c.closed = c.closed || failed
		failed = c.closed
		buffer, c.unsent = c.unsent, buffer[:0]
		c.writing = len(buffer)
		c.mu.Unlock()
		if failed {
			c.server.unsent.Add(-int64(len(buffer)))
			return
		}
		_ = c.socket.SetWriteDeadline(time.Now().Add(frameTimeout))
		if _, err := c.socket.Write(buffer); err != nil {
			failed = true
			c.wake.Notify()
		}
		c.server.unsent.Add(-int64(len(buffer)))
		c.mu.Lock()
		c.writing = 0
		c.mu.Unlock()
		if cap(buffer) > 64<<10 { // an idle connection keeps little memory
			buffer = nil
		}
	}
}

// home returns the region of the client.
func (c *conn) home(req *request) geo.Region {
	return homeOf(c.node.Config(), req.Fields["__ZONE_NAME"], c.remote.Addr())
}
