package demand

import (
	"crypto/rand"
	"math"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// flowWindow is the number of bytes after which a push subscriber is asked for confirmation. Delivery stops at twice as many.
	// Each message counts at least flowMinSize.
	flowWindow  = 1 << 20
	flowMinSize = 512
	// rateBurst is the number of bytes that a consumer with a rate limit may deliver at once, as in JetStream.
	rateBurst = 1 << 20
)

// NewPush returns the request of a push consumer's subscriber.
func NewPush(cfg *server.ConsumerConfig, now time.Time) Request {
	r := Request{Inbox: cfg.DeliverSubject, Arrived: now, Messages: math.MaxInt32, Push: cfg}
	r.Options.Heartbeat = cfg.Heartbeat
	r.restartHeartbeat(now)
	return r
}

// pace is the state of a subscriber's flow control and rate limit.
type pace struct {
	// subject is where the client confirms requested of the unconfirmed bytes. It is empty if no confirmation is awaited.
	subject                string
	unconfirmed, requested int
	// throttledUntil is when the rate limit allows the next delivery.
	throttledUntil time.Time
}

func (p *pace) charge(cfg *server.ConsumerConfig, size int, now time.Time) {
	if cfg.FlowControl {
		p.unconfirmed += max(size, flowMinSize)
	}
	if cfg.RateLimit == 0 {
		return
	}
	timeFor := func(bytes int) time.Duration {
		return time.Duration(float64(8*bytes) / float64(cfg.RateLimit) * float64(time.Second))
	}
	if rested := now.Add(-timeFor(rateBurst)); p.throttledUntil.Before(rested) {
		p.throttledUntil = rested
	}
	p.throttledUntil = p.throttledUntil.Add(timeFor(size))
}

// Paced reports whether flow control or the rate limit stops the deliveries to a subscriber.
func (r *Request) Paced(now time.Time) bool {
	return r.pace.unconfirmed >= 2*flowWindow || now.Before(r.pace.throttledUntil)
}

// FlowPrefix returns the prefix of the subjects on which a consumer's subscribers confirm their messages.
func FlowPrefix(stream, consumer string) string { return "$JS.FC." + stream + "." + consumer + "." }

// ConfirmationDue reports whether the subscriber must be sent the status FlowControl.
func (r *Request) ConfirmationDue() bool {
	return r.pace.unconfirmed >= flowWindow && r.pace.subject == ""
}

// AwaitConfirmation returns the reply subject for that status.
func (r *Request) AwaitConfirmation(stream, consumer string) string {
	r.pace.subject = FlowPrefix(stream, consumer) + rand.Text()[:8]
	r.pace.requested = r.pace.unconfirmed
	return r.pace.subject
}

// Confirm applies a message on a flow control subject, and reports whether the request has awaited it.
func (r *Request) Confirm(subject string) bool {
	if subject != r.pace.subject {
		return false
	}
	r.pace.unconfirmed -= r.pace.requested
	r.pace.subject = ""
	return true
}
