package demand

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// maxPriority is the last of the priorities that a request may have.
const maxPriority = 9

// Load is the work of a consumer, with which the policy overflow compares the thresholds of a request.
type Load struct {
	// Pending counts the undelivered messages, and AckPending the unacknowledged ones.
	Pending, AckPending int64
}

// Priority is the state of a consumer's priority groups. The zero value has no pinned client.
type Priority struct {
	pin, group        string
	pinnedAt, expires time.Time
}

// Admit returns the status with which a consumer's priority policy refuses a pull request, or "". The request of the pinned client
// renews its pin.
func (p *Priority) Admit(cfg *server.ConsumerConfig, r *Request) string {
	o := &r.Options
	switch {
	case r.hasThresholds() && cfg.PriorityPolicy != server.PriorityOverflow:
		return badRequest("Not a Overflow Priority consumer")
	case o.Id != "" && cfg.PriorityPolicy != server.PriorityPinnedClient:
		return badRequest("Not a Pinned Client Priority consumer")
	case o.Priority < 0 || o.Priority > maxPriority:
		return badRequest("Priority must be between 0 and 9")
	case cfg.PriorityPolicy == server.PriorityNone:
		return ""
	case r.hasOptions && o.Group == "":
		return badRequest("Priority Group missing")
	case r.hasOptions && !slices.Contains(cfg.PriorityGroups, o.Group):
		return badRequest("Invalid Priority Group")
	case p.pin != "" && p.Outdated(r):
		return "423 Nats-Pin-Id mismatch"
	case p.pin != "" && o.Id == p.pin:
		p.expires = r.Arrived.Add(cfg.PinnedTTL)
	case cfg.PriorityPolicy == server.PriorityPrioritized && r.hasOptions:
		r.rank = o.Priority
	case cfg.PriorityPolicy == server.PriorityPrioritized:
		r.rank = maxPriority + 1
	}
	return ""
}

func (r *Request) hasThresholds() bool {
	return r.Options.MinPending != 0 || r.Options.MinAckPending != 0
}

// Outdated reports whether a request has a pin that is no longer valid. It must then be ended with WrongPin.
func (p *Priority) Outdated(r *Request) bool { return r.Options.Id != "" && r.Options.Id != p.pin }

// Allows returns the number of messages that a request may receive now. It calls load only if that matters.
func (p *Priority) Allows(r *Request, load func() Load) int {
	o := &r.Options
	if o.Id != p.pin {
		return 0
	}
	if o.MinPending <= 0 && o.MinAckPending <= 0 {
		return r.Messages
	}
	switch current := load(); {
	case o.MinAckPending > 0 && current.AckPending >= o.MinAckPending:
		return r.Messages
	case o.MinPending > 0 && current.Pending >= o.MinPending:
		return int(min(current.Pending-o.MinPending+1, int64(r.Messages)))
	}
	return 0
}

// Pin pins the client of a request that is about to be served, if the policy needs one. It reports whether it did.
func (p *Priority) Pin(cfg *server.ConsumerConfig, r *Request, now time.Time) bool {
	if cfg.PriorityPolicy != server.PriorityPinnedClient || p.pin != "" || r.Options.Group == "" {
		return false
	}
	*p = Priority{pin: rand.Text(), group: r.Options.Group, pinnedAt: now.UTC(), expires: now.Add(cfg.PinnedTTL)}
	r.Options.Id = p.pin
	return true
}

// Mark returns the header of a delivery, which names the pin if there is one.
func (p *Priority) Mark(header []byte) []byte {
	if p.pin == "" {
		return header
	}
	return WithHeader(header, server.JSPullRequestNatsPinId, p.pin)
}

// Deadline returns when the pin must be removed, or zero.
func (p *Priority) Deadline() time.Time { return p.expires }

// Expired reports whether that time has come.
func (p *Priority) Expired(now time.Time) bool { return hasPassed(p.expires, now) }

// The reasons for Unpin.
const (
	UnpinTimeout = "timeout"
	UnpinRequest = "admin"
)

// Unpin removes the pin, and returns the advisory about that. group may be empty for that of the pin.
func (p *Priority) Unpin(group, reason string) Advisory {
	advisory := Advisory{group: cmp.Or(group, p.group), reason: reason}
	*p = Priority{}
	return advisory
}

// Pinned returns the advisory about the current pin.
func (p *Priority) Pinned() Advisory { return Advisory{group: p.group, pin: p.pin} }

// Advisory reports that a client was pinned, or unpinned.
type Advisory struct{ group, pin, reason string }

// Encode returns the advisory as JetStream publishes it.
func (a Advisory) Encode(account, domain, stream, consumer string) (subject string, body []byte) {
	id, now := rand.Text(), time.Now().UTC()
	prefix := server.JSAdvisoryConsumerUnpinnedPre
	var event any = server.JSConsumerGroupUnpinnedAdvisory{
		Type: server.JSConsumerGroupUnpinnedAdvisoryType, ID: id, Time: now,
		Account: account, Domain: domain, Stream: stream, Consumer: consumer, Group: a.group, Reason: a.reason,
	}
	if a.pin != "" {
		prefix = server.JSAdvisoryConsumerPinnedPre
		event = server.JSConsumerGroupPinnedAdvisory{
			Type: server.JSConsumerGroupPinnedAdvisoryType, ID: id, Time: now,
			Account: account, Domain: domain, Stream: stream, Consumer: consumer, Group: a.group, PinnedClientId: a.pin,
		}
	}
	body, _ = json.Marshal(event) // cannot fail: plain data
	return prefix + "." + stream + "." + consumer, body
}

// States returns the priority groups for a consumer's info. As in JetStream, they share one pin, which the first shows.
func (p *Priority) States(cfg *server.ConsumerConfig) []server.PriorityGroupState {
	if len(cfg.PriorityGroups) == 0 {
		return nil
	}
	return []server.PriorityGroupState{{Group: cfg.PriorityGroups[0], PinnedClientID: p.pin, PinnedTS: p.pinnedAt}}
}

// CheckUnpin returns JetStream's error if a consumer does not have the group that a request to unpin names.
func CheckUnpin(cfg *server.ConsumerConfig, group string) error {
	if !slices.Contains(cfg.PriorityGroups, group) {
		return server.NewJSConsumerInvalidPriorityGroupError()
	}
	return nil
}
