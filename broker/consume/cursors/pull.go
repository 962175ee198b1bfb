package cursors

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/server/backpressure"
	"geomq/broker/server/rpc"
)

// The statuses of a JetStream consumer.
const (
	statusNoMessages       = "404 No Messages"
	statusTimeout          = "408 Request Timeout"
	statusTooLarge         = "409 Message Size Exceeds MaxBytes"
	statusBatchCompleted   = "409 Batch Completed"
	statusConsumerDeleted  = "409 Consumer Deleted"
	statusLeadershipChange = "409 Leadership Change"
	statusMaxWaiting       = "409 Exceeded MaxWaiting"
	statusNoResponders     = "503"
)

func statusHeader(status string) []byte { return []byte("NATS/1.0 " + status + "\r\n\r\n") }

// A request from a leaf node can overtake the subscription to its inbox. It waits for that for interestTimeout.
const (
	interestTimeout  = 2 * time.Second
	interestInterval = 20 * time.Millisecond
)

// relayGrace extends the request of a relay while it waits for its turn. Such a request expires within milliseconds, so with
// many groups and large messages, most would be repeated without ever being served. A relay waits for a second.
const relayGrace = 750 * time.Millisecond

// pull is a waiting pull request.
type pull struct {
	inbox string
	// messages and bytes remain to be delivered. bytes is 0 without a limit.
	messages, bytes int
	noWait          bool
	heartbeat       time.Duration

	arrived time.Time
	// expires and heartbeatAt are zero if the request has no such deadline.
	expires, heartbeatAt time.Time
	// subscribedAt is when the inbox was last seen to have a subscriber.
	subscribedAt time.Time
	served       bool                     // it has had a delivery
	to           backpressure.Destination // set when it is first needed
}

// parsePull parses a pull request: empty, a batch size, or JSON.
func parsePull(inbox, body string, now time.Time) (*pull, error) {
	var options server.JSApiConsumerGetNextRequest
	body = strings.TrimSpace(body)
	if !strings.HasPrefix(body, "{") {
		options.Batch, _ = strconv.Atoi(body) // anything else means 1, as in JetStream
	} else if err := json.Unmarshal([]byte(body), &options); err != nil {
		return nil, err
	}
	switch {
	case options.Heartbeat > 0 && options.Heartbeat > options.Expires/2:
		return nil, errors.New("heartbeat value too large")
	case options.MinPending != 0 || options.MinAckPending != 0 || options.Id != "":
		return nil, errors.New("priority groups are not supported")
	}
	r := &pull{inbox: inbox, messages: max(options.Batch, 1), bytes: max(options.MaxBytes, 0), noWait: options.NoWait, arrived: now}
	if options.Expires != 0 {
		r.expires = now.Add(options.Expires)
	}
	if options.Heartbeat > 0 {
		r.heartbeat = max(options.Heartbeat, time.Millisecond)
		r.heartbeatAt = now.Add(r.heartbeat)
	}
	return r, nil
}

// deadline returns when the request ends at a consumer with that supply, or zero.
func (r *pull) deadline(supply supply) time.Time {
	if supply == available && r.noWait && !r.served && !r.expires.IsZero() && rpc.FromBroker(r.inbox) {
		return r.expires.Add(relayGrace)
	}
	return r.expires
}

func (r *pull) withRemainder(status string) string {
	return fmt.Sprintf("%s\r\n%s: %d\r\n%s: %d", status, server.JSPullRequestPendingMsgs, r.messages, server.JSPullRequestPendingBytes, r.bytes)
}

// pullQueue holds the waiting requests of one consumer, in the order in which they are served.
type pullQueue struct {
	out      *committer
	requests []*pull
	// changed is set if the result of clients may have changed.
	changed bool
}

func (q *pullQueue) add(r *pull, limit int, now time.Time) {
	if len(q.requests) >= limit {
		q.present(now)
	}
	if len(q.requests) < limit {
		q.hasSubscriber(r, now)
		q.requests = append(q.requests, r)
		q.changed = true
	} else if r.heartbeat == 0 { // as in JetStream, other clients retry when they miss the heartbeat
		q.out.sendStatus(r.inbox, statusMaxWaiting, false)
	}
}

// finish removes a request, and sends it the status unless that is empty.
func (q *pullQueue) finish(r *pull, status string) {
	at := slices.Index(q.requests, r)
	q.requests = slices.Delete(q.requests, at, at+1)
	q.changed = true
	if status != "" {
		q.out.sendStatus(r.inbox, status, r.served)
	}
}

func (q *pullQueue) hasSubscriber(r *pull, now time.Time) bool {
	if r.subscribedAt != now && q.out.sender.HasInterest(r.inbox) {
		r.subscribedAt = now
	}
	return r.subscribedAt == now
}

// isAbandoned reports whether the sender of a request has unsubscribed.
func (q *pullQueue) isAbandoned(r *pull, now time.Time) bool {
	early := r.subscribedAt.IsZero() && now.Sub(r.arrived) < interestTimeout
	return !q.hasSubscriber(r, now) && !early
}

// present removes the abandoned requests, and returns the number of those that have a subscriber.
func (q *pullQueue) present(now time.Time) (n int) {
	for _, r := range slices.Backward(q.requests) {
		if q.isAbandoned(r, now) {
			q.finish(r, "")
		} else if !r.subscribedAt.IsZero() {
			n++
		}
	}
	return n
}

// first returns the request that gets the next message, or nil.
func (q *pullQueue) first(now time.Time) *pull {
	for i := 0; i < len(q.requests); {
		switch r := q.requests[i]; {
		case hasPassed(r.deadline(available), now):
			q.finish(r, r.withRemainder(statusTimeout))
		case q.hasSubscriber(r, now):
			return r
		case q.isAbandoned(r, now):
			q.finish(r, "")
		default:
			i++
		}
	}
	return nil
}

// recipient returns the first request that is not a relay's probe, or nil.
func (q *pullQueue) recipient() *pull {
	for _, r := range q.requests {
		if r.bytes != 1 {
			return r
		}
	}
	return nil
}

// charge accounts for a delivery, and moves the request to the end of the queue.
func (q *pullQueue) charge(r *pull, size int, now time.Time) {
	limited := r.bytes > 0
	r.served = true
	r.messages--
	r.bytes = max(r.bytes-size, 0)
	if r.heartbeat > 0 {
		r.heartbeatAt = now.Add(r.heartbeat)
	}
	switch {
	case r.messages == 0 && r.bytes > 0:
		q.finish(r, r.withRemainder(statusBatchCompleted))
	case r.messages == 0 || (limited && r.bytes == 0):
		q.finish(r, "")
	case len(q.requests) > 1:
		at := slices.Index(q.requests, r)
		q.requests = append(slices.Delete(q.requests, at, at+1), r)
	}
}

// serveDeadlines ends the requests that must not wait any longer, and sends heartbeats. It returns the next deadline, or zero.
func (q *pullQueue) serveDeadlines(cursor *machine.Cursor, supply supply, now time.Time) (next time.Time) {
	for _, r := range slices.Backward(q.requests) {
		immediate := r.noWait && r.expires.IsZero()
		switch {
		case hasPassed(r.deadline(supply), now):
			q.finish(r, r.withRemainder(statusTimeout))
		case r.subscribedAt.IsZero() && !q.isAbandoned(r, now):
			next = earlier(next, now.Add(interestInterval))
		case r.subscribedAt.IsZero(), hasPassed(r.heartbeatAt, now) && q.isAbandoned(r, now):
			q.finish(r, "")
		case supply != available && immediate, (supply == drained || supply == unconfirmed) && r.noWait && r.served:
			q.finish(r, statusNoMessages)
		default:
			q.sendHeartbeat(r, cursor, now)
			next = earlier(next, earlier(r.deadline(supply), r.heartbeatAt))
		}
	}
	return next
}

func (q *pullQueue) sendHeartbeat(r *pull, cursor *machine.Cursor, now time.Time) {
	if !hasPassed(r.heartbeatAt, now) {
		return
	}
	r.heartbeatAt = now.Add(r.heartbeat)
	status := fmt.Sprintf("100 Idle Heartbeat\r\n%s: %d\r\n%s: %d", server.JSLastConsumerSeq, cursor.Sequence(), server.JSLastStreamSeq, cursor.Last())
	q.out.sendStatus(r.inbox, status, false)
}

// clients returns the inboxes of the requests that do not come from a relay, which learns of a new leader by itself.
func (q *pullQueue) clients() (inboxes []string) {
	for _, r := range q.requests {
		if !rpc.FromBroker(r.inbox) {
			inboxes = append(inboxes, r.inbox)
		}
	}
	slices.Sort(inboxes)
	return slices.Compact(inboxes)
}

func hasPassed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// earlier returns the earlier of two deadlines, where zero means none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
