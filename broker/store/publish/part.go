package publish

import (
	"time"

	"geomq/geo"
)

// Part configures the publishes to one part of an origin. Its interfaces and functions may be nil, and must not block.
type Part struct {
	ID geo.CommitLog
	// Topics are the log's topics, which must not overlap. A part without topics receives nothing.
	Topics geo.Topics
	// Spread is the queue assignment of a log with several queues, and zero otherwise.
	Spread geo.Spread
	// MaxMessageSize limits a message's header and body.
	MaxMessageSize int

	Reservation Reservation
	Checker     Checker
	Confirmer   Confirmer
	// Deposed reports whether another node may have taken over the log. Stored messages then get no acknowledgement.
	Deposed func() bool
	// Latency receives the time from the arrival of a message until its reply, for a sample of the messages.
	Latency func(time.Duration)
}

// Reservation limits the offsets of a part to those that no later epoch can use.
type Reservation interface {
	// Covers reports whether the offsets up to last are durably reserved. It is called under the Writer's lock before every
	// publish, so it can request more offsets in time. After false, it is called again at every tick.
	Covers(last geo.Offset) bool
}

// Checker applies a log's policy to messages with Nats-Expected headers.
type Checker interface {
	// CheckPublish is called under the Writer's lock. header returns a header's value.
	CheckPublish(part geo.CommitLog, subject string, header func(name string) string) Verdict
}

// Verdict is a Checker's decision. With the zero value, the headers are compared with the part alone.
type Verdict struct {
	// Alias is another name of the part, which the message expects. The header Nats-Expected-Stream is removed, and the reply
	// has that name.
	Alias string
	// Refusal is the reply to a message that must not be stored, in JetStream's format.
	Refusal []byte
}

// Confirmer decides when producers receive a part's acknowledgements. Its methods must not send a HeldAck.
type Confirmer interface {
	// Enabled reports whether the other methods must be called.
	Enabled() bool
	// Refusal returns the reply to a request of that many messages that must not be stored, or nil. It is called under the Writer's lock.
	Refusal(messages int) []byte
	// Hold reports whether it has taken over the acknowledgement of a committed message. Otherwise that is sent at once.
	Hold(HeldAck) bool
}

// HeldAck is an acknowledgement that its producer has not received yet. Call Send or Replace once, on any goroutine.
type HeldAck struct {
	// Offset is that of the message, or of the original if the message is a duplicate. For a batch, it covers all messages so far.
	Offset geo.Offset
	// Messages is the number of messages that it answers.
	Messages int

	reply Reply
	queue *replyQueue
}

// Size returns the approximate number of bytes that the acknowledgement occupies.
func (a HeldAck) Size() int { return a.reply.size() }

// Send sends the acknowledgement. It blocks while the Sender does.
func (a HeldAck) Send() { a.Replace(a.reply.Body) }

// Replace sends an error in JetStream's format instead of the acknowledgement.
func (a HeldAck) Replace(reply []byte) {
	a.reply.Body = reply
	a.queue.sender.Send(a.reply)
	a.queue.held.Add(-1)
}

// part is the state of a Part. The Writer's lock guards it.
type part struct {
	*Part // replaced, but never modified, because queued replies refer to it
	// stream is the part's name in replies, and ackPrefix begins its acknowledgements.
	stream    string
	ackPrefix []byte

	// waiting has the requests that need a larger reservation, and all that arrived after them.
	waiting      []*request
	waitingBytes int
	fastBatches  int
	lastTime     int64     // of the last entry
	lastSample   time.Time // when the last request arrived whose latency is measured
}

// entryTime returns the time of the next entry. A reader that resumes after the time of its last message would skip others with
// the same time, so times increase. They follow the clock only if it steps back by a second or more.
func (p *part) entryTime(now time.Time) int64 {
	t := now.UnixNano()
	if t <= p.lastTime && p.lastTime-t < int64(time.Second) {
		t = p.lastTime + 1
	}
	p.lastTime = t
	return t
}
