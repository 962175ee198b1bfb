package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"geomq/geo/entry"
	"geomq/geo/group"
)

// consumerKind says whether a consumer continues at another backend.
type consumerKind int

const (
	kindUnknown consumerKind = iota // the client uses it without having looked it up on this connection
	kindGroup                       // a consumer group, which every backend serves
	kindLocal                       // any other consumer
)

// The ack policies that a group can have.
const (
	ackExplicit = "explicit"
	ackAll      = "all"
	ackNone     = "none"
)

// groupMetadata is a key in the metadata of every consumer that is a group on a log's name.
const groupMetadata = "_nats.geomq.group"

// consumer is a JetStream consumer that a client uses. Many clients never delete theirs, and leave that to the server.
type consumer struct {
	kind      consumerKind
	policy    string // the ack policy, or "" if it is unknown
	used      time.Time
	threshold time.Duration // after which the server deletes it if it is unused, or zero
	puller    *subscription // the subscription of the last pull request, which may have ended
	// delivered counts the first deliveries of messages, and acked is the highest of these numbers that is acknowledged.
	delivered, acked uint64
}

// pulls describes the pull requests whose messages one subscription receives.
type pulls struct {
	subject, inbox string // of the last request; empty if there was none at this backend
	severalInboxes bool
	// cancelling is set until the backend has answered their cancellation, and cancelled if it has confirmed it.
	cancelling, cancelled bool
}

// pushKey identifies a push consumer by its deliver subject. No name contains a space.
func pushKey(subject string) string { return "push " + subject }

// cancellations returns requests that end the client's pull requests. The answers also tell which consumers are groups.
func (t *tracker) cancellations() (text []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// A client that is between two fetches has no subscription for the answer, so its last one is renewed. Clients ignore
	// messages for a subscription that they have ended.
	for _, c := range t.consumers {
		if s := c.puller; c.kind == kindUnknown && s != nil && t.subscriptions[s.id] == nil {
			t.subscribe(&subscription{id: s.id, subject: s.subject, consumer: c, pulls: s.pulls, renewed: true})
			text = fmt.Appendf(text, "SUB %s %s\r\n", s.subject, s.id)
		}
	}
	for _, s := range t.subscriptions {
		if s.pulls.inbox == "" {
			continue
		}
		body := group.CancelPulls
		if s.pulls.severalInboxes {
			body = group.CancelAllPulls
		}
		text = fmt.Appendf(text, "PUB %s %s %d\r\n%s\r\n", s.pulls.subject, s.pulls.inbox, len(body), body)
		s.pulls.cancelling = true
	}
	return text
}

// The methods below require t.mu.

// consumer returns the consumer with that key, and adds it if necessary.
func (t *tracker) consumer(key string) *consumer {
	if c := t.consumers[key]; c != nil {
		return c
	}
	if t.now.Sub(t.consumersExpired) > time.Second {
		t.expireConsumers()
	}
	c := &consumer{used: t.now}
	if t.reserve(entryOverhead + len(key)) {
		t.consumers[key] = c
	}
	return c
}

func (t *tracker) removeConsumer(key string) {
	if t.consumers[key] != nil {
		delete(t.consumers, key)
		t.size -= entryOverhead + len(key)
	}
}

// expireConsumers removes the consumers that the server has deleted as inactive.
func (t *tracker) expireConsumers() {
	t.consumersExpired = t.now
	for _, s := range t.subscriptions {
		if s.consumer != nil {
			s.consumer.used = t.now
		}
	}
	for key, c := range t.consumers {
		if c.threshold > 0 && t.now.Sub(c.used) > c.threshold {
			t.removeConsumer(key)
		}
	}
}

// noteConsumerInfo examines the response to a request that creates or looks up a consumer of a stream.
func (t *tracker) noteConsumerInfo(stream string, body []byte) {
	var info struct {
		Name   string
		Config *struct {
			Deliver   string        `json:"deliver_subject"`
			Policy    string        `json:"ack_policy"`
			Threshold time.Duration `json:"inactive_threshold"`
			Metadata  map[string]string
		}
	}
	if json.Unmarshal(body, &info) != nil {
		t.untracked = "the info of its consumer is not understood"
		return
	}
	cfg := info.Config
	if cfg == nil { // the request has failed, possibly because this region lacks the stream
		t.noteStreamInfo(stream, body)
		return
	}
	key := stream + "." + info.Name
	if cfg.Deliver != "" {
		key = pushKey(cfg.Deliver)
	}
	c := t.consumer(key)
	c.kind = kindLocal
	if cfg.Metadata[groupMetadata] != "" {
		c.kind = kindGroup
	}
	c.policy = cfg.Policy
	c.threshold = cfg.Threshold
	c.used = t.now
	if s := t.bySubject[cfg.Deliver]; s != nil {
		s.consumer = c
	}
}

// notePull records a pull request for the consumer with that key.
func (t *tracker) notePull(key, subject, inbox []byte) {
	s := t.subscriptionOf(inbox)
	if s == nil {
		t.untracked = "the subscription for its pull request is unknown"
		return
	}
	if s.pulls.subject != "" && s.pulls.subject != string(subject) {
		t.untracked = "it pulls from several consumers with one subscription"
		s.consumer = &consumer{}
		return
	}
	s.consumer = t.consumer(string(key))
	s.consumer.puller = s
	if s.pulls.inbox == string(inbox) {
		return
	}
	next := pulls{subject: string(subject), inbox: string(inbox), severalInboxes: s.pulls.inbox != ""}
	if t.reserve(next.size() - s.pulls.size()) {
		s.pulls = next
	}
}

func (p pulls) size() int { return len(p.subject) + len(p.inbox) }

// noteStatus examines a status message for a subscription. toPull is set if it is addressed to its last pull request.
func (t *tracker) noteStatus(s *subscription, header []byte, toPull bool) {
	if bytes.HasPrefix(header, []byte(statusPrefix+"100")) { // a heartbeat or flow control
		t.consumerOf(s)
		return
	}
	if !s.pulls.cancelling || !toPull {
		return
	}
	if entry.Value(header, group.CancelledHeader) == nil {
		// Only a group confirms a cancellation. Its request may have expired just before, so its answer is still to come.
		s.pulls.cancelling = s.consumer.kind == kindGroup
		return
	}
	s.pulls.cancelling = false
	s.pulls.cancelled = true
	s.consumer.kind = kindGroup
	s.consumer.policy = string(entry.Value(header, group.AckPolicyHeader))
}

// consumerOf returns the consumer that has sent something to a subscription.
func (t *tracker) consumerOf(s *subscription) *consumer {
	if s.consumer == nil {
		s.consumer = t.consumer(pushKey(s.subject))
	}
	return s.consumer
}

// consumerObstacle returns why one of the client's consumers would not continue at another backend, or "". Unless final
// is set, it assumes that the cancellations will be confirmed.
func (t *tracker) consumerObstacle(final bool) string {
	t.expireConsumers()
	for key, c := range t.consumers {
		mayBeConfirmed := !final && c.kind == kindUnknown && c.puller != nil
		if c.kind != kindGroup && !mayBeConfirmed {
			return fmt.Sprintf("its consumer %q is not known to be a group on a log's name", key)
		}
		if final && c.policy == ackAll && !t.unanswered.hasAllOf(c) {
			return fmt.Sprintf("its next acknowledgement to %q would not cover all earlier messages", key)
		}
	}
	for _, s := range t.subscriptions {
		if final && s.pulls.inbox != "" && !s.pulls.cancelled {
			return "the backend has not ended its pull requests"
		}
	}
	return ""
}
