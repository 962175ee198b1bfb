package batch

import (
	"time"

	"geomq/geo"
)

const (
	// Subject is the subject of requests.
	Subject = "GEOMQ.API.PUBLISH"
	// MaxMessages limits the messages of a request. The broker's max_payload limits its size.
	MaxMessages = 1000
	// MaxSubject is the default limit of NATS for a protocol line. A longer subject could not be delivered everywhere.
	MaxSubject = 4 << 10
	// descriptionBudget limits the descriptions of a reply, so that it fits into the smallest max_payload, 64 KiB.
	descriptionBudget = 16 << 10
)

// TimeoutHeader is an optional header of a request, with a duration such as "2s". The broker replies after that time at the latest,
// so that one queue without a leader does not hide the results of the others. DefaultTimeout is below the 5 s after which NATS
// clients give up.
const (
	TimeoutHeader  = "Geomq-Timeout"
	DefaultTimeout = 4 * time.Second
	MaxTimeout     = time.Minute
)

// These values of Result.Code have no ErrCode, because a single publish would get no error from JetStream.
const (
	// CodeDenied means that the sender's team may not publish to the subject.
	CodeDenied = 403
	// CodeNoLog means that no log has the subject. A client's own stream may have it, and takes only single publishes.
	CodeNoLog = 404
	// CodeNoResponders means that the log or its queue is closed, or has no leader.
	CodeNoResponders = 503
	// CodeTimeout means that the queue has not answered. The status is Unknown.
	CodeTimeout = 504
)

// Message is one message of a request. Header is a whole header block, as in entry.Entry, or nil.
type Message struct {
	Subject, Header, Body []byte
}

// Status is the outcome of publishing a message.
type Status uint8

const (
	// Unknown means that the message may have been stored, or may still be. Retry with the same Nats-Msg-Id.
	Unknown Status = iota
	// Refused means that this attempt has not stored the message, and never will.
	Refused
	// Stored means that the message is stored at the result's offset.
	Stored
	// Duplicate means that an earlier message with the same Nats-Msg-Id is stored at the result's offset.
	Duplicate
)

// Result is the reply to one message.
type Result struct {
	Status Status
	// Stream is the name that the acknowledgement of a single publish would have. It is empty if no queue was chosen.
	Stream string
	Offset geo.Offset
	// Code, ErrCode and Description are those of the JetStream error with which a single publish would fail; see jserr.Classify.
	// A reply with many different errors omits some descriptions.
	Code, ErrCode uint16
	Description   string
}
