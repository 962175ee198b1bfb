// Package cancelpull extends group.CancelPulls, with which a gateway ends the pull requests of a client before it moves it.
package cancelpull

const (
	// AllInboxes is like group.CancelPulls, but also ends the requests whose inboxes differ from its own in the last token.
	// Each of them receives its own status before the answer. Earlier releases answer without group.CancelledHeader.
	AllInboxes = `{"batch":1,"expires":2}`
	// PolicyHeader accompanies group.CancelledHeader, and has the ack policy of the consumer, which is a group.
	PolicyHeader = "Geomq-Ack-Policy"
)
