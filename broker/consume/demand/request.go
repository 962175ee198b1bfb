package demand

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/backpressure"
	"geomq/geo/entry"
)

// Request is a client's demand for messages: a pull request, or a subscription to a push consumer.
type Request struct {
	Inbox   string
	Options server.JSApiConsumerGetNextRequest
	// AcceptsPacks is set if the client has asked for packs (see group.Packed).
	AcceptsPacks bool
	// Push is the configuration of a push consumer, and nil for a pull request.
	Push *server.ConsumerConfig

	Arrived time.Time
	// Expires is zero if the request has no deadline.
	Expires time.Time
	// Messages and Bytes remain to be delivered. Bytes applies only with Options.MaxBytes.
	Messages, Bytes int
	// Served is set by the first delivery.
	Served bool
	// To is where the client's messages are buffered. Its owner sets it when it is first needed.
	To backpressure.Destination

	invalid     string // why every consumer refuses the request
	hasOptions  bool   // it was sent as JSON
	rank        int    // lower ones are served first
	heartbeatAt time.Time
	pace        pace
}

// ParsePull parses a pull request: empty, a batch size, or JSON.
func ParsePull(inbox string, body []byte, now time.Time) Request {
	r := Request{Inbox: inbox, Arrived: now}
	body = bytes.TrimSpace(body)
	r.hasOptions = bytes.HasPrefix(body, []byte("{"))
	var parsed struct {
		server.JSApiConsumerGetNextRequest
		Packed bool `json:"geomq_packed"`
	}
	if !r.hasOptions {
		parsed.Batch, _ = strconv.Atoi(string(body)) // anything else means 1, as in JetStream
	} else if err := json.Unmarshal(body, &parsed); err != nil {
		r.invalid = err.Error()
		return r
	}
	r.Options = parsed.JSApiConsumerGetNextRequest
	r.AcceptsPacks = parsed.Packed
	r.Messages = min(max(parsed.Batch, 1), math.MaxInt32)
	r.Bytes = max(parsed.MaxBytes, 0)
	if parsed.Heartbeat > 0 && parsed.Heartbeat > parsed.Expires/2 {
		r.invalid = "heartbeat value too large"
		return r
	}
	if parsed.Expires != 0 {
		r.Expires = now.Add(parsed.Expires)
	}
	r.restartHeartbeat(now)
	return r
}

// Refusal returns the status with which a consumer refuses a pull request, or "".
func (r *Request) Refusal(cfg *server.ConsumerConfig) string {
	switch o := &r.Options; {
	case r.invalid != "":
		return badRequest(r.invalid)
	case cfg.MaxRequestBatch > 0 && o.Batch > cfg.MaxRequestBatch:
		return fmt.Sprintf("409 Exceeded MaxRequestBatch of %d", cfg.MaxRequestBatch)
	case cfg.MaxRequestExpires > 0 && o.Expires > cfg.MaxRequestExpires:
		return fmt.Sprintf("409 Exceeded MaxRequestExpires of %v", cfg.MaxRequestExpires)
	case cfg.MaxRequestMaxBytes > 0 && o.MaxBytes > cfg.MaxRequestMaxBytes:
		return fmt.Sprintf("409 Exceeded MaxRequestMaxBytes of %d", cfg.MaxRequestMaxBytes)
	}
	return ""
}

func badRequest(reason string) string { return "400 Bad Request - " + reason }

// LimitsBytes reports whether Bytes applies.
func (r *Request) LimitsBytes() bool { return r.Options.MaxBytes > 0 }

// Fits reports whether a message of that size is within the request's limit. The size includes the subject and the reply subject.
func (r *Request) Fits(size int) bool { return !r.LimitsBytes() || size <= r.Bytes }

// Charge accounts for a delivery. If that completes the request, it also returns the final status, which may be empty.
func (r *Request) Charge(size int, now time.Time) (status string, complete bool) {
	r.Served = true
	r.restartHeartbeat(now)
	if r.Push != nil {
		r.pace.charge(r.Push, size, now)
		return "", false
	}
	r.Messages--
	r.Bytes = max(r.Bytes-size, 0)
	if r.Messages == 0 && r.Bytes > 0 {
		return BatchCompleted, true
	}
	return "", r.Messages == 0 || (r.LimitsBytes() && r.Bytes == 0)
}

// Expired reports whether the request's deadline has passed.
func (r *Request) Expired(now time.Time) bool { return hasPassed(r.Expires, now) }

// EndsWhenDrained reports whether the request ends once no more messages are available.
func (r *Request) EndsWhenDrained() bool {
	return r.Options.NoWait && (r.Options.Expires == 0 || r.Served)
}

// NextDeadline returns the next time at which the request expires, needs a heartbeat or may be served again, or zero.
func (r *Request) NextDeadline(now time.Time) time.Time {
	next := Earlier(r.Expires, r.heartbeatAt)
	if r.pace.throttledUntil.After(now) {
		return Earlier(next, r.pace.throttledUntil)
	}
	return next
}

// HeartbeatDue reports whether the client expects a heartbeat.
func (r *Request) HeartbeatDue(now time.Time) bool { return hasPassed(r.heartbeatAt, now) }

// Heartbeat returns an idle heartbeat, and schedules the next one. Clients compare its sequences with their last message.
func (r *Request) Heartbeat(consumer, stream uint64, now time.Time) []byte {
	r.restartHeartbeat(now)
	status := fmt.Sprintf("100 Idle Heartbeat\r\n%s: %d\r\n%s: %d", server.JSLastConsumerSeq, consumer, server.JSLastStreamSeq, stream)
	if r.pace.subject != "" {
		status += "\r\n" + server.JSConsumerStalled + ": " + r.pace.subject
	}
	return Header(status)
}

func (r *Request) restartHeartbeat(now time.Time) {
	if r.Options.Heartbeat > 0 {
		r.heartbeatAt = now.Add(max(r.Options.Heartbeat, time.Millisecond))
	}
}

func (r *Request) request() *Request { return r }

// Enqueue adds a request to a queue, after those that are served before it. R embeds a Request.
func Enqueue[R interface{ request() *Request }](queue []R, r R) []R {
	at := len(queue)
	for at > 0 && queue[at-1].request().rank > r.request().rank {
		at--
	}
	return slices.Insert(queue, at, r)
}

// WithHeader returns a copy of a header block, which may be empty, with one more line.
func WithHeader(header []byte, name, value string) []byte {
	lines := []byte(entry.HeaderStart)
	if len(header) > 0 {
		lines = bytes.Clone(bytes.TrimSuffix(header, []byte("\r\n")))
	}
	return fmt.Appendf(lines, "%s: %s\r\n\r\n", name, value)
}

// HeadersOnly returns the header of a message that is delivered without its body.
func HeadersOnly(header, body []byte) []byte {
	return WithHeader(header, server.JSMsgSize, strconv.Itoa(len(body)))
}

func hasPassed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// Earlier returns the earlier of two deadlines, where zero means none.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
