package api

import (
	"time"

	"geomq/geo"
)

// ConfirmState is how a log with the option confirm treats publishes.
type ConfirmState string

const (
	// ConfirmSynchronous means that acknowledgements wait for other regions.
	ConfirmSynchronous ConfirmState = "synchronous"
	// ConfirmRefusing means that publishes are refused, because too few regions confirm them.
	ConfirmRefusing ConfirmState = "refusing"
	// ConfirmAsynchronous means that messages are acknowledged without a confirmation.
	ConfirmAsynchronous ConfirmState = "asynchronous"
	// ConfirmUnknown means that the origin has not reported a state.
	ConfirmUnknown ConfirmState = "unknown"
)

// Confirmation is the state of a CommitLog with the option confirm.
type Confirmation struct {
	// Regions and Fallback are the origin's settings.
	Regions  int          `json:"regions"`
	Fallback string       `json:"fallback"`
	State    ConfirmState `json:"state"`
	// RPOZero means that every acknowledged message is known to be in that many other regions, and that new
	// acknowledgements wait for them.
	RPOZero bool `json:"rpo_zero"`
	// Unconfirmed has the offsets that may have been acknowledged although too few regions have them. If Reported is
	// set, later offsets may be affected too.
	Unconfirmed geo.Range `json:"unconfirmed,omitzero"`
	// Why explains a State other than ConfirmSynchronous, or why RPOZero is not set.
	Why string `json:"why,omitempty"`
	// Since is when State or RPOZero last changed.
	Since time.Time `json:"since,omitzero"`
	// AdmittedUntil ends an operator's permission to continue asynchronously. It is zero without one.
	AdmittedUntil time.Time `json:"admitted_until,omitzero"`

	// Reported means that the fields above come from the origin's last event, and not from the log's leader. An origin
	// that is cut off may have become asynchronous since, if Fallback or an operator allows it. The fields below are
	// then not set.
	Reported bool `json:"reported,omitempty"`
	// Confirming lists the regions that currently confirm the log's messages.
	Confirming []geo.Region `json:"confirming,omitempty"`
	// Confirmed is the last offset that enough regions are known to have.
	Confirmed geo.Offset `json:"confirmed,omitempty"`
	// Waiting is the number of acknowledgements that wait for a confirmation.
	Waiting int `json:"waiting,omitempty"`
	// TimedOut and Refused count the publishes whose confirmation did not arrive in time, and those that were not stored,
	// since the node started.
	TimedOut uint64 `json:"timed_out,omitempty"`
	Refused  uint64 `json:"refused,omitempty"`
}
