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

// ReturnSubject returns the subject on which a member returns messages that no application has received. They are delivered
// again, with the same delivery count. The payload lists the reply subjects of up to MaxReturned messages, one on each line.
// A reply is sent if one is requested: empty, or an error.
func ReturnSubject(stream, group string) string { return "GEOMQ.API.RETURN." + stream + "." + group }

// MaxReturned is the number of messages that are certain to fit into one request to ReturnSubject.
const MaxReturned = 100

// Joined is where a broker announces that a client has begun to pull from a group. A client that does not wait for
// messages would otherwise never be counted as a member.
func Joined(stream, group string) string { return "GEOMQ.API.JOINED." + stream + "." + group }

// Left is where a broker announces that the last of its connections that consumed a group has closed.
func Left(group string) string { return "geomq.consumers.left." + group }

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
func (d DeadLetterRequest) Why() string {
	words := strings.FieldsFunc(d.Reason, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := strings.Join(words, " ")
	return strings.ToValidUTF8(line[:min(len(line), maxReasonLength)], "")
}

// CancelPulls is the body of a pull request that ends the earlier ones with the same inbox. Any JetStream server answers it at
// once, because it expires after a nanosecond. The answer has CancelledHeader only if the earlier requests have ended.
const (
	CancelPulls     = `{"batch":1,"expires":1}`
	CancelledHeader = "Geomq-Cancelled"
)

const (
	// CancelAllPulls is like CancelPulls, but also ends the requests whose inboxes differ from its own in the last token.
	// Each of them receives its own status before the answer. A gateway sends it before it moves a client.
	CancelAllPulls = `{"batch":1,"expires":2}`
	// AckPolicyHeader accompanies CancelledHeader, and has the ack policy of the consumer, which is a group.
	AckPolicyHeader = "Geomq-Ack-Policy"
)

// AnnounceMember is the body of a pull request to a log's name by which a client that pulls from the log's parts tells its broker
// that it is a member. It gets no reply. A server that does not know it delivers nothing either, because the batch is no number.
const AnnounceMember = `{"batch":"member"}`
