package group

import "geomq/geo"

// Deprecated: Use [MaxAckPending].
const MostAckPending = MaxAckPending

// Deprecated: Use [MaxFetched].
const MostFetched = MaxFetched

// Deprecated: Use [CancelSubject].
func BrokenOff(stream, group string) string { return CancelSubject(stream, group) }

// Deprecated: Use [DeadLetterSubject].
func GiveUp(stream, group string) string { return DeadLetterSubject(stream, group) }

// Deprecated: Use [DeadLetterRequest].
type GivenUp = DeadLetterRequest

// Deprecated: Use [Definition.MayDeadLetter].
func (d *Definition) GivesUp(log geo.LogName, topics []geo.Topic) bool {
	return d.MayDeadLetter(log, topics)
}
