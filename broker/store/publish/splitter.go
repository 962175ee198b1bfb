package publish

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// defaultShareTimeout is below the 5 s after which NATS clients give up, so that they learn of the other shares.
	defaultShareTimeout = 4 * time.Second
	// maxPendingMessages limits the memory for results.
	maxPendingMessages = 200_000
	// maxSubject is the default limit of NATS for a protocol line. A longer subject could not be delivered everywhere.
	maxSubject = 4 << 10
)

// Gate applies to the messages of a batch what the embedded server does with a single publish. Its methods must not block.
//
// The reply subject identifies the sender. A team's request arrives only through the relay of package tenants, which puts the
// team's prefix before it. Other clients may publish to every topic, so a forged prefix could only remove rights.
type Gate interface {
	// Denied returns why the sender may not publish to a subject, or "".
	Denied(reply, subject string) string
	// Route returns the log that captures a subject. It reports false if there is none, or if its topic is blocked.
	Route(subject string) (Route, bool)
	// Broadcast passes a message to those core subscribers that would receive a single publish directly from the sender. It must
	// keep streams from storing the message, as broker.Broadcaster does, and must not keep m.
	Broadcast(reply string, part geo.CommitLog, m batch.Message)
}

// Route describes the queues of this region's log.
type Route struct {
	Log    geo.LogName
	Origin geo.Region
	Spread geo.Spread
	// Away lists the queues that messages without a key avoid, because they are closed or unreachable.
	Away []geo.Queue
}

// queueOf returns the queue that package gate would choose. A message that may go to any queue goes to the one whose turn it is.
func (r Route) queueOf(subject string, header []byte, turn int) geo.Queue {
	if queue, keyed := r.Spread.Of(subject); keyed {
		return queue
	}
	queue := geo.Queue(turn % r.Spread.Queues)
	if r.Spread.Header != "" {
		if key := entry.Value(header, r.Spread.Header); len(key) > 0 {
			return r.Spread.OfKey(key)
		}
		if id := entry.Value(header, entry.MessageID); len(id) > 0 {
			queue = r.Spread.OfKey(id)
		}
	}
	for skipped := 0; skipped < r.Spread.Queues && slices.Contains(r.Away, queue); skipped++ {
		queue = (queue + 1) % geo.Queue(r.Spread.Queues)
	}
	return queue
}

// Splitter serves the requests of package batch on one broker. It sends each part's share of a request to the part's leader.
type Splitter struct {
	Broker Broker
	Gate   Gate
	// Subject is where the requests arrive. In a cluster, each broker must map batch.Subject to a subject of its own, or all
	// brokers would store each batch.
	Subject string
	// Timeout limits the wait for a share, whose outcome is then unknown. It defaults to 4 s, and should exceed confirm.timeout.
	Timeout time.Duration
}

// Run serves until ctx is cancelled. Requests that are pending then, or when the connection is lost, get no reply.
func (s Splitter) Run(ctx context.Context) {
	s.Timeout = cmp.Or(s.Timeout, defaultShareTimeout)
	s.Broker.stayConnected(ctx, sys.Task{Name: "receive batches"}, s.serve)
}

func (s Splitter) serve(ctx context.Context, conn *wire.Conn) error {
	c := &splitterConn{Splitter: s, conn: conn, inbox: internalPrefix + rand.Text() + ".", shares: map[string]*share{}}
	if _, err := conn.Subscribe(c.inbox+"*", c.receiveResults); err != nil {
		return err
	}
	if _, err := conn.Subscribe(s.Subject, c.receiveRequest); err != nil {
		return err
	}
	select {
	case <-conn.Done():
		return conn.Err()
	case <-ctx.Done():
		return nil
	}
}

// splitterConn is a Splitter's state for one connection. One goroutine forwards all shares on it, which keeps their order.
type splitterConn struct {
	Splitter
	conn  *wire.Conn
	inbox string

	// Only receiveRequest uses these fields.
	requests int
	messages []batch.Message
	body     []byte

	mu      sync.Mutex        // guards the fields below, and the requests of the shares
	shares  map[string]*share // the unanswered ones, by reply subject
	pending int               // the number of messages in unanswered requests
}

// splitRequest collects the results of a request.
type splitRequest struct {
	reply      string
	results    []batch.Result
	unanswered int // shares
	timeout    *time.Timer
}

// share is the part of a request that goes to one queue.
type share struct {
	request   *splitRequest
	part      geo.CommitLog
	spread    geo.Spread
	reply     string
	positions []int // of its messages in the request
}

func (c *splitterConn) receiveRequest(m *wire.Msg) {
	if len(m.Reply) == 0 {
		return // nothing identifies the sender, so a team would pass for a client with all rights
	}
	r := &splitRequest{reply: string(m.Reply)}
	messages, err := batch.DecodeMessages(c.messages[:0], m.Body)
	if err != nil {
		c.respond(r.reply, []batch.Result{{Status: batch.Refused, Code: 400, Description: err.Error()}})
		return
	}
	c.messages = messages
	c.mu.Lock()
	overloaded := c.pending >= maxPendingMessages
	c.mu.Unlock()
	if overloaded {
		c.respond(r.reply, []batch.Result{resultOf("", 0, server.NewJSStreamTooManyRequestsError())})
		return
	}
	shares := c.split(r, messages)
	if len(shares) == 0 {
		c.respond(r.reply, r.results)
		return
	}
	c.register(r, shares)
	for _, sh := range shares {
		selected := make([]batch.Message, len(sh.positions))
		for i, position := range sh.positions {
			selected[i] = messages[position]
		}
		c.body = batch.AppendMessages(c.body[:0], selected)
		_ = c.conn.Publish(c.Broker.shareSubject(sh.part, sh.spread), sh.reply, nil, c.body) // it is no larger than the request
	}
}

// split refuses messages, and divides the others into shares.
func (c *splitterConn) split(r *splitRequest, messages []batch.Message) (shares []*share) {
	c.requests++
	r.results = make([]batch.Result, len(messages))
	byPart := map[geo.CommitLog]*share{}
	for i, m := range messages {
		subject := string(m.Subject)
		route, refusal := c.admit(r.reply, subject)
		if refusal.Status == batch.Refused {
			r.results[i] = refusal
			continue
		}
		id := geo.CommitLog{Log: route.Log, Origin: route.Origin, Queue: route.queueOf(subject, m.Header, c.requests)}
		if !route.Spread.Several() { // otherwise the mapping hides a single publish from subscribers
			m.Header = withoutTracing(m.Header)
			c.Gate.Broadcast(r.reply, id, m)
		}
		sh := byPart[id]
		if sh == nil {
			sh = &share{request: r, part: id, spread: route.Spread, reply: c.inbox + strconv.Itoa(c.requests) + "-" + strconv.Itoa(len(shares))}
			byPart[id] = sh
			shares = append(shares, sh)
		}
		sh.positions = append(sh.positions, i)
	}
	return shares
}

// admit returns the route of a subject, or a refusal.
func (c *splitterConn) admit(reply, subject string) (Route, batch.Result) {
	// ParseTopic excludes the subjects of NATS and geomq, which the server's permissions deny to clients.
	if _, err := geo.ParseTopic(subject); err != nil || len(subject) > maxSubject || !server.IsValidPublishSubject(subject) {
		return Route{}, batch.Result{Status: batch.Refused, Code: 400, Description: "the subject is invalid, too long, or reserved for NATS or geomq"}
	}
	if reason := c.Gate.Denied(reply, subject); reason != "" {
		return Route{}, batch.Result{Status: batch.Refused, Code: 403, Description: reason}
	}
	route, found := c.Gate.Route(subject)
	if !found {
		return Route{}, noResponders
	}
	return route, batch.Result{}
}

func (c *splitterConn) register(r *splitRequest, shares []*share) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending += len(r.results)
	r.unanswered = len(shares)
	for _, sh := range shares {
		c.shares[sh.reply] = sh
	}
	r.timeout = time.AfterFunc(c.Timeout, func() {
		for _, sh := range shares {
			c.complete(sh.reply, &wire.Msg{})
		}
	})
}

func (c *splitterConn) receiveResults(m *wire.Msg) { c.complete(string(m.Subject), m) }

// complete records the first answer to a share, and replies to its request after the last share.
func (c *splitterConn) complete(reply string, answer *wire.Msg) {
	c.mu.Lock()
	sh := c.shares[reply]
	if sh == nil {
		c.mu.Unlock()
		return
	}
	delete(c.shares, reply)
	r := sh.request
	for i, result := range sh.resultsOf(answer) {
		r.results[sh.positions[i]] = result
	}
	r.unanswered--
	complete := r.unanswered == 0
	if complete {
		r.timeout.Stop()
		c.pending -= len(r.results)
	}
	c.mu.Unlock()
	if complete {
		c.respond(r.reply, r.results)
	}
}

// resultsOf interprets the answer to a share: its results, the error of a single publish, or nothing after a timeout.
func (sh *share) resultsOf(answer *wire.Msg) []batch.Result {
	if results, err := batch.DecodeResults(answer.Body, len(sh.positions)); err == nil {
		return results
	}
	result := batch.Result{Status: batch.Unknown, Code: 504, Description: "the queue has not answered in time; retry with the same Nats-Msg-Id"}
	if status, _ := answer.Status(); status == 503 {
		result = noResponders
	} else if _, err := parseError(answer.Body); err != nil {
		result = resultOf("", 0, err)
	}
	result.Stream = sh.part.Stream()
	return slices.Repeat([]batch.Result{result}, len(sh.positions))
}

func (c *splitterConn) respond(reply string, results []batch.Result) {
	_ = c.conn.Publish(reply, "", nil, batch.AppendResults(nil, results)) // without a reply, the outcome is unknown
}
