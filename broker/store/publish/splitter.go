package publish

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/gate"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// maxPendingMessages limits the memory for results.
	maxPendingMessages = 200_000
	// maxTargets limits the cached subjects of queues, to which each change of a route adds.
	maxTargets = 1 << 14
)

// Teams has the rights and the accounts of teams.
type Teams interface {
	// BatchPrefix returns the prefix at which the requests of this broker's teams arrive. The team's name follows it.
	BatchPrefix() string
	// Denied returns why a team may not publish to a subject of a log, or "".
	Denied(team, subject string) string
	// Inbox returns the prefix below which messages reach the subscribers in a team's account.
	Inbox(team string) string
	// Redirected reports whether those subscribers receive the team's messages to a subject from the log, instead of directly.
	Redirected(team, subject string) bool
}

// SplitterConfig configures a Splitter.
type SplitterConfig struct {
	Broker Broker
	Region geo.Region
	Gate   *gate.Gate
	Teams  Teams
	// Subject is where the requests of clients without a team arrive. In a cluster, each broker must map batch.Subject to a subject
	// of its own, or all brokers would store each batch.
	Subject string
}

// Splitter serves the requests of package batch on one broker. It sends each part's share of a request to the part's leader.
// It is safe for concurrent use.
type Splitter struct {
	cfg       SplitterConfig
	conn      atomic.Pointer[splitterConn] // nil while it is not subscribed
	forwarded atomic.Uint64
}

// NewSplitter returns a Splitter.
func NewSplitter(cfg SplitterConfig) *Splitter { return &Splitter{cfg: cfg} }

// Run serves until ctx is cancelled. Requests that are pending then, or when the connection is lost, get no reply.
func (s *Splitter) Run(ctx context.Context) {
	s.cfg.Broker.stayConnected(ctx, sys.Task{Name: "receive batches"}, s.serve)
}

// Serving reports whether requests are received.
func (s *Splitter) Serving() bool { return s.conn.Load() != nil }

// Forwarded returns the number of messages that have been sent to leaders. The server counts only their requests.
func (s *Splitter) Forwarded() uint64 { return s.forwarded.Load() }

// Flush returns once the server has the replies to all requests whose shares it has answered so far.
func (s *Splitter) Flush(ctx context.Context) error {
	c := s.conn.Load()
	if c == nil {
		return nil
	}
	return awaitSent(ctx, c.conn, c.queue)
}

func (s *Splitter) serve(ctx context.Context, conn *wire.Conn) error {
	queue, err := s.cfg.Broker.SendQueue()
	if err != nil {
		return err
	}
	c := &splitterConn{
		Splitter: s, conn: conn, queue: queue, inbox: internalPrefix + rand.Text() + ".",
		targets: map[target]string{}, shares: map[string]*share{},
	}
	teams := s.cfg.Teams.BatchPrefix()
	if _, err := conn.Subscribe(c.inbox+"*", func(m *wire.Msg) { c.complete(string(m.Subject), m) }); err != nil {
		return err
	}
	if _, err := conn.Subscribe(s.cfg.Subject, func(m *wire.Msg) { c.receive("", m) }); err != nil {
		return err
	}
	_, err = conn.Subscribe(teams+"*", func(m *wire.Msg) {
		if len(m.Subject) > len(teams) && string(m.Subject[:len(teams)]) == teams { // a consumer's delivery names another subject
			c.receive(string(m.Subject[len(teams):]), m)
		}
	})
	if err != nil {
		return err
	}
	if err := conn.Ping(ctx); err != nil {
		return err
	}
	s.conn.Store(c)
	defer s.conn.Store(nil)
	select {
	case <-conn.Done():
		return conn.Err()
	case <-ctx.Done():
		return nil
	}
}

// splitterConn is a Splitter's state for one connection. One goroutine forwards all shares on it, which keeps their order.
type splitterConn struct {
	*Splitter
	conn  *wire.Conn
	queue SendQueue
	inbox string

	// Only receive uses these fields.
	requests           int
	targets            map[target]string // the subjects for shares, which are expensive to derive
	messages, selected []batch.Message
	buf                []byte

	mu      sync.Mutex        // guards the fields below, and the requests of the shares
	shares  map[string]*share // the unanswered ones, by reply subject
	pending int               // the number of messages in unanswered requests
}

// target is a queue of a log.
type target struct {
	route *gate.Route
	queue geo.Queue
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
	target    target
	part      geo.CommitLog
	reply     string
	positions []int // of its messages in the request
}

// receive handles a request of a team, or of a client with all rights if team is empty.
func (c *splitterConn) receive(team string, m *wire.Msg) {
	if len(m.Reply) == 0 {
		return
	}
	r := &splitRequest{reply: string(m.Reply)}
	if len(m.Body) == 0 {
		c.queue.Send(r.reply, "", "", nil, []byte(c.cfg.Region))
		return
	}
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
	shares := c.split(team, r, messages)
	if len(shares) == 0 {
		c.respond(r.reply, r.results)
		return
	}
	c.register(r, shares, timeoutOf(m.Header))
	for _, sh := range shares {
		c.forward(sh, messages)
	}
}

func timeoutOf(header []byte) time.Duration {
	timeout, _ := time.ParseDuration(string(entry.Value(header, batch.TimeoutHeader))) // 0 if it is missing or invalid
	return min(cmp.Or(max(timeout, 0), batch.DefaultTimeout), batch.MaxTimeout)
}

// split refuses messages, and divides the others into shares. All see the same routes, so a gate that opens meanwhile does not
// let a message overtake one that it has refused.
func (c *splitterConn) split(team string, r *splitRequest, messages []batch.Message) (shares []*share) {
	c.requests++
	r.results = make([]batch.Result, len(messages))
	routes := c.cfg.Gate.Routes()
	byTarget := map[target]*share{}
	for i, m := range messages {
		subject := string(m.Subject)
		route, refusal := c.admit(routes, team, subject)
		if route == nil {
			r.results[i] = refusal
			continue
		}
		if team != "" {
			c.copyToTeam(team, subject, m)
		}
		to := target{route, route.QueueOf(subject, m.Header, c.requests)}
		sh := byTarget[to]
		if sh == nil {
			sh = &share{
				request: r, target: to, part: geo.CommitLog{Log: route.Log, Origin: c.cfg.Region, Queue: to.queue},
				reply: c.inbox + strconv.Itoa(c.requests) + "-" + strconv.Itoa(len(shares)),
			}
			byTarget[to] = sh
			shares = append(shares, sh)
		}
		sh.positions = append(sh.positions, i)
	}
	return shares
}

// admit returns the route of a subject, or nil and a refusal.
func (c *splitterConn) admit(routes *gate.Routes, team, subject string) (*gate.Route, batch.Result) {
	// ParseTopic excludes the subjects of NATS and geomq, which the server's permissions deny to clients.
	if _, err := geo.ParseTopic(subject); err != nil || len(subject) > batch.MaxSubject || !server.IsValidPublishSubject(subject) {
		return nil, batch.Result{Status: batch.Refused, Code: 400, Description: "the subject is invalid, too long, or reserved for NATS or geomq"}
	}
	route := routes.Of(subject)
	if route == nil {
		return nil, batch.Result{Status: batch.Refused, Code: batch.CodeNoLog, Description: "no log has this subject; publish the message by itself"}
	}
	if team != "" {
		if reason := c.cfg.Teams.Denied(team, subject); reason != "" {
			return nil, batch.Result{Status: batch.Refused, Code: batch.CodeDenied, Description: reason}
		}
	}
	if route.Blocked {
		return nil, noResponders
	}
	return route, batch.Result{}
}

// copyToTeam passes a team's message to the subscribers in its own account. The part's leader serves those in the logs' account.
func (c *splitterConn) copyToTeam(team, subject string, m batch.Message) {
	c.buf = append(c.buf[:0], c.cfg.Teams.Inbox(team)...)
	c.buf = append(c.buf, subject...)
	if c.queue.HasSubscriber(c.buf, c.conn.ClientID()) && !c.cfg.Teams.Redirected(team, subject) {
		c.queue.Send(string(c.buf), "", "", withoutTracing(m.Header), m.Body)
	}
}

func (c *splitterConn) register(r *splitRequest, shares []*share, timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending += len(r.results)
	r.unanswered = len(shares)
	for _, sh := range shares {
		c.shares[sh.reply] = sh
	}
	r.timeout = time.AfterFunc(timeout, func() {
		for _, sh := range shares {
			c.complete(sh.reply, &wire.Msg{})
		}
	})
}

// forward sends a share of these messages to its part's leader.
func (c *splitterConn) forward(sh *share, messages []batch.Message) {
	subject := c.targets[sh.target]
	if subject == "" {
		if len(c.targets) == maxTargets {
			clear(c.targets)
		}
		subject = sh.target.route.Relay + c.cfg.Broker.shareSubject(sh.part, sh.target.route.Spread)
		c.targets[sh.target] = subject
	}
	c.selected = c.selected[:0]
	for _, position := range sh.positions {
		c.selected = append(c.selected, messages[position])
	}
	c.buf = batch.AppendMessages(c.buf[:0], c.selected)
	c.forwarded.Add(uint64(len(sh.positions)))
	_ = c.conn.Publish(subject, sh.reply, nil, c.buf) // it is no larger than the request
}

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
	result := batch.Result{Status: batch.Unknown, Code: batch.CodeTimeout, Description: "the queue has not answered in time; retry with the same Nats-Msg-Id"}
	if status, _ := answer.Status(); status == 503 {
		result = noResponders
	} else if _, err := parseError(answer.Body); err != nil {
		result = resultOf("", 0, err)
	}
	result.Stream = sh.part.Stream()
	return slices.Repeat([]batch.Result{result}, len(sh.positions))
}

// respond does not use the connection. It has geomq's rights, and the client has chosen the subject.
func (c *splitterConn) respond(reply string, results []batch.Result) {
	c.queue.Send(reply, "", "", nil, batch.AppendResults(nil, results))
}
