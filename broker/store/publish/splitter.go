package publish

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"maps"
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
	// These limit the messages of the requests that wait for one part, and for all. A part that is stalled leaves room for others.
	maxPendingMessages = 200_000
	maxAllPending      = 4 * maxPendingMessages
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
	cfg   SplitterConfig
	inbox string
	conn  atomic.Pointer[splitterConn] // nil while it is not subscribed

	requests  atomic.Int64
	forwarded atomic.Uint64

	mu         sync.Mutex        // guards the fields below, and the requests of the shares
	targets    map[target]string // the subjects for shares, which are expensive to derive
	lastNumber uint64
	shares     map[uint64]*share     // the unanswered ones, by number
	published  map[geo.CommitLog]int // how many of them have been sent on the connection
	pending    int                   // the number of messages in unanswered requests
	pendingAt  map[geo.CommitLog]int // the same, for the requests with an unanswered share of a part
}

// splitterConn is a Splitter's access to a running server.
type splitterConn struct {
	*wire.Conn
	queue SendQueue
}

// NewSplitter returns a Splitter.
func NewSplitter(cfg SplitterConfig) *Splitter {
	s := &Splitter{
		cfg: cfg, inbox: internalPrefix + rand.Text() + ".",
		targets: map[target]string{}, shares: map[uint64]*share{}, published: map[geo.CommitLog]int{}, pendingAt: map[geo.CommitLog]int{},
	}
	if local := cfg.Broker.Local; local != nil {
		local.splitter = s
	}
	return s
}

// Run serves until ctx is cancelled. The outcome of the shares that are unanswered then, or when the connection is lost, is unknown.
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
	if err := c.Ping(ctx); err != nil { // its handlers have then received all earlier results
		return err
	}
	return s.cfg.Broker.awaitSent(ctx, c.queue)
}

func (s *Splitter) serve(ctx context.Context, conn *wire.Conn) error {
	queue, err := s.cfg.Broker.SendQueue()
	if err != nil {
		return err
	}
	c := &splitterConn{conn, queue}
	teams := []byte(s.cfg.Teams.BatchPrefix())
	if _, err := conn.Subscribe(s.inbox+"*", s.receiveResults); err != nil {
		return err
	}
	if _, err := conn.Subscribe(s.cfg.Subject, func(m *wire.Msg) { s.receive(c, "", m) }); err != nil {
		return err
	}
	_, err = conn.Subscribe(string(teams)+"*", func(m *wire.Msg) {
		// A consumer that delivers to this subscription names another subject.
		if team, found := bytes.CutPrefix(m.Subject, teams); found {
			s.receive(c, string(team), m)
		}
	})
	if err != nil {
		return err
	}
	if err := conn.Ping(ctx); err != nil {
		return err
	}
	s.conn.Store(c)
	defer s.disconnected()
	select {
	case <-conn.Done():
		return conn.Err()
	case <-ctx.Done():
		return nil
	}
}

func (s *Splitter) disconnected() {
	s.conn.Store(nil)
	s.mu.Lock()
	unanswered := slices.Collect(maps.Values(s.shares))
	s.mu.Unlock()
	s.abandon(unanswered)
}

// target is a queue of a log.
type target struct {
	route *gate.Route
	queue geo.Queue
}

// splitRequest collects the results of a request.
type splitRequest struct {
	team string // empty for a sender with all rights
	// local is set if shares may bypass the connection. Those of a client may not, because they would overtake its single publishes.
	local   bool
	done    func([]batch.Result)
	results []batch.Result
	shares  []*share

	unanswered int         // shares
	timeout    *time.Timer // may be nil
}

// share is a part of a request that goes to one queue.
type share struct {
	request   *splitRequest
	target    target
	part      geo.CommitLog
	positions []int // of its messages in the request
	size      int   // an upper bound for its encoding

	// register sets these fields.
	number  uint64
	subject string

	published bool // it counts in Splitter.published
}

// Publish is like a request of a client in team, or of one with all rights if team is empty. It takes any number of messages, and does
// not keep them. The messages of one goroutine's calls are stored in order, except that later ones may be stored after a
// refusal. The caller must limit the unanswered messages.
//
// It calls done once, possibly before it returns. done must not block. There is no timeout, but abandon gives the unanswered
// messages the status batch.Unknown.
func (s *Splitter) Publish(team string, messages []batch.Message, done func([]batch.Result)) (abandon func()) {
	c := s.conn.Load()
	if c == nil {
		done(slices.Repeat([]batch.Result{noResponders}, len(messages)))
		return func() {}
	}
	r := &splitRequest{team: team, local: true, done: done}
	s.split(c, r, messages)
	s.publish(c, r, messages, 0)
	return func() { s.abandon(r.shares) }
}

// receive handles the request of a client.
func (s *Splitter) receive(c *splitterConn, team string, m *wire.Msg) {
	reply := string(m.Reply)
	if reply == "" {
		return
	}
	// The connection has geomq's rights, and the client has chosen the subject, so replies use the queue.
	if len(m.Body) == 0 {
		c.queue.Send(reply, "", "", nil, []byte(s.cfg.Region))
		return
	}
	respond := func(results []batch.Result) { c.queue.Send(reply, "", "", nil, batch.AppendResults(nil, results)) }
	messages, err := batch.DecodeMessages(nil, m.Body)
	if err != nil {
		respond([]batch.Result{{Status: batch.Refused, Code: 400, Description: err.Error()}})
		return
	}
	timeout, _ := time.ParseDuration(string(entry.Value(m.Header, batch.TimeoutHeader))) // 0 if it is missing or invalid
	timeout = cmp.Or(max(timeout, 0), batch.DefaultTimeout)
	r := &splitRequest{team: team, done: respond}
	s.split(c, r, messages)
	if s.isOverloaded(r.shares) {
		respond([]batch.Result{resultOf("", 0, server.NewJSStreamTooManyRequestsError())})
		return
	}
	s.publish(c, r, messages, min(timeout, batch.MaxTimeout))
}

func (s *Splitter) isOverloaded(shares []*share) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isFull := func(sh *share) bool { return s.pendingAt[sh.part] >= maxPendingMessages }
	return s.pending >= maxAllPending || slices.ContainsFunc(shares, isFull)
}

// publish serves a request that has been split, without a timeout if that is 0.
func (s *Splitter) publish(c *splitterConn, r *splitRequest, messages []batch.Message, timeout time.Duration) {
	if len(r.shares) == 0 {
		r.done(r.results)
		return
	}
	s.register(r, timeout)
	for _, sh := range r.shares {
		selected := messages
		if len(sh.positions) < len(messages) {
			selected = make([]batch.Message, len(sh.positions))
			for i, position := range sh.positions {
				selected[i] = messages[position]
			}
		}
		s.forward(c, sh, selected)
	}
}

// split refuses messages, and divides the others into shares. All see the same routes, so a gate that opens meanwhile does not
// let a message overtake one that it has refused.
func (s *Splitter) split(c *splitterConn, r *splitRequest, messages []batch.Message) {
	r.results = make([]batch.Result, len(messages))
	turn := int(s.requests.Add(1))
	routes := s.cfg.Gate.Routes()
	maxSize := int(c.MaxPayload())
	open := map[target]*share{}
	var subject string
	var to target
	var refusal batch.Result
	for i, m := range messages {
		newSubject := i == 0 || string(m.Subject) != subject
		if newSubject {
			subject = string(m.Subject)
			to.route, refusal = s.admit(routes, r.team, subject)
		}
		if to.route == nil {
			r.results[i] = refusal
			continue
		}
		if newSubject || to.route.Spread.Header != "" {
			to.queue = to.route.QueueOf(subject, m.Header, turn)
		}
		if isOnlyTraced(m.Header) {
			r.results[i] = batch.Result{Status: batch.Refused, Code: 400, Description: "a batch cannot be traced; publish the message by itself"}
			continue
		}
		if batch.FrameSize+m.Size() > maxSize { // a log's own limit is lower
			r.results[i] = resultOf("", 0, server.NewJSStreamMessageExceedsMaximumError())
			continue
		}
		if r.team != "" && s.copyToTeam(c, r.team, subject, m) {
			r.local = false // see LocalParts.publish
		}
		sh := open[to]
		if sh == nil || len(sh.positions) == batch.MaxMessages || sh.size+m.Size() > maxSize {
			sh = &share{request: r, target: to, part: geo.CommitLog{Log: to.route.Log, Origin: s.cfg.Region, Queue: to.queue}, size: batch.FrameSize}
			open[to] = sh
			r.shares = append(r.shares, sh)
		}
		sh.positions = append(sh.positions, i)
		sh.size += m.Size()
	}
}

// admit returns the route of a subject, or nil and a refusal.
func (s *Splitter) admit(routes *gate.Routes, team, subject string) (*gate.Route, batch.Result) {
	// ParseTopic excludes the subjects of NATS and geomq, which the server's permissions deny to clients.
	if _, err := geo.ParseTopic(subject); err != nil || len(subject) > batch.MaxSubject || !server.IsValidPublishSubject(subject) {
		return nil, batch.Result{Status: batch.Refused, Code: 400, Description: "the subject is invalid, too long, or reserved for NATS or geomq"}
	}
	route := routes.Of(subject)
	if route == nil {
		return nil, batch.Result{Status: batch.Refused, Code: batch.CodeNoLog, Description: "no log has this subject; publish the message by itself"}
	}
	if team != "" {
		if reason := s.cfg.Teams.Denied(team, subject); reason != "" {
			return nil, batch.Result{Status: batch.Refused, Code: batch.CodeDenied, Description: reason}
		}
	}
	if route.Blocked {
		return nil, noResponders
	}
	return route, batch.Result{}
}

// copyToTeam passes a team's message to the subscribers in its own account, and reports whether there are any. The part's leader
// serves those in the logs' account.
func (s *Splitter) copyToTeam(c *splitterConn, team, subject string, m batch.Message) bool {
	inbox := s.cfg.Teams.Inbox(team) + subject
	if !c.queue.HasSubscriber([]byte(inbox)) || s.cfg.Teams.Redirected(team, subject) {
		return false
	}
	c.queue.Send(inbox, "", "", headerOfCopy(m.Header), m.Body)
	return true
}

func (s *Splitter) register(r *splitRequest, timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending += len(r.results)
	r.unanswered = len(r.shares)
	for _, sh := range r.shares {
		sh.subject = s.targets[sh.target]
		if sh.subject == "" {
			if len(s.targets) == maxTargets {
				clear(s.targets)
			}
			sh.subject = s.cfg.Broker.shareSubject(sh.part, sh.target.route.Spread)
			s.targets[sh.target] = sh.subject
		}
		s.lastNumber++
		sh.number = s.lastNumber
		s.shares[sh.number] = sh
		s.pendingAt[sh.part] += len(r.results)
	}
	if timeout > 0 {
		r.timeout = time.AfterFunc(timeout, func() { s.abandon(r.shares) })
	}
}

var shareBuffers = sync.Pool{New: func() any { return new([]byte) }}

// forward sends the messages of a share to its part's leader.
func (s *Splitter) forward(c *splitterConn, sh *share, messages []batch.Message) {
	s.forwarded.Add(uint64(len(messages)))
	s.mu.Lock()
	// When this broker has just become the leader, earlier shares may still be on their way through the server.
	local := sh.request.local && s.published[sh.part] == 0
	s.mu.Unlock()
	if local && s.cfg.Broker.Local.publish(sh.subject, sh.number, messages) {
		return
	}

	s.mu.Lock()
	if s.shares[sh.number] != nil { // otherwise it has been abandoned
		sh.published = true
		s.published[sh.part]++
	}
	s.mu.Unlock()
	body := shareBuffers.Get().(*[]byte)
	defer shareBuffers.Put(body)
	*body = batch.AppendMessages((*body)[:0], messages)
	reply := appendShareReply([]byte(s.inbox), sh.number)
	if c.Publish(sh.target.route.Relay+sh.subject, string(reply), nil, *body) != nil {
		s.complete(sh.number, &wire.Msg{})
	}
}

func appendShareReply(inbox []byte, number uint64) []byte {
	return strconv.AppendUint(inbox, number, 10)
}

func (s *Splitter) receiveResults(m *wire.Msg) {
	token := m.Subject[bytes.LastIndexByte(m.Subject, '.')+1:]
	number, _ := strconv.ParseUint(string(token), 10, 64) // no share has the number 0
	s.complete(number, m)
}

func (s *Splitter) abandon(shares []*share) {
	for _, sh := range shares {
		s.complete(sh.number, &wire.Msg{})
	}
}

// complete records the first answer to a share, and finishes its request after the last share.
func (s *Splitter) complete(number uint64, answer *wire.Msg) {
	s.mu.Lock()
	sh := s.shares[number]
	if sh == nil {
		s.mu.Unlock()
		return
	}
	delete(s.shares, number)
	if sh.published {
		s.published[sh.part]--
		if s.published[sh.part] == 0 {
			delete(s.published, sh.part)
		}
	}
	r := sh.request
	s.pendingAt[sh.part] -= len(r.results)
	if s.pendingAt[sh.part] == 0 {
		delete(s.pendingAt, sh.part)
	}
	for i, result := range sh.resultsOf(answer) {
		r.results[sh.positions[i]] = result
	}
	r.unanswered--
	complete := r.unanswered == 0
	if complete {
		s.pending -= len(r.results)
	}
	s.mu.Unlock()
	if !complete {
		return
	}
	if r.timeout != nil {
		r.timeout.Stop()
	}
	r.done(r.results)
}

// resultsOf interprets the answer to a share: its results, the error of a single publish, or nothing if it is abandoned.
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
