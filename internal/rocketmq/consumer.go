package rocketmq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/rocketmq/remoting"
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
}

type queueKey struct {
	subscriptionKey
	id int
}

func queueKeyOf(f remoting.Fields) queueKey {
	return queueKey{subscriptionKey{f["consumerGroup"], f["topic"]}, queueOf(f)}
}

// queue is the state of a queue that the client consumes. It is guarded by consumer.mu.
type queue struct {
	lane
	member *member // nil for a client that manages its own offsets
	reader *reader
	// starting is set while the client, told that its group has no offset, determines where to start.
	starting bool
	// pulls counts the pulls. Only the latest may deliver, because the client has abandoned the others.
	pulls           int
	pause           time.Duration // see pull.wait
	created, usedAt time.Time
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
			sub.selects, sub.err = parseSelector(data.ExpressionType, data.SubString)
			current[key] = sub
		}
		if changed { // the client may have asked for the members in vain, and would wait for 20 s
			c.write(&remoting.Command{Code: remoting.ConsumersChanged, Flag: remoting.FlagOneway, Fields: remoting.Fields{"consumerGroup": g.GroupName}})
		}
	}
	c.subscriptions = current
	return nil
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

// members lists the client as its group's only member, so that it pulls from all queues. The group divides the messages.
func (c *consumer) members() *remoting.Command {
	select {
	case <-c.registered:
	case <-c.ctx.Done():
		return nil
	case <-time.After(requestTimeout):
		return nil // the Go client would take an error for an empty list, and stop pulling from all regions
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return jsonResponse(object{"consumerIdList": []string{c.id}})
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
		q = &queue{lane: lane{next: max(time.Now().UnixMicro(), firstNumber)}, created: time.Now()}
		c.queues[key] = q
	}
	q.usedAt = time.Now()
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
	if q.pulls++; q.member != nil {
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

func (c *consumer) unregister(group string) {
	c.drop(true, func(key queueKey, _ *queue) bool { return key.group == group })
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.orderly, group)
}

// expire drops unused queues until the connection ends.
func (c *consumer) expire() {
	for sys.Tick(c.ctx, laneTimeout/4) {
		c.drop(true, func(_ queueKey, q *queue) bool { return time.Since(q.usedAt) > laneTimeout })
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
	m, orderly := c.join(q, key, t), c.orderly[key.group]
	c.mu.Unlock()
	_, err = m.configure(c.ctx, orderly, t.consumerConfig(key.id, start))
	c.mu.Lock()
	q.starting = errors.Is(err, jetstream.ErrConsumerNotFound) || q.starting && err != nil
	return q.floor(), err
}

func offsetResponse(offset int64, err error) *remoting.Command {
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	return success(remoting.Fields{"offset": itoa(offset)})
}

// queryOffset returns the committed offset. If the group does not exist, the client's next request tells where it starts:
// it asks for the last offset or for that of a time, or pulls from 0. Heartbeats lack the time, and those of lite pull
// consumers always name the last offset.
func (c *consumer) queryOffset(req *request) *remoting.Command {
	key := queueKeyOf(req.Fields)
	if strings.HasPrefix(key.topic, retryPrefix) {
		return offsetResponse(0, nil)
	}
	var start *jetstream.ConsumerConfig
	c.mu.Lock()
	if c.subscriptions[key.subscriptionKey].first {
		start = &jetstream.ConsumerConfig{}
	}
	c.mu.Unlock()
	offset, err := c.open(key, start)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return failure(remoting.NoOffset, "%v", err)
	}
	return offsetResponse(offset, err)
}

// findOffset returns a queue's first offset, the one after its last, or the first from a time on.
func (c *consumer) findOffset(req *request) *remoting.Command {
	key, at := queueKeyOf(req.Fields), time.UnixMilli(req.Fields.Int("timestamp"))
	if strings.HasPrefix(key.topic, retryPrefix) {
		return offsetResponse(0, nil)
	}
	if starting, since, ok := c.startingGroup(key); ok && req.Code != remoting.MinOffset {
		if req.Code == remoting.MaxOffset {
			at = since
		}
		return offsetResponse(c.open(starting, &jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &at}))
	}
	t, err := lookupTopic(c.node, key.topic)
	if err != nil {
		return failure(remoting.NoTopic, "%v", err)
	}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	return offsetResponse(c.session.logOffset(ctx, t.stream(key.id, c.server.region), req.Code, at))
}

// startingGroup returns the group that is starting on a queue, because requests for offsets name none. It also returns when
// the consumer started, so that it receives the messages sent after that even though its group is created later.
func (c *consumer) startingGroup(key queueKey) (starting queueKey, since time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var latest *queue
	for k, q := range c.queues {
		if q.starting && k.topic == key.topic && k.id == key.id && (latest == nil || q.usedAt.After(latest.usedAt)) {
			starting, latest = k, q
		}
	}
	if since = c.subscriptions[starting.subscriptionKey].since; time.Since(since) > time.Minute {
		since = time.Now()
	}
	return starting, since, latest != nil
}

func (c *consumer) updateOffset(req *request) *remoting.Command {
	key, offset := queueKeyOf(req.Fields), req.Fields.Int("commitOffset")
	c.mu.Lock()
	defer c.mu.Unlock()
	switch q := c.queues[key]; {
	case strings.HasPrefix(key.topic, retryPrefix):
	case offset > 0 && offset < firstNumber:
		return failure(remoting.Unsupported, "geomq does not store the position of a consumer that selects its own offsets; move a group with geomq group reset")
	case q != nil && q.member != nil:
		q.usedAt = time.Now()
		q.commit(offset)
	}
	return success(nil)
}

// commit acknowledges the messages below an offset. The caller must hold consumer.mu.
func (q *queue) commit(offset int64) {
	if done := q.lane.commit(offset); len(done) > 0 {
		q.member.settle(replyAck, done...)
		q.pause = 0
	}
}
