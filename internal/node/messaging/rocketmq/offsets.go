package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/node/messaging/rocketmq/remoting"
)

// A push consumer that asks for offsets gets the numbers of its lanes. Other consumers get the offsets of the log, unless a
// geomq group of their name exists.

func offsetResponse(offset int64, err error) *remoting.Command {
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	return success(remoting.Fields{"offset": itoa(offset)})
}

// queryOffset returns the committed offset. If there is none, the client's next request shows where it starts: it asks for the
// last offset or for that of a time, or pulls from 0. Heartbeats do not have the time.
func (c *consumer) queryOffset(req *request) *remoting.Command {
	key := c.queueKeyOf(req.Fields)
	if strings.HasPrefix(key.topic, retryPrefix) {
		return offsetResponse(0, nil)
	}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	commits, err := c.server.cfg.Commits.of(ctx, key.group, key.topic)
	if err != nil {
		return offsetResponse(0, err)
	}
	sub := c.subscription(key.subscriptionKey)
	var offset int64
	switch {
	case !sub.push:
		offset, err = c.committedOffset(ctx, req, key, commits)
	case sub.first || len(commits) > 0: // a group that replaces pull consumers must not skip their backlog
		offset, err = c.open(key, &jetstream.ConsumerConfig{})
	default:
		offset, err = c.open(key, nil)
	}
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return failure(remoting.NoOffset, "%v", err)
	}
	return offsetResponse(offset, err)
}

// committedOffset returns the position of a client that is not known to be a push consumer. It never creates a group. It
// returns jetstream.ErrConsumerNotFound if the client has to choose its start.
func (c *consumer) committedOffset(ctx context.Context, req *request, key queueKey, commits map[string]commit) (int64, error) {
	offset, notFound := c.open(key, nil)
	if notFound == nil && len(commits) == 0 {
		return offset, nil
	}
	if notFound != nil && !errors.Is(notFound, jetstream.ErrConsumerNotFound) {
		return 0, notFound
	}
	// Clients do not wait for the response to a commit, so this is the only chance to refuse their commits.
	stream, err := c.commitStream(req, key)
	if err != nil {
		return 0, err
	}
	if last, found := commits[stream]; found {
		return last.Offset, nil
	}
	if notFound == nil {
		return offset, nil
	}

	// The queue or its region may have been added since the consumer started. All its messages are then wanted.
	since := c.subscription(key.subscriptionKey).since
	for _, other := range commits {
		if since.IsZero() || other.Since.Before(since) {
			since = other.Since
		}
	}
	info, err := c.session.js.Stream(ctx, stream)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", stream, err)
	}
	state := info.CachedInfo().State
	first := int64(max(state.FirstSeq, 1))
	if !since.IsZero() && (state.Msgs == 0 || !state.FirstTime.Before(since)) {
		return first, nil
	}

	// As in RocketMQ, a new topic is read from its beginning. The client's request for the last offset would be too late
	// to decide that, because a seek asks for it too.
	if state.Msgs == 0 || req.Fields["setZeroIfNotFound"] == "false" {
		return 0, notFound
	}
	isNew, err := c.session.isNewTopic(ctx, key)
	if err != nil {
		return 0, err
	}
	if !isNew {
		return 0, notFound
	}
	return first, nil
}

// commitStream returns the stream of a queue, or the reason why the client cannot commit offsets for it.
func (c *consumer) commitStream(req *request, key queueKey) (string, error) {
	t, err := lookupTopic(c.node, key.topic)
	if err != nil {
		return "", err
	}
	if key.group == "" {
		return "", errors.New("the request names no consumer group")
	}
	log, _ := t.source(key.id)
	name := groupName(key.group, key.topic)
	if !c.session.team().UsesGroup(name, log) {
		return "", fmt.Errorf("user %s may not use the offsets of %s; list it in the team's groups, and %s in read", c.session.user, name, log)
	}
	if err := c.server.cfg.Commits.checkRoom(key.group, key.topic); err != nil {
		return "", err
	}
	return c.streamOf(req, t, key)
}

// findOffset returns a queue's first offset, the one after its last, or the first from a time on.
func (c *consumer) findOffset(req *request) *remoting.Command {
	key := c.queueKeyOf(req.Fields)
	if strings.HasPrefix(key.topic, retryPrefix) {
		return offsetResponse(0, nil)
	}
	code, at := req.Code, time.UnixMilli(req.Fields.Int("timestamp"))
	if code != remoting.MinOffset {
		if group, start := c.startGroup(key, code, at); start != nil {
			return offsetResponse(c.createGroup(group, start, code == remoting.MaxOffset))
		}
	}
	if since := c.broadcastingSince(key.topic); code == remoting.MaxOffset && !since.IsZero() {
		// The client learns of a new queue up to 30 s after its first message.
		code, at = remoting.SearchOffset, since
	}
	t, err := lookupTopic(c.node, key.topic)
	if err != nil {
		return failure(remoting.NoTopic, "%v", err)
	}
	stream, err := c.streamOf(req, t, key)
	if err != nil {
		return offsetResponse(0, err)
	}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	return offsetResponse(c.session.logOffset(ctx, stream, code, at))
}

// createGroup creates the group of a push consumer. byDefault reports whether the consumer has asked for the last offset.
func (c *consumer) createGroup(key queueKey, start *jetstream.ConsumerConfig, byDefault bool) (int64, error) {
	if byDefault {
		isNew, err := c.session.isNewTopic(c.ctx, key)
		if err != nil {
			return 0, err
		}
		if isNew {
			start = &jetstream.ConsumerConfig{}
		}
	}
	return c.open(key, start)
}

// startGroup notes the start of the group that is starting on a queue, because requests for offsets name no group. It
// returns that start if the client is known to be a push consumer.
func (c *consumer) startGroup(key queueKey, code int, at time.Time) (starting queueKey, start *jetstream.ConsumerConfig) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var latest *queue
	for k, q := range c.queues {
		sameQueue := k.topic == key.topic && k.origin == key.origin && k.id == key.id
		if sameQueue && q.starting && (latest == nil || q.usedAt.After(latest.usedAt)) {
			starting, latest = k, q
		}
	}
	if latest == nil {
		return starting, nil
	}
	sub := c.subscriptions[starting.subscriptionKey]
	if code == remoting.MaxOffset {
		at = sub.since // the consumer receives what was sent after its start, even though its group is created later
		if time.Since(at) > time.Minute {
			at = time.Now()
		}
	}
	latest.start = jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &at}
	if !sub.push {
		return starting, nil
	}
	return starting, new(latest.start)
}

// broadcastingSince returns when the connection's first broadcast consumer of a topic started, or the zero time.
func (c *consumer) broadcastingSince(topic string) (since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, sub := range c.subscriptions {
		if key.topic == topic && sub.broadcast && (since.IsZero() || sub.since.Before(since)) {
			since = sub.since
		}
	}
	return since
}

// updateOffset handles a commit.
func (c *consumer) updateOffset(req *request) *remoting.Command {
	key := c.queueKeyOf(req.Fields)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.commitOffset(req, key); err != nil {
		c.server.logRefusal(c.remote.String(), err)
		return failure(remoting.SystemError, "%v", err)
	}
	return success(nil)
}

// commitOffset applies the commit in a request. The caller must hold c.mu.
func (c *consumer) commitOffset(req *request, key queueKey) error {
	offset := req.Fields.Int("commitOffset")
	if offset >= firstNumber {
		q := c.queues[key]
		if q == nil { // a client that is stuck on the messages of an earlier connection commits without pulling
			var err error
			if q, err = c.queue(key); err != nil {
				return err
			}
		}
		q.usedAt = time.Now()
		q.commit(offset)
		return nil
	}
	if offset < 0 || strings.HasPrefix(key.topic, retryPrefix) || c.subscriptions[key.subscriptionKey].push {
		return nil // the client has not consumed anything yet
	}
	stream, err := c.commitStream(req, key)
	if err != nil {
		return err
	}
	c.server.cfg.Commits.set(key.group, key.topic, stream, offset)
	return nil
}
