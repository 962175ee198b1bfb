package schedule

// Kind is the type of a record in a log of pending messages. Clients receive the outcomes among them.
type Kind string

// The record types. They are part of the stored format: they are never renamed, and readers skip unknown ones.
const (
	// Hold is a pending message, stored as its producer sent it.
	Hold Kind = "hold"

	// Commit and Drop are a client's decisions about messages.
	Commit Kind = "commit"
	Drop   Kind = "drop"

	// Check records that the producers were queried for their decision.
	Check Kind = "ask"

	// Sent, Dropped and Lapsed are outcomes. A message lapses if its producer never responds.
	Sent    Kind = "sent"
	Dropped Kind = "dropped"
	Lapsed  Kind = "lapsed"

	// Withdrawn states that the messages of an intent were not published.
	Withdrawn Kind = "withdrawn"
	// Cancelled is a region's promise not to publish the messages, unless an intent precedes it.
	Cancelled Kind = "cancelled"
	// Claim announces that the region may publish other regions' messages, until its next Release. A witness repeats
	// the claim in its own log, with the position of the original.
	Claim   Kind = "claim"
	Release Kind = "release"
)

// IsOutcome reports whether k is an outcome.
func (k Kind) IsOutcome() bool { return k == Sent || k == Dropped || k == Lapsed }
