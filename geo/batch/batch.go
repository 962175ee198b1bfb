package batch

import "geomq/geo"

const (
	// Subject is the subject of requests.
	Subject = "GEOMQ.API.PUBLISH"
	// MaxMessages limits the messages of a request. The broker's max_payload limits its size.
	MaxMessages = 1000
	// descriptionBudget limits the descriptions of a reply, so that it fits into the smallest max_payload, 64 KiB.
	descriptionBudget = 16 << 10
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
	// Code 503 without an ErrCode stands for "no responders", and code 403 for a missing right. A reply with many different errors
	// omits some descriptions.
	Code, ErrCode uint16
	Description   string
}
