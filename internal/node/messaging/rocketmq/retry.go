package rocketmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"geomq/internal/node/messaging/rocketmq/remoting"
)

// sendBack schedules the retry of a message, or makes it a dead letter.
func (c *consumer) sendBack(req *request) *remoting.Command {
	f := req.Fields
	request := retryRequest{
		User: c.session.user, Client: c.remote.Addr().Unmap(),
		Group: f["group"], Location: f.Int("offset"), Level: f.Int("delayLevel"), MaxRetries: maxRetries(f),
	}
	err := c.retryHere(request)
	if errors.Is(err, errNotInFlight) && c.server.hasPeers() {
		err = c.server.forwardRetry(c.ctx, request)
	}
	if errors.Is(err, errNotInFlight) { // the lane may have moved here meanwhile
		err = c.retryAt(request)
	}
	if err != nil {
		return failure(remoting.SystemError, "%v", err) // the client retries the message itself
	}
	return success(nil)
}

// retryRequest is a client's request to retry a message. The listeners of a region exchange it as JSON.
type retryRequest struct {
	User       string     `json:"user"`
	Client     netip.Addr `json:"client"`
	Group      string     `json:"group"`
	Location   int64      `json:"location"`
	Level      int64      `json:"level"`
	MaxRetries int64      `json:"max_retries"`
}

// retryHere is like retryAt, but also accepts a message whose lane has ended. The group redelivers that, and the client
// cannot commit until it has given it up.
func (c *consumer) retryHere(r retryRequest) error {
	err := c.retryAt(r)
	if errors.Is(err, errNotInFlight) && c.holdsReleasedMessages(r.Group) {
		return nil
	}
	return err
}

// retryAt retries the message at a location.
func (c *consumer) retryAt(r retryRequest) error {
	return c.retry(r.Group, r.Level, r.MaxRetries, func(l *lease) bool { return location(l.part.stream, l.offset) == r.Location })
}

// sendToRetryTopic handles a send to a group's retry topic. Java clients send a message there if sendBack has failed, or
// if an orderly consumer has exhausted its retries.
func (c *consumer) sendToRetryTopic(group string, m *remoting.Message, f remoting.Fields) *remoting.Command {
	level, id := m.Properties.Int("DELAY"), m.Properties[propertyID]
	c.mu.Lock()
	if c.orderly[group] {
		level = -1
	}
	c.mu.Unlock()
	if err := c.retry(group, level, maxRetries(f), func(l *lease) bool { return id != "" && l.id == id }); err != nil {
		return failure(remoting.Unavailable, "%v", err) // the client tries the other regions
	}
	return c.producer.unstoredResponse(m.Queue)
}

func maxRetries(f remoting.Fields) int64 {
	if f["maxReconsumeTimes"] == "" || f.Int("maxReconsumeTimes") < 0 {
		return 16 // RocketMQ's default
	}
	return f.Int("maxReconsumeTimes")
}

var errNotInFlight = errors.New("the message is not in flight on this connection; only a message whose offset is not committed can be sent back")

// retry schedules the redelivery of the first matching message. A level of 0 selects RocketMQ's backoff, and a negative one a
// dead letter.
func (c *consumer) retry(group string, level, maxRetries int64, match func(*lease) bool) error {
	q, m, l := c.find(group, match)
	if l == nil {
		return errNotInFlight
	}
	settings, err := m.configure(c.ctx, false, nil)
	if err != nil {
		return err
	}
	retries := int64(l.failures)
	reply := replyRetry(delayOf(cmp.Or(max(level, 0), 3+retries)))
	if settings.deadLetters && (level < 0 || retries >= maxRetries) {
		ctx, cancel := context.WithTimeout(c.ctx, sendTimeout)
		defer cancel()
		if err := m.deadLetter(ctx, l); err != nil {
			return fmt.Errorf("cannot store a dead letter of group %s in %s: %w", m.key.group, c.server.region, err)
		}
		reply = replyAck
	} else {
		c.server.failures.add(l, time.Now())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	q.remove(l)
	m.settle(reply, l)
	return nil
}

func (c *consumer) find(group string, match func(*lease) bool) (*queue, *member, *lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, q := range c.queues {
		for i := 0; key.group == group && i < len(q.entries); i++ {
			if l := q.entries[i].lease; match(l) {
				return q, q.member, l
			}
		}
	}
	return nil, nil, nil
}

// holdsReleasedMessages reports whether the client is still processing messages of a group whose lanes have ended.
func (c *consumer) holdsReleasedMessages(group string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, q := range c.queues {
		if key.group == group && q.holdsReleasedMessages(time.Now()) {
			return true
		}
	}
	return false
}
