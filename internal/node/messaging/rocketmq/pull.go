package rocketmq

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
)

// Bits of a pull's sysFlag.
const (
	pullCommits       = 1
	pullMayWait       = 2
	pullHasExpression = 4
	pullIsLite        = 16
)

// unroutedWait is how long a listener that routes do not name holds pulls, and the messages of an ordered queue that it
// shares with another listener.
const unroutedWait = 250 * time.Millisecond

// periodicWidth is how many uncommitted messages a lane holds if its client commits every 5 s, and not with each pull.
const periodicWidth = 8192

// pull is a pull request in progress.
type pull struct {
	*consumer
	req     *request
	key     queueKey
	topic   topic
	q       *queue
	serial  int // the value of q.pulls while this pull is the latest
	from    int64
	limit   int
	flags   int64
	selects selector
	out     *pullBuffer // set while the pull runs
}

// pullBuffer is the memory in which a pull builds its response.
type pullBuffer struct {
	converter
	body []byte // the encoded messages
}

var pullBuffers = sync.Pool{New: func() any { return new(pullBuffer) }}

// release makes the buffer available to other pulls, unless it has grown for large messages.
func (b *pullBuffer) release() {
	if cap(b.body) > 256<<10 {
		return
	}
	b.body = b.body[:0]
	b.message.Body = nil
	pullBuffers.Put(b)
}

// pull handles a pull request. Its effect on the lane does not wait, so that it is ordered with commits and other pulls.
func (c *consumer) pull(req *request) {
	f := req.Fields
	p := &pull{consumer: c, req: req, key: c.queueKeyOf(f), from: f.Int("queueOffset"), limit: int(min(max(f.Int("maxMsgNums"), 1), maxPullMessages)), flags: f.Int("sysFlag")}
	wait := 100 * time.Millisecond
	if p.flags&pullMayWait != 0 {
		wait = max(time.Duration(min(f.Int("suspendTimeoutMillis"), maxPullWait.Milliseconds()))*time.Millisecond, wait)
	}
	if p.flags&pullIsLite != 0 || req.Code == remoting.LitePull {
		wait = min(wait, maxLitePullWait)
	}
	// Its client moves to another listener only with its next pull.
	woken := c.server.heldPulls()
	if !c.server.isRouted() {
		wait = min(wait, unroutedWait)
	}
	run, refusal := p.begin()
	if refusal == nil && c.server.stage.Load() == closing { // begin has applied the commit
		refusal = failure(remoting.SystemError, "the node in %s is stopping", c.server.region)
	}
	if refusal != nil {
		req.finish(refusal)
		return
	}
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, wait)
		defer cancel()
		defer context.AfterFunc(woken, cancel)()
		p.out = pullBuffers.Get().(*pullBuffer)
		defer p.out.release() // finish copies the response
		req.finish(p.response(run(ctx)))
	})
}

// begin validates the pull, and returns the function that completes it.
func (p *pull) begin() (run func(context.Context) (int64, error), refusal *remoting.Command) {
	if strings.HasPrefix(p.key.topic, retryPrefix) { // retries stay in their topic, but clients need a queue to read
		return func(ctx context.Context) (int64, error) {
			<-ctx.Done()
			return p.from, nil
		}, nil
	}
	var err error
	if p.topic, err = lookupTopic(p.node, p.key.topic); err != nil {
		return nil, failure(remoting.NoTopic, "%v", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.q, err = p.queue(p.key); err != nil {
		return nil, failure(remoting.SystemError, "%v", err)
	}
	if !p.q.pulled {
		p.q.pulled = true
		if p.from >= firstNumber && p.q.member == nil && p.server.hasPeers() {
			return func(context.Context) (int64, error) {
				p.takeLane()
				return p.from, nil
			}, nil
		}
	}
	// The Go client labels every expression in a pull as tags, so the heartbeat's has precedence if it is the same.
	sub, known := p.subscriptions[p.key.subscriptionKey]
	if expression := p.req.Fields["subscription"]; p.flags&pullHasExpression != 0 && (!known || expression != sub.expression) {
		sub.selects, sub.err = parseSelector(p.req.Fields["expressionType"], expression)
	} else if !known {
		return nil, failure(remoting.NoSubscription, "no heartbeat has described the subscription of %s yet", p.key.group)
	}
	p.selects = sub.selects
	if sub.err != nil {
		return nil, failure(remoting.InvalidFilter, "%v", sub.err)
	}
	switch {
	case p.from < firstNumber && sub.push:
		start := p.q.start
		return func(context.Context) (int64, error) { return p.moveToLane(&start) }, nil
	case p.from < firstNumber:
		return p.beginRead(sub)
	}
	m := p.join(p.q, p.key, p.topic)
	m.settle(replyRelease, p.q.seek(p.from)...)
	if p.flags&pullCommits != 0 {
		p.q.commit(p.req.Fields.Int("commitOffset"))
	}
	p.q.pulls++
	p.serial = p.q.pulls
	orderly := p.orderly[p.key.group]
	return func(ctx context.Context) (int64, error) { return p.deliver(ctx, m, orderly) }, nil
}

// moveToLane creates the group if necessary, and moves the client to its lane.
func (p *pull) moveToLane(start *jetstream.ConsumerConfig) (int64, error) {
	return p.open(p.key, start)
}

// beginRead is the part of begin for a client that uses the log's offsets. The caller must hold p.mu.
func (p *pull) beginRead(sub subscription) (run func(context.Context) (int64, error), refusal *remoting.Command) {
	stream, err := p.streamOf(p.req, p.topic, p.key)
	if err == nil && p.flags&pullCommits != 0 && !sub.broadcast {
		err = p.commitOffset(p.req, p.key)
	}
	if err != nil {
		return nil, failure(remoting.SystemError, "%v", err)
	}
	p.leave(p.q, replyRelease)
	p.serial = p.q.pulls
	p.q.starting = false
	return func(ctx context.Context) (int64, error) { return p.read(ctx, stream) }, nil
}

// deliver waits for messages of the group, and adds them to the lane.
func (p *pull) deliver(ctx context.Context, m *member, orderly bool) (next int64, err error) {
	if p.server.cfg.Commits.awaitLoaded(ctx) != nil { // deliveries need the counts of failures
		return p.from, nil
	}
	var start *jetstream.ConsumerConfig
	if p.topic.isDeadLetters() { // the topic may have gained a log
		start = &jetstream.ConsumerConfig{}
	}
	settings, err := m.configure(p.ctx, orderly, p.topic.consumerConfig(p.key.id, start))
	if err != nil {
		return 0, err
	}
	// A closed queue, or that of an absent region, may leave the route. The client then abandons its last pull's messages.
	leaving := p.key.id >= p.topic.queues() || p.key.origin != ""
	held := leaving || p.congested() || p.servedAtHome()
	p.mu.Lock()
	defer p.mu.Unlock()
	limit, wait := p.wait(settings.ordered, held)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for first := true; len(p.out.body) == 0 && p.q.pulls == p.serial && (first || ctx.Err() == nil); first = false {
		var batch []taken
		var arrived <-chan struct{}
		if p.server.stage.Load() >= finishing {
			limit = 0
		}
		if limit > 0 {
			batch, arrived = m.take(taker{p.consumer, &p.q.lane}, p.memory, p.key.id, p.topic.queues(), limit)
			p.number(m, batch, orderly)
		}
		if len(batch) == 0 {
			p.mu.Unlock()
			if limit > 0 {
				m.wait(ctx, arrived)
			} else {
				<-ctx.Done()
			}
			p.mu.Lock()
		}
	}
	if p.q.pulls != p.serial {
		return p.from, nil
	}
	p.q.usedAt = time.Now()
	return p.q.next, nil
}

// wait returns how many messages the pull may deliver, and how long it waits for them. The caller must hold p.mu.
//
// A client sends its next pull before it has processed the last messages. Their commit therefore arrives only with the pull
// after that, so a pull ends early while the lane has messages, after a pause that grows while they are not committed.
func (p *pull) wait(ordered, held bool) (limit int, wait time.Duration) {
	commits := p.flags&pullCommits != 0
	width := periodicWidth
	if commits {
		width = p.q.width(len(p.q.entries), time.Now())
	}
	limit = min(p.limit, width-len(p.q.entries))
	wait = maxPullWait
	if held {
		limit, wait = 0, time.Second
	}
	pause := 20 * time.Millisecond
	if commits && (ordered || limit <= 0) {
		pause = 500 * time.Microsecond
	}
	if len(p.q.entries) > 0 && (commits || limit <= 0) {
		p.q.pause = min(max(p.q.pause*3/2, pause), 250*time.Millisecond)
		wait = p.q.pause
	}
	return limit, wait
}

// servedAtHome reports whether the client belongs to another region, which can serve it. A pull consumer may have been
// assigned no queue there.
func (p *pull) servedAtHome() bool {
	if !p.subscription(p.key.subscriptionKey).push {
		return false
	}
	home := p.home(p.req)
	return home != "" && home != p.server.region && (p.topic.isDeadLetters() || slices.Contains(p.topic.log.Regions, home)) &&
		p.server.routes.listeners().servesOwnClients(p.node.States().Of(home))
}

// number adds the messages that the client subscribes to to the lane, and acknowledges the others. The caller must hold p.mu.
func (p *pull) number(m *member, batch []taken, orderly bool) {
	var rejected []*lease
	for _, t := range batch {
		message := p.selected(t.stored)
		if message == nil {
			rejected = append(rejected, t.lease)
			continue
		}
		if !orderly { // an orderly client counts its own retries
			message.Retries = t.failures
		}
		t.id = strings.Clone(message.Properties[propertyID])
		message.QueueOffset = p.q.add(t.lease)
		p.q.pause = 0
		p.add(message)
	}
	if len(rejected) > 0 {
		m.reject(rejected)
	}
}

// selected converts a message, or returns nil if the client does not subscribe to it. The result is valid until the next call.
func (p *pull) selected(s *stored) *remoting.Message {
	m := p.out.convert(&p.topic, s)
	if m == nil || !p.selects(m.Properties) {
		return nil
	}
	return m
}

// add adds a message to the response.
func (p *pull) add(m *remoting.Message) {
	m.Queue = p.key.id
	m.StoreHost = p.local
	p.memory.Sending(len(m.Body))
	p.out.body = m.Append(p.out.body)
}

// read serves a client that selects its own offsets, from this region's copy of a stream.
func (p *pull) read(ctx context.Context, stream string) (next int64, err error) {
	if p.congested() {
		sys.Sleep(ctx, 100*time.Millisecond)
		return p.from, nil
	}
	p.mu.Lock()
	r := p.q.reader
	p.q.reader = nil
	p.mu.Unlock()
	_, filter := p.topic.source(p.key.id)
	if r == nil || r.next != p.from || r.stream != stream {
		r.close(p.session)
		r = &reader{stream: stream, filter: filter, next: p.from, expected: 2 * maxPullBytes}
	}
	for first := true; len(p.out.body) == 0 && err == nil && (first || ctx.Err() == nil); first = false {
		release := p.reserveRead(ctx, r.expected)
		if release == nil {
			break
		}
		err = r.read(ctx, p.session, p.limit, func(s *stored) {
			if m := p.selected(s); m != nil {
				p.add(m)
			}
		})
		release()
		r.expected = len(p.out.body)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	next = r.next
	if err == nil && p.q.pulls == p.serial {
		p.q.reader, p.q.usedAt = r, time.Now()
	} else {
		r.close(p.session)
	}
	return next, err
}

// response returns the response for the result of the pull.
func (p *pull) response(next int64, err error) *remoting.Command {
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return failure(remoting.NoGroup, "%v; if it was deleted, stop the consumer, or it creates the group again when it restarts or gains a queue", err)
	}
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	response := success(remoting.Fields{"nextBeginOffset": itoa(next), "minOffset": "0", "maxOffset": itoa(next), "suggestWhichBrokerId": "0"})
	response.Body = p.out.body
	if len(response.Body) == 0 {
		response.Code = remoting.NoNewMessage
	}
	return response
}
