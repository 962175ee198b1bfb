package rocketmq

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
)

// consumer handles the requests of a connection's consumers.
type consumer struct {
	*conn
	registered chan struct{} // closed by the first heartbeat

	mu            sync.Mutex
	id            string // empty before the first heartbeat
	subscriptions map[subscriptionKey]subscription
	orderly       map[string]bool // by consumer group
	pulling       map[string]bool // the groups in Server.pullGroups
	queues        map[queueKey]*queue
}

type subscriptionKey struct{ group, topic string }

type subscription struct {
	expression string
	selects    selector
	err        error // why the expression is invalid
	since      time.Time
	// push is set for a push consumer that shares its group's messages, and first if a new group starts at the first offset.
	push, first bool
	broadcast   bool // a push consumer that receives all messages
}

type queueKey struct {
	subscriptionKey
	origin geo.Region // empty for a queue of this region
	id     int
}

func (c *consumer) queueKeyOf(f remoting.Fields) queueKey {
	key := queueKey{subscriptionKey: subscriptionKey{f["consumerGroup"], f["topic"]}, id: queueOf(f)}
	origin := geo.Region(f["bname"])
	if origin != c.server.region && len(origin) <= maxName {
		key.origin = origin
	}
	return key
}

// subscription returns what the heartbeats have said about a subscription, or the zero value.
func (c *consumer) subscription(key subscriptionKey) subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subscriptions[key]
}

// queue is the state of a queue that the client consumes. It is guarded by consumer.mu.
type queue struct {
	lane
	progress
	member *member // nil for a client that manages its own offsets
	reader *reader
	// starting is set while the client, told that its group has no offset, determines where to start.
	starting bool
	start    jetstream.ConsumerConfig // where it has decided to start; the zero value is the first offset
	// pulls counts the pulls. Only the latest may deliver, because the client has abandoned the others.
	pulls     int
	pulled    bool          // the client has sent a pull
	pause     time.Duration // see pull.wait
	usedAt    time.Time
	stoppedAt time.Time // when the client unregistered, or zero
}

type consumerData struct {
	GroupName                                   string
	ConsumeType, MessageModel, ConsumeFromWhere any // some clients send numbers
	SubscriptionDataSet                         []subscriptionData
}

type subscriptionData struct{ Topic, SubString, ExpressionType string }

// register records the subscriptions in a heartbeat.
func (c *consumer) register(id string, groups []consumerData) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.id == "" && id != "" {
		c.id = id
		close(c.registered)
	}
	current := map[subscriptionKey]subscription{}
	pulling := map[string]bool{}
	for _, g := range groups {
		changed := false
		for _, data := range g.SubscriptionDataSet {
			if len(current) == maxSubscriptions {
				return fmt.Errorf("a connection can have %d subscriptions", maxSubscriptions)
			}
			key := subscriptionKey{g.GroupName, data.Topic}
			sub, known := c.subscriptions[key]
			if !known {
				sub.since, changed = time.Now(), true
			}
			sub.expression, sub.first = data.SubString, g.ConsumeFromWhere == "CONSUME_FROM_FIRST_OFFSET"
			sub.push = g.ConsumeType == "CONSUME_PASSIVELY" && g.MessageModel == "CLUSTERING"
			sub.broadcast = g.ConsumeType == "CONSUME_PASSIVELY" && g.MessageModel == "BROADCASTING"
			sub.selects, sub.err = parseSelector(data.ExpressionType, data.SubString)
			current[key] = sub
			if g.ConsumeType == "CONSUME_ACTIVELY" && g.MessageModel == "CLUSTERING" {
				pulling[g.GroupName] = true
			}
		}
		if changed { // the client may have asked for the members in vain, and would wait for 20 s
			c.write(membersChanged(g.GroupName))
		}
	}
	c.subscriptions = current
	c.setPulling(pulling)
	return nil
}

// setPulling makes the client a member of exactly these groups of pull consumers. The caller must hold c.mu.
func (c *consumer) setPulling(groups map[string]bool) {
	for group := range c.pulling {
		if !groups[group] {
			c.server.pullGroups.leave(c.conn, group)
		}
	}
	for group := range groups {
		if !c.pulling[group] {
			c.server.pullGroups.join(c.conn, group, c.id)
		}
	}
	c.pulling = groups
}

func checkSubscription(req *request) *remoting.Command {
	var body struct{ SubscriptionData subscriptionData }
	err := json.Unmarshal(req.Body, &body)
	if err == nil {
		_, err = parseSelector(body.SubscriptionData.ExpressionType, body.SubscriptionData.SubString)
	}
	if err != nil {
		return failure(remoting.InvalidFilter, "%v", err)
	}
	return success(nil)
}

// members lists the members of a group. A push consumer is listed as the only one, so that it pulls from all
// queues. Its geomq group divides the messages.
func (c *consumer) members(group string) *remoting.Command {
	select {
	case <-c.registered:
	case <-c.ctx.Done():
		return nil
	case <-time.After(requestTimeout):
		return nil // the Go client would take an error for an empty list, and stop pulling from all regions
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := []string{c.id}
	if c.pulling[group] {
		ids = c.server.pullGroups.ids(c.session.user, group)
	}
	return jsonResponse(object{"consumerIdList": ids})
}

// lock grants every lock, and notes that the client is orderly. The member gives a queue's messages to one client at a time.
func (c *consumer) lock(req *request) *remoting.Command {
	var body struct {
		ConsumerGroup string
		MqSet         json.RawMessage
	}
	if err := json.Unmarshal(req.Body, &body); err != nil {
		return failure(remoting.SystemError, "invalid lock request: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(body.ConsumerGroup) > 2*maxName || len(c.orderly) >= maxSubscriptions {
		return failure(remoting.SystemError, "a connection can have %d orderly groups, with names of up to %d bytes", maxSubscriptions, 2*maxName)
	}
	if c.orderly == nil {
		c.orderly = map[string]bool{}
	}
	c.orderly[body.ConsumerGroup] = true
	return jsonResponse(object{"lockOKMQSet": body.MqSet})
}

// queue returns the state of a queue, and creates it if necessary. The caller must hold c.mu.
func (c *consumer) queue(key queueKey) (*queue, error) {
	q := c.queues[key]
	if q == nil {
		if key.group == "" || len(key.group) > 2*maxName || len(c.queues) >= maxQueues {
			return nil, fmt.Errorf("a connection can consume %d queues, in groups with names of 1 to %d bytes", maxQueues, 2*maxName)
		}
		if c.queues == nil {
			c.queues = map[queueKey]*queue{}
		}
		// The clock puts the numbers above those of the client's earlier lanes.
		q = &queue{lane: lane{next: max(time.Now().UnixMicro(), firstNumber)}}
		c.queues[key] = q
	}
	q.usedAt = time.Now()
	q.stoppedAt = time.Time{}
	return q, nil
}

// join returns the member that serves a queue. The caller must hold c.mu.
func (c *consumer) join(q *queue, key queueKey, t topic) *member {
	log, _ := t.source(key.id)
	if want := (memberKey{string(log), groupName(key.group, t.name)}); q.member == nil || q.member.key != want {
		c.leave(q, replyRelease)
		q.member = c.session.join(want)
	}
	return q.member
}

// leave returns a queue's unfinished messages to the group. The caller must hold c.mu.
func (c *consumer) leave(q *queue, reply string) {
	q.pulls++ // a pull in progress may no longer deliver
	if q.member != nil {
		q.member.settle(reply, q.cut(0, len(q.entries))...)
		c.session.leave(q.member)
		q.member = nil
	}
}

// drop ends the queues that match. If the client may still be processing ordered messages, they keep their ack wait.
func (c *consumer) drop(stopped bool, match func(queueKey, *queue) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.queues, func(key queueKey, q *queue) bool {
		if !match(key, q) {
			return false
		}
		if stopped || !c.orderly[key.group] {
			c.leave(q, replyRelease)
		} else {
			c.leave(q, noReply)
		}
		q.reader.close(c.session)
		return true
	})
}

// unregister stops the deliveries to a group. The Java client sends its last commits from another thread, so they may
// arrive later. The lanes therefore stay until the connection ends, or for unregisterGrace.
func (c *consumer) unregister(group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.orderly, group)
	if c.pulling[group] {
		delete(c.pulling, group)
		c.server.pullGroups.leave(c.conn, group)
	}
	for key, q := range c.queues {
		if key.group == group {
			q.pulls++
			q.stoppedAt = time.Now()
		}
	}
}

// close releases what the connection's consumers hold.
func (c *consumer) close() {
	c.drop(false, func(queueKey, *queue) bool { return true })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setPulling(nil)
}

// unused reports whether the client has stopped consuming the queue. The caller must hold consumer.mu.
func (q *queue) unused() bool {
	stopped := !q.stoppedAt.IsZero() && time.Since(q.stoppedAt) > unregisterGrace
	return stopped || time.Since(q.usedAt) > laneTimeout
}

// expire drops unused queues until the connection ends.
func (c *consumer) expire() {
	for sys.Tick(c.ctx, unregisterGrace) {
		c.drop(true, func(_ queueKey, q *queue) bool { return q.unused() })
	}
}

// open loads a queue's group, and creates it if start is not nil. It returns the queue's committed offset.
func (c *consumer) open(key queueKey, start *jetstream.ConsumerConfig) (offset int64, err error) {
	t, err := lookupTopic(c.node, key.topic)
	if err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	q, err := c.queue(key)
	if err != nil {
		return 0, err
	}
	if start != nil && namePart(key.group) != key.group {
		start.Description = key.group // see describedName
	}
	m, orderly := c.join(q, key, t), c.orderly[key.group]
	c.mu.Unlock()
	_, err = m.configure(c.ctx, orderly, t.consumerConfig(key.id, start))
	c.mu.Lock()
	switch { // any other error does not show whether the group exists
	case errors.Is(err, jetstream.ErrConsumerNotFound):
		q.starting = true
	case err == nil:
		q.starting = false
	}
	return q.floor(), err
}

// commit acknowledges the messages below an offset. The caller must hold consumer.mu.
func (q *queue) commit(offset int64) {
	done := q.lane.commit(offset)
	q.committed(len(done), offset < q.floor(), time.Now())
	if len(done) > 0 {
		q.member.settle(replyAck, done...)
		q.pause = 0
	}
}
