package api

import (
	"context"
	"time"

	"geomq/geo"
)

// ListLosses returns the reports of all regions that no operator has accepted, oldest first.
type ListLosses func(context.Context) (LossList, error)

// LossList is the result of ListLosses.
type LossList struct {
	Reports []LossReport `json:"reports"`
}

// LossReport describes one incident after which a region may lack acknowledged messages.
type LossReport struct {
	Region geo.Region `json:"region"`
	// Time is when the region noticed it.
	Time  time.Time  `json:"time"`
	Parts []LostPart `json:"parts"`
	// Lost, Republished and Deleted are the totals of the parts.
	Lost        uint64 `json:"lost"`
	Republished uint64 `json:"republished"`
	Deleted     uint64 `json:"deleted"`
	// Other describes the losses that have no offsets, such as those of clients' own streams.
	Other []string `json:"other,omitempty"`
}

// LostPart describes the loss in one part.
type LostPart struct {
	Log string `json:"log"`
	// Lost are the offsets that are known to have had a message. MayBeLost are the others that the log skipped. Most of those were
	// never used.
	Lost      geo.Ranges `json:"lost"`
	MayBeLost geo.Ranges `json:"may_be_lost"`
	// After is the time of the last message before the skipped offsets, or zero if that is unknown. Until is when the part continued.
	After time.Time `json:"after,omitzero"`
	Until time.Time `json:"until"`
	// Republished are the offsets of either kind whose messages were published again, from a ledger or by an operator.
	Republished geo.Ranges `json:"republished"`
	// Deleted are those that were not, because an operator has deleted them meanwhile.
	Deleted geo.Ranges `json:"deleted"`
	// Groups are the durable groups of the part. Each has missed any other message, unless it processed them before the incident.
	Groups []string `json:"groups"`
	// Text is the region's own account.
	Text string `json:"text"`
}
