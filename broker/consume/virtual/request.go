package virtual

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/backpressure"
	"geomq/geo/group"
)

// Statuses that JetStream sends to consumers.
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

const (
	// noWaitTimeout ends a request with no_wait while the consumer is unavailable.
	noWaitTimeout = 2 * time.Second
	// flowWindow is the number of bytes after which a push subscriber is asked for confirmation. Delivery stops at twice as many.
	// Each message counts at least flowMinSize.
	flowWindow, flowMinSize = 1 << 20, 512
	// rateBurst is the number of bytes that a consumer with a rate limit may deliver at once, as in JetStream.
	rateBurst = 1 << 20
)

// request is a client's demand for messages: a pull request, a filtered fetch, or a subscription to a push consumer.
type request struct {
	inbox   string
	body    []byte // pull request body, kept for forwarding
	options server.JSApiConsumerGetNextRequest
	invalid string // why a virtual consumer refuses the request
	arrived time.Time
	// expires and heartbeatAt are zero if the request has no such deadline.
	expires, heartbeatAt time.Time
	// messages and bytes remain to be delivered; bytes applies only with options.MaxBytes.
	messages, bytes int
	to              backpressure.Destination // set when it is first needed
	fetch           *fetch                   // nil for other requests
	// acceptsPacks is set if the client has asked for packs. pack has the deliveries that are not sent yet, or is nil.
	acceptsPacks bool
	pack         *pack

	// The following fields are used for push subscribers only.
	push   *server.ConsumerConfig
	client *group.Client // source of push; nil for an ephemeral consumer
	// flowSubject is where the client confirms flowBytes of the unconfirmed bytes. It is empty if no confirmation is due.
	flowSubject            string
	unconfirmed, flowBytes int
	// throttledUntil is when the consumer's rate limit allows the next delivery.
	throttledUntil time.Time
}

// sequences are those of a delivery.
type sequences struct{ consumer, stream uint64 }

// parsePull parses a pull request: empty, a batch size, or JSON.
func parsePull(inbox string, body []byte, now time.Time) *request {
	r := &request{inbox: inbox, body: bytes.Clone(bytes.TrimSpace(body)), arrived: now}
	o := &r.options
	if len(r.body) > 0 && r.body[0] == '{' {
		extended := struct {
			*server.JSApiConsumerGetNextRequest
			Packed *bool `json:"geomq_packed"`
		}{o, &r.acceptsPacks}
		if err := json.Unmarshal(r.body, &extended); err != nil {
			r.invalid = "invalid JSON"
		}
	} else {
		o.Batch, _ = strconv.Atoi(string(r.body)) // anything else means 1, as in JetStream
	}
	r.messages, r.bytes = min(max(o.Batch, 1), math.MaxInt32), max(o.MaxBytes, 0)
	switch {
	case o.Heartbeat > 0 && o.Heartbeat > o.Expires/2:
		r.invalid = "heartbeat value too large"
	case o.PriorityGroup != server.PriorityGroup{}:
		r.invalid = "priority groups are not supported"
	case o.Expires != 0:
		r.expires = now.Add(o.Expires)
	case o.NoWait:
		r.expires = now.Add(noWaitTimeout)
	}
	if o.Heartbeat > 0 && r.invalid == "" {
		o.Heartbeat = max(o.Heartbeat, time.Millisecond)
		r.heartbeatAt = now.Add(o.Heartbeat)
	}
	return r
}

func newPush(cfg *server.ConsumerConfig, client *group.Client, now time.Time) *request {
	r := &request{inbox: cfg.DeliverSubject, arrived: now, messages: math.MaxInt32, push: cfg, client: client}
	r.options.Heartbeat = cfg.Heartbeat
	if cfg.Heartbeat > 0 {
		r.heartbeatAt = now.Add(cfg.Heartbeat)
	}
	return r
}

// exceeds returns the status that refuses a pull request beyond a consumer's limits, or "".
func (r *request) exceeds(cfg *server.ConsumerConfig) string {
	switch o := &r.options; {
	case r.push != nil:
	case cfg.MaxRequestBatch > 0 && o.Batch > cfg.MaxRequestBatch:
		return fmt.Sprintf("409 Exceeded MaxRequestBatch of %d", cfg.MaxRequestBatch)
	case cfg.MaxRequestExpires > 0 && o.Expires > cfg.MaxRequestExpires:
		return fmt.Sprintf("409 Exceeded MaxRequestExpires of %v", cfg.MaxRequestExpires)
	case cfg.MaxRequestMaxBytes > 0 && o.MaxBytes > cfg.MaxRequestMaxBytes:
		return fmt.Sprintf("409 Exceeded MaxRequestMaxBytes of %d", cfg.MaxRequestMaxBytes)
	}
	return ""
}

// cancels reports whether the request asks to end the earlier ones.
func (r *request) cancels() bool {
	return string(r.body) == group.CancelPulls || string(r.body) == group.CancelAllPulls
}

// cancelsInboxOf reports whether the request asks to end an earlier pull request that has another inbox.
func (r *request) cancelsInboxOf(earlier *request) bool {
	prefix := func(inbox string) string { return inbox[:strings.LastIndexByte(inbox, '.')+1] }
	return string(r.body) == group.CancelAllPulls && earlier.push == nil && prefix(earlier.inbox) == prefix(r.inbox)
}

func (r *request) limitsBytes() bool { return r.options.MaxBytes > 0 }

// demand returns the number of messages to pull for the request.
func (r *request) demand(now time.Time) int {
	switch {
	case r.unconfirmed >= 2*flowWindow || now.Before(r.throttledUntil): // flow control, or the rate limit
		return 0
	case r.fetch == nil:
		return r.messages
	case r.fetch.stopped(now):
		return 0
	}
	return max(r.messages, r.fetch.readAhead)
}

// throttle charges a delivery to the rate limit of a push consumer.
func (r *request) throttle(size int, now time.Time) {
	timeFor := func(bytes int) time.Duration {
		return time.Duration(float64(8*bytes) / float64(r.push.RateLimit) * float64(time.Second))
	}
	if rested := now.Add(-timeFor(rateBurst)); r.throttledUntil.Before(rested) {
		r.throttledUntil = rested
	}
	r.throttledUntil = r.throttledUntil.Add(timeFor(size))
}

// endsWhenDrained reports whether the request ends once no more messages are available.
func (r *request) endsWhenDrained(now time.Time) bool {
	if r.fetch != nil {
		return r.fetch.result.Entries > 0 || !now.Before(r.fetch.waitUntil)
	}
	return r.options.NoWait && (r.options.Expires == 0 || r.messages < r.options.Batch)
}

// finalStatus returns the header that ends the request.
func (r *request) finalStatus(status string) []byte {
	if status != statusTimeout && status != statusTooLarge && status != statusBatchCompleted {
		return statusHeader(status) // with the remainder, nats.js would take it for a normal end and pull again
	}
	return statusHeader(withRemainder(status, r.messages, r.bytes))
}

// withRemainder adds the messages and bytes that were requested but not delivered to a status.
func withRemainder(status string, messages, bytes int) string {
	return fmt.Sprintf("%s\r\n%s: %d\r\n%s: %d", status, server.JSPullRequestPendingMsgs, messages, server.JSPullRequestPendingBytes, bytes)
}

// heartbeat returns an idle heartbeat. Clients compare its sequences with the last message that they have received.
func (r *request) heartbeat(last sequences) []byte {
	status := fmt.Sprintf("100 Idle Heartbeat\r\n%s: %d\r\n%s: %d", server.JSLastConsumerSeq, last.consumer, server.JSLastStreamSeq, last.stream)
	if r.flowSubject != "" {
		status += "\r\n" + server.JSConsumerStalled + ": " + r.flowSubject
	}
	return statusHeader(status)
}

func statusHeader(status string) []byte { return []byte("NATS/1.0 " + status + "\r\n\r\n") }
