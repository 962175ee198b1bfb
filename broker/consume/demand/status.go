package demand

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// The statuses of a JetStream consumer.
const (
	NoMessages       = "404 No Messages"
	Timeout          = "408 Request Timeout"
	TooLarge         = "409 Message Size Exceeds MaxBytes"
	BatchCompleted   = "409 Batch Completed"
	ConsumerDeleted  = "409 Consumer Deleted"
	LeadershipChange = "409 Leadership Change"
	MaxWaiting       = "409 Exceeded MaxWaiting"
	PushBased        = "409 Consumer is push based"
	WrongPin         = "423 Nats-Wrong-Pin-Id"
	NoResponders     = "503"
	FlowControl      = "100 FlowControl Request"
)

// Header returns the header block of a status.
func Header(status string) []byte { return []byte("NATS/1.0 " + status + "\r\n\r\n") }

// WithRemainder adds the messages and bytes that were requested but not delivered to a status.
func WithRemainder(status string, messages, bytes int) string {
	return fmt.Sprintf("%s\r\n%s: %d\r\n%s: %d", status, server.JSPullRequestPendingMsgs, messages, server.JSPullRequestPendingBytes, bytes)
}

// Excess returns the status for a request beyond max_waiting. One that would not have waited gets its usual answer.
func (r *Request) Excess(backlog uint64) string {
	if backlog == 0 && r.EndsWhenDrained() {
		return NoMessages
	}
	return MaxWaiting
}

// FinalStatus returns the header that ends a request, or nil if its client receives no status.
func (r *Request) FinalStatus(status string) []byte {
	switch status {
	case "":
		return nil
	case MaxWaiting:
		if r.Options.Heartbeat > 0 { // the client retries when it misses the heartbeat, and would loop if it had a status
			return nil
		}
	case Timeout, TooLarge, BatchCompleted, WrongPin:
		if r.hasOptions && r.Options.Batch <= 0 { // it gets one message, but the client has not counted that
			return Header(WithRemainder(status, 0, r.Bytes))
		}
		return Header(WithRemainder(status, r.Messages, r.Bytes))
	}
	return Header(status) // with the remainder, nats.js would take it for a normal end and pull again
}
