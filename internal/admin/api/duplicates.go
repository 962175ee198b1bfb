package api

import (
	"time"

	"geomq/geo"
)

// Duplicate is a duplicate process with the same name as the reporting node, for example because a replaced machine came
// back. Only one of the two has the node's logs open.
type Duplicate struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// NATS, Admin and Started are those of the other process.
	NATS    string    `json:"nats"`
	Admin   string    `json:"admin"`
	Started time.Time `json:"started,omitzero"`
	// Prevails means that the other process has the logs open.
	Prevails bool `json:"prevails,omitempty"`
	// Alone lists the entries that only the other process has.
	Alone []UniqueEntries `json:"alone,omitempty"`
	// Silent means that the other process did not respond.
	Silent bool `json:"silent,omitempty"`
}

// UniqueEntries is an upper bound on a CommitLog's entries that exist in only one place.
type UniqueEntries struct {
	Log     geo.LogName `json:"log"`
	Queue   string      `json:"queue"`
	Stream  string      `json:"stream"`
	Entries uint64      `json:"entries"`
}
