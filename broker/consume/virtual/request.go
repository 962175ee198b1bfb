package virtual

import (
	"bytes"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/demand"
	"geomq/geo/group"
)

// noWaitTimeout ends a request with no_wait while the consumer is unavailable.
const noWaitTimeout = 2 * time.Second

// request is a client's demand for messages: a pull request, a filtered fetch, or a subscription to a push consumer.
type request struct {
	demand.Request
	body  []byte // of a pull request, kept for forwarding
	fetch *fetch // nil for other requests
	// pack has the deliveries that are not sent yet, or is nil.
	pack *pack
	// subscribedAt is when the inbox was last seen to have a subscriber.
	subscribedAt time.Time
	// client is the source of a push subscriber's configuration. It is nil for an ephemeral consumer.
	client *group.Client
}

// sequences are those of a delivery.
type sequences struct{ consumer, stream uint64 }

func parsePull(inbox string, body []byte, now time.Time) *request {
	r := &request{Request: demand.ParsePull(inbox, body, now), body: bytes.Clone(bytes.TrimSpace(body))}
	if r.Options.NoWait && r.Expires.IsZero() {
		r.Expires = now.Add(noWaitTimeout)
	}
	return r
}

func newPush(cfg *server.ConsumerConfig, client *group.Client, now time.Time) *request {
	return &request{Request: demand.NewPush(cfg, now), client: client}
}

// cancels reports whether the request asks to end the earlier ones.
func (r *request) cancels() bool {
	return string(r.body) == group.CancelPulls || string(r.body) == group.CancelAllPulls
}

// cancelsInboxOf reports whether the request asks to end an earlier pull request that has another inbox.
func (r *request) cancelsInboxOf(earlier *request) bool {
	prefix := func(inbox string) string { return inbox[:strings.LastIndexByte(inbox, '.')+1] }
	return string(r.body) == group.CancelAllPulls && earlier.Push == nil && prefix(earlier.Inbox) == prefix(r.Inbox)
}

// wanted returns the number of messages to fetch for a request.
func (s *session) wanted(r *request, now time.Time) int {
	switch {
	case r.Paced(now):
		return 0
	case r.fetch == nil:
		return s.priority.Allows(&r.Request, func() demand.Load { return s.workloadSince(r.Arrived) })
	case r.fetch.stopped(now):
		return 0
	}
	return max(r.Messages, r.fetch.readAhead)
}

// endsWhenDrained reports whether the request ends once no more messages are available.
func (r *request) endsWhenDrained(now time.Time) bool {
	if r.fetch != nil {
		return r.fetch.result.Entries > 0 || !now.Before(r.fetch.waitUntil)
	}
	return r.EndsWhenDrained()
}
