package group

import (
	"strings"
	"unicode"

	"geomq/geo"
)

// BrokenOff is where a member says, with an entry's offset as text, that it has to break off
// the work on it, before it hands the entry back. The region's answer is that this delivery
// doesn't count for MaxDeliver.
func BrokenOff(stream, group string) string { return "GEOMQ.API.BROKENOFF." + stream + "." + group }

// Joined is where a broker announces that a client has begun to pull from a group. A client that does not wait for
// messages would otherwise never be counted as a member.
func Joined(stream, group string) string { return "GEOMQ.API.JOINED." + stream + "." + group }

// GiveUp is where a member says, with a GivenUp as JSON, that an entry is to become a dead letter now. The region's
// answer is empty once that is stored, and the member acknowledges the entry then; else it says why not.
func GiveUp(stream, group string) string { return "GEOMQ.API.GIVEUP." + stream + "." + group }

// GivenUp is an entry that a member will never get done.
type GivenUp struct {
	Offset     geo.Offset `json:"offset"`
	Deliveries int        `json:"deliveries"`
	Reason     string     `json:"reason"`
}

// longestReason is how many bytes of a Reason are kept.
const longestReason = 500

// Why is the Reason as one short line, which may stand in a header.
func (g GivenUp) Why() string {
	words := strings.FieldsFunc(g.Reason, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	line := strings.Join(words, " ")
	return strings.ToValidUTF8(line[:min(len(line), longestReason)], "")
}
