package group

import (
	"strings"
	"unicode"

	"geomq/geo"
)

// CancelSubject returns the subject on which a member reports that it cancelled the processing of a message, before it
// returns the message. The payload is the offset as text. The reply confirms that the delivery does not count towards
// MaxDeliver.
func CancelSubject(stream, group string) string { return "GEOMQ.API.BROKENOFF." + stream + "." + group }

// Joined is where a broker announces that a client has begun to pull from a group. A client that does not wait for
// messages would otherwise never be counted as a member.
func Joined(stream, group string) string { return "GEOMQ.API.JOINED." + stream + "." + group }

// DeadLetterSubject returns the subject on which a member asks to dead-letter a message, with a JSON DeadLetterRequest. An empty reply means
// that the dead letter is stored, and the member then acknowledges the message. Any other reply is an error.
func DeadLetterSubject(stream, group string) string {
	return "GEOMQ.API.GIVEUP." + stream + "." + group
}

// DeadLetterRequest identifies a message that a member cannot process.
type DeadLetterRequest struct {
	Offset     geo.Offset `json:"offset"`
	Deliveries int        `json:"deliveries"`
	Reason     string     `json:"reason"`
}

// maxReasonLength is the number of bytes of a Reason that are kept.
const maxReasonLength = 500

// Why returns Reason as one short line that is safe to use in a header.
func (g DeadLetterRequest) Why() string {
	words := strings.FieldsFunc(g.Reason, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := strings.Join(words, " ")
	return strings.ToValidUTF8(line[:min(len(line), maxReasonLength)], "")
}
