// Package jserr classifies JetStream errors: whether a request may succeed on retry, on another broker, or never.
// Producers, importers, fencing and journals all use it.
package jserr

import "slices"

// RightsSubject is where a client asks whether its team may publish to the subject in the request's body. The reply is
// the reason why not, or empty. A client without a team gets "no responders".
const RightsSubject = "GEOMQ.API.RIGHTS"

// Kind is the class of an error.
type Kind int

const (
	// Final means that the same request fails everywhere.
	Final Kind = iota
	// Unavailable is a problem with the broker or stream. Another one may succeed.
	Unavailable
	// Transient is transient.
	Transient
)

// JetStream error codes.
const (
	// InProcess means that another message with the same ID is in flight, and its outcome is not known yet.
	InProcess = 10158
	// TooManyRequests means that the message was not stored, because too many are in flight.
	TooManyRequests = 10167
	// TooLarge and LargeHeader mean that the message exceeds a size limit.
	TooLarge    = 10054
	LargeHeader = 10097
)

// Error codes of logs with the option confirm.
const (
	// CannotConfirm means that this attempt was not stored, because too few regions could confirm it.
	CannotConfirm = 19420
	// Unconfirmed means that the origin has stored the message, but other regions have not confirmed it in time.
	Unconfirmed = 19421
)

// Error codes of a node whose process was paused.
const (
	// Paused means that this attempt was not stored.
	Paused = 19430
	// FailedOver means that the message was stored, but in a region that had failed over during the pause.
	FailedOver = 19431
)

// OutcomeUnknown reports whether a message that got this error may be in the log nevertheless.
func OutcomeUnknown(code uint16) bool {
	return code == InProcess || code == Unconfirmed || code == FailedOver
}

var transient = []uint16{
	10004, // incomplete results
	10005, // no suitable peers for placement
	10008, // system temporarily unavailable
	10009, // not the leader
	InProcess,
	10163, // the subject's last sequence is not ready
	TooManyRequests,
	10202, // a change of members is in progress
	10210, // too many atomic batches
	10211, // too many batches
}

// brokerFaults have a 4xx status, although the request is not at fault.
var brokerFaults = []uint16{
	10002, // the account's resources are exhausted
	10109, // the stream is sealed
}

const (
	codeStoreFailed = 10077
	codeRollup      = 10111 // with status 500, though the message's header is at fault
	tooLarge        = "message too large"
)

// Classify classifies a JetStream error by its status, error code and description.
func Classify(status int, code uint16, description string) Kind {
	switch {
	case slices.Contains(transient, code):
		return Transient
	case code == codeStoreFailed && description == tooLarge:
		return Final
	case code == codeRollup:
		return Final
	case slices.Contains(brokerFaults, code), status >= 500:
		return Unavailable
	}
	return Final
}
