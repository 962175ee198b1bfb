package cursors

import (
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/demand"
	"geomq/broker/log/part"
)

// A request from a leaf node can overtake the subscription to its inbox. It waits for that for interestTimeout.
const (
	interestTimeout  = 2 * time.Second
	interestInterval = 20 * time.Millisecond
)

// pull is a waiting request: that of a client, or the fetch of a relay.
type pull struct {
	demand.Request
	fetch *fetch // nil for a client
	// toMirror is set for the stream that mirrors a bucket's log. It needs the original headers, because they mark a purge.
	toMirror bool
	// subscribedAt is when the inbox was last seen to have a subscriber.
	subscribedAt time.Time
}

func (r *pull) form() part.Form {
	if r.fetch != nil || r.toMirror {
		return part.Canonical
	}
	return part.Escaped
}

// pullQueue holds the waiting requests of one consumer, in the order in which they are served.
type pullQueue struct {
	consumer *consumer
	requests []*pull
	// changed is set if the result of clients may have changed.
	changed bool
}

// addPull adds a client's pull request, or refuses it.
func (q *pullQueue) addPull(inbox, body string, now time.Time) {
	c := q.consumer
	r := &pull{Request: demand.ParsePull(inbox, []byte(body), now)}
	status := r.Refusal(c.config())
	if c.isPush() {
		status = demand.PushBased
	}
	if status == "" {
		status = c.priority.Admit(c.config(), &r.Request)
	}
	if limit := c.cursor.Settings().MaxWaiting; status == "" && len(q.requests) >= limit && q.presentPulls(now) >= limit {
		status = r.Excess(c.backlog())
	}
	if status != "" {
		q.sendStatus(r, r.FinalStatus(status))
		return
	}
	q.add(r, now)
}

func (q *pullQueue) add(r *pull, now time.Time) {
	q.hasSubscriber(r, now)
	q.requests = demand.Enqueue(q.requests, r)
	q.changed = q.changed || r.fetch == nil
}

func (q *pullQueue) remove(r *pull) {
	at := slices.Index(q.requests, r)
	q.requests = slices.Delete(q.requests, at, at+1)
	q.changed = q.changed || r.fetch == nil
}

// finish removes a request, and sends a client the status unless that is empty.
func (q *pullQueue) finish(r *pull, status string) {
	q.remove(r)
	if r.fetch != nil {
		q.consumer.takeBack(r.fetch)
		return
	}
	q.sendStatus(r, r.FinalStatus(status))
}

// sendStatus sends a status, unless it is nil, after the messages that the request has received.
func (q *pullQueue) sendStatus(r *pull, header []byte) {
	if header != nil {
		q.consumer.part.out.sendStatus(r.Inbox, header, r.Served && q.consumer.awaitsCommits())
	}
}

func (q *pullQueue) hasSubscriber(r *pull, now time.Time) bool {
	if r.subscribedAt == now {
		return true
	}
	sender := q.consumer.part.out.sender
	var subscribed bool
	switch {
	case r.fetch != nil && r.fetch.local != nil:
		subscribed = true
	case r.Push != nil:
		subscribed = sender.Bound(r.Inbox, r.Push.DeliverGroup)
	default:
		subscribed = sender.HasInterest(r.Inbox)
	}
	if subscribed {
		r.subscribedAt = now
	}
	return subscribed
}

// isAbandoned reports whether the sender of a request has unsubscribed.
func (q *pullQueue) isAbandoned(r *pull, now time.Time) bool {
	early := r.subscribedAt.IsZero() && now.Sub(r.Arrived) < interestTimeout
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

// presentPulls is like present, but counts the pull requests of clients.
func (q *pullQueue) presentPulls(now time.Time) (n int) {
	q.present(now)
	for _, r := range q.requests {
		if r.fetch == nil && r.Push == nil {
			n++
		}
	}
	return n
}

// nextForm returns the form in which the next message is probably needed.
func (q *pullQueue) nextForm() part.Form {
	if len(q.requests) == 0 {
		return part.Escaped
	}
	return q.requests[0].form()
}

// recipient returns the request that gets the next message, and has reserved memory for it. If there is none, it returns the reason.
func (q *pullQueue) recipient(size int, now time.Time) (*pull, supply) {
	c := q.consumer
	reason := available
	for i := 0; i < len(q.requests); {
		switch r := q.requests[i]; {
		case r.fetch == nil && r.Expired(now):
			q.finish(r, demand.Timeout)
		case q.isAbandoned(r, now):
			q.finish(r, "")
		case r.fetch != nil: // the relay has reserved memory
			return r, available
		case c.priority.Outdated(&r.Request):
			q.finish(r, demand.WrongPin)
		case c.priority.Allows(&r.Request, c.workload) == 0:
			if c.config().PriorityPolicy == server.PriorityOverflow {
				reason = belowThreshold
			}
			i++
		case r.subscribedAt == now && !r.Paced(now) && q.reserve(r, size):
			return r, available
		default:
			i++
		}
	}
	return nil, reason
}

// reserve reports whether a client has memory for a message. If not, the consumer is resumed later.
func (q *pullQueue) reserve(r *pull, size int) bool {
	if r.To.Receiver == nil {
		r.To = q.consumer.part.cfg.Memory.Destination(r.Inbox)
	}
	return r.To.Reserve(size, q.consumer)
}

// firstTaker returns the first request that asks for messages, or nil.
func (q *pullQueue) firstTaker() *pull {
	for _, r := range q.requests {
		if r.Messages > 0 {
			return r
		}
	}
	return nil
}

// refuse ends a request that has no room for a message of that size.
func (q *pullQueue) refuse(r *pull, size int, now time.Time) {
	if r.fetch == nil {
		q.finish(r, demand.TooLarge)
		return
	}
	r.fetch.nextSize = size
	q.consumer.answerFetch(r, available, now)
}

// charge accounts for a delivery, and moves the request behind the others of its priority.
func (q *pullQueue) charge(r *pull, size int, now time.Time) {
	status, complete := r.Charge(size, now)
	switch {
	case complete && r.fetch != nil && q.consumer.hasMore():
		q.consumer.answerFetch(r, available, now)
	case complete && r.fetch != nil: // it stays until the consumer knows whether it has another message
		r.Messages = 0
	case complete:
		q.finish(r, status)
	case len(q.requests) > 1:
		at := slices.Index(q.requests, r)
		q.requests = demand.Enqueue(slices.Delete(q.requests, at, at+1), r)
	}
	q.requestConfirmation(r)
}

// hasMore reports whether a new message can probably be delivered. Loading it would pass the other subjects before it although no client
// is pulling, and a later filter would miss them.
func (c *consumer) hasMore() bool {
	last := c.cursor.Last()
	return c.cursor.Admits(last+1) && c.deliverable(c.reader.pending(last), last) > 0
}

// requestConfirmation sends a subscriber a flow control request if one is due.
func (q *pullQueue) requestConfirmation(r *pull) {
	if c := q.consumer; r.ConfirmationDue() {
		c.send(output{inbox: r.Inbox, reply: r.AwaitConfirmation(c.part.name, c.name), header: demand.Header(demand.FlowControl)})
	}
}

// confirm applies a subscriber's reply to a flow control request.
func (q *pullQueue) confirm(subject string) {
	for _, r := range q.requests {
		if r.Confirm(subject) {
			q.requestConfirmation(r)
		}
	}
}

// serveDeadlines ends the requests that must not wait any longer, and sends heartbeats. It returns the next deadline, or zero.
func (q *pullQueue) serveDeadlines(supply supply, now time.Time) (next time.Time) {
	c := q.consumer
	for _, r := range slices.Backward(q.requests) {
		immediate := r.Options.NoWait && r.Expires.IsZero()
		exhausted := supply == drained || supply == unconfirmed
		switch {
		case r.fetch != nil:
			next = demand.Earlier(next, c.serveFetch(r, supply, now))
		case r.Expired(now):
			q.finish(r, demand.Timeout)
		case r.subscribedAt.IsZero() && !q.isAbandoned(r, now):
			next = demand.Earlier(next, now.Add(interestInterval))
		case r.subscribedAt.IsZero(), r.HeartbeatDue(now) && q.isAbandoned(r, now):
			q.finish(r, "")
		case immediate && (supply != available || c.priority.Allows(&r.Request, c.workload) == 0), exhausted && r.EndsWhenDrained():
			q.finish(r, demand.NoMessages)
		default:
			q.sendHeartbeat(r, now)
			next = demand.Earlier(next, r.NextDeadline(now))
		}
	}
	return next
}

func (q *pullQueue) sendHeartbeat(r *pull, now time.Time) {
	if !r.HeartbeatDue(now) {
		return
	}
	c := q.consumer
	header := r.Heartbeat(c.cursor.Sequence(), uint64(c.cursor.Last()), now)
	ordered := r.Push != nil && c.awaitsCommits() // a subscriber would take a message that is held back for a lost one
	c.part.out.sendStatus(r.Inbox, header, ordered)
}

// dropFetches removes the requests of relays.
func (q *pullQueue) dropFetches() {
	for _, r := range slices.Backward(q.requests) {
		if r.fetch != nil {
			q.finish(r, "")
		}
	}
}

// clients returns the inboxes of the clients' pull requests.
func (q *pullQueue) clients() (inboxes []string) {
	for _, r := range q.requests {
		if r.fetch == nil && r.Push == nil {
			inboxes = append(inboxes, r.Inbox)
		}
	}
	slices.Sort(inboxes)
	return slices.Compact(inboxes)
}
