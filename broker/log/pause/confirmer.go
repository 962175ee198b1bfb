package pause

import (
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/publish"
	"geomq/geo"
	"geomq/geo/jserr"
)

// Protect returns a Confirmer that passes a log's acknowledgements through the Guard, and then to next, which may be nil.
func (g *Guard) Protect(log geo.CommitLog, next publish.Confirmer) publish.Confirmer {
	return confirmer{guard: g, log: log, next: next}
}

type confirmer struct {
	guard *Guard
	log   geo.CommitLog
	next  publish.Confirmer
}

func (c confirmer) nextEnabled() bool { return c.next != nil && c.next.Enabled() }

// Enabled implements publish.Confirmer.
func (c confirmer) Enabled() bool { return c.nextEnabled() || c.guard.active() }

// Refusal implements publish.Confirmer.
func (c confirmer) Refusal(messages int) []byte {
	if c.guard.active() && c.guard.refuses() {
		return c.errorReply(jserr.Paused, "refuses this attempt, because its node was paused: publish in another region, or retry shortly")
	}
	if c.nextEnabled() {
		return c.next.Refusal(messages)
	}
	return nil
}

// Hold implements publish.Confirmer.
func (c confirmer) Hold(ack publish.HeldAck) bool {
	if c.guard.active() && c.guard.hold(c.answer(ack)) {
		return true
	}
	return c.nextEnabled() && c.next.Hold(ack)
}

// answer returns the function that ends the wait of a held acknowledgement.
func (c confirmer) answer(ack publish.HeldAck) func(failedOver bool) {
	return func(failedOver bool) {
		switch {
		case failedOver:
			ack.Replace(c.errorReply(jserr.FailedOver,
				"has stored the message, but its region failed over while its node was paused: publish it again with the same Nats-Msg-Id, in another region if possible"))
		case !c.nextEnabled() || !c.next.Hold(ack):
			ack.Send()
		}
	}
}

func (c confirmer) errorReply(code jetstream.ErrorCode, text string) []byte {
	reply, _ := json.Marshal(struct { // strings and numbers only
		Error  jetstream.APIError `json:"error"`
		Stream string             `json:"stream"`
		Seq    uint64             `json:"seq"`
	}{Error: jetstream.APIError{Code: 503, ErrorCode: code, Description: fmt.Sprintf("%s %s", c.log, text)}, Stream: c.log.Stream()})
	return reply
}
