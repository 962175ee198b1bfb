package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/feature/rocketmq/remoting"
)

// offsets handles the requests for offsets. A push consumer gets the numbers of its lanes. Other consumers get the
// offsets of the log, unless a geomq group of their name exists.
type offsets struct{ *consumer }

func offsetResponse(offset int64, err error) *remoting.Command {
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	return success(remoting.Fields{"offset": itoa(offset)})
}

// query returns the committed offset. If there is none, the client's next request shows where it starts: it asks for the
// last offset or for that of a time, or pulls from 0. Heartbeats do not have the time.
func (o offsets) query(req *request) *remoting.Command {
	key := o.queueKeyOf(req.Fields)
	if strings.HasPrefix(key.topic, retryPrefix) {
		return offsetResponse(0, nil)
	}
	ctx, cancel := context.WithTimeout(o.ctx, requestTimeout)
	defer cancel()
	commits, err := o.server.cfg.Commits.of(ctx, key.group, key.topic)
	if err != nil {
		return offsetResponse(0, err)
	}
	sub := o.subscription(key.subscriptionKey)
	var offset int64
	switch {
	case !sub.push:
		offset, err = o.committed(ctx, req, key, commits)
	case sub.first || len(commits) > 0: // a group that replaces pull consumers must not skip their backlog
		offset, err = o.open(key, &jetstream.ConsumerConfig{})
	default:
		offset, err = o.open(key, nil)
	}
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return failure(remoting.NoOffset, "%v", err)
	}
	return offsetResponse(offset, err)
}

// committed returns the position of a client that is not known to be a push consumer. It never creates a group. It
// returns jetstream.ErrConsumerNotFound if the client has to choose its start.
func (o offsets) committed(ctx context.Context, req *request, key queueKey, commits map[string]commit) (int64, error) {
	offset, notFound := o.open(key, nil)
	if notFound == nil && len(commits) == 0 {
		return offset, nil
	}
	if notFound != nil && !errors.Is(notFound, jetstream.ErrConsumerNotFound) {
		return 0, notFound
	}
	// Clients do not wait for the response to a commit, so this is the only chance to refuse their commits.
	stream, err := o.commitStream(req, key)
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
	since := o.subscription(key.subscriptionKey).since
	for _, other := range commits {
		if since.IsZero() || other.Since.Before(since) {
			since = other.Since
		}
	}
	info, err := o.session.js.Stream(ctx, stream)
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
	isNew, err := o.session.isNewTopic(ctx, key)
	if err != nil {
		return 0, err
	}
	if !isNew {
		return 0, notFound
	}
	return first, nil
}

// commitStream returns the stream of a queue, or the reason why the client cannot commit offsets for it.
func (o offsets) commitStream(req *request, key queueKey) (string, error) {
	t, err := lookupTopic(o.node, key.topic)
	if err != nil {
		return "", err
	}
	if key.group == "" {
		return "", errors.New("the request names no consumer group")
	}
	log, _ := t.source(key.id)
	name := groupName(key.group, key.topic)
	if !o.session.team().UsesGroup(name, log) {
		return "", fmt.Errorf("user %s may not use the offsets of %s; list it in the team's groups, and %s in read", o.session.user, name, log)
	}
	if err := o.server.cfg.Commits.checkRoom(key.group, key.topic); err != nil {
		return "", err
	}
	return o.streamOf(req, t, key)
}

// find returns a queue's first offset, the one after its last, or the first from a time on.
func (o offsets) find(req *request) *remoting.Command {
	key := o.queueKeyOf(req.Fields)
	if strings.HasPrefix(key.topic, retryPrefix) {
		return offsetResponse(0, nil)
	}
	code, at := req.Code, time.UnixMilli(req.Fields.Int("timestamp"))
	if code != remoting.MinOffset {
		if group, start := o.startGroup(key, code, at); start != nil {
			return offsetResponse(o.create(group, start, code == remoting.MaxOffset))
		}
	}
	if since := o.broadcastingSince(key.topic); code == remoting.MaxOffset && !since.IsZero() {
		// The client learns of a new queue up to 30 s after its first message.
		code, at = remoting.SearchOffset, since
	}
	t, err := lookupTopic(o.node, key.topic)
	if err != nil {
		return failure(remoting.NoTopic, "%v", err)
	}
	stream, err := o.streamOf(req, t, key)
	if err != nil {
		return offsetResponse(0, err)
	}
	ctx, cancel := context.WithTimeout(o.ctx, requestTimeout)
	defer cancel()
	return offsetResponse(o.session.logOffset(ctx, stream, code, at))
}

// create creates the group of a push consumer. byDefault reports whether the consumer has asked for the last offset.
func (o offsets) create(key queueKey, start *jetstream.ConsumerConfig, byDefault bool) (int64, error) {
	if byDefault {
		isNew, err := o.session.isNewTopic(o.ctx, key)
		if err != nil {
			return 0, err
		}
		if isNew {
			start = &jetstream.ConsumerConfig{}
		}
	}
	return o.open(key, start)
}

// startGroup notes the start of the group that is starting on a queue, because requests for offsets name no group. It
// returns that start if the client is known to be a push consumer.
func (o offsets) startGroup(key queueKey, code int, at time.Time) (starting queueKey, start *jetstream.ConsumerConfig) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var latest *queue
	for k, q := range o.queues {
		sameQueue := k.topic == key.topic && k.origin == key.origin && k.id == key.id
		if sameQueue && q.starting && (latest == nil || q.usedAt.After(latest.usedAt)) {
			starting, latest = k, q
		}
	}
	if latest == nil {
		return starting, nil
	}
	sub := o.subscriptions[starting.subscriptionKey]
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
func (o offsets) broadcastingSince(topic string) (since time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, sub := range o.subscriptions {
		if key.topic == topic && sub.broadcast && (since.IsZero() || sub.since.Before(since)) {
			since = sub.since
		}
	}
	return since
}

// update handles a commit.
func (o offsets) update(req *request) *remoting.Command {
	key := o.queueKeyOf(req.Fields)
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.commit(req, key); err != nil {
		o.server.logRefusal(o.remote.String(), err)
		return failure(remoting.SystemError, "%v", err)
	}
	return success(nil)
}

// commit applies the commit in a request. The caller must hold o.mu.
func (o offsets) commit(req *request, key queueKey) error {
	offset := req.Fields.Int("commitOffset")
	if offset >= firstNumber {
		q := o.queues[key]
		if q == nil { // a client that is stuck on the messages of an earlier connection commits without pulling
			var err error
			if q, err = o.queue(key); err != nil {
				return err
			}
		}
		q.usedAt = time.Now()
		q.commit(offset)
		return nil
	}
	if offset < 0 || strings.HasPrefix(key.topic, retryPrefix) || o.subscriptions[key.subscriptionKey].push {
		return nil // the client has not consumed anything yet
	}
	stream, err := o.commitStream(req, key)
	if err != nil {
		return err
	}
	o.server.cfg.Commits.set(key.group, key.topic, stream, offset)
	return nil
}
